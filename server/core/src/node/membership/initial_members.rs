//! Derives the initial members and their peer addresses from the configuration.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::command::MemberRecord;
use crate::config::{Config, InitialMember};
use crate::consensus::types::{Membership, NodeId};
use crate::peer::reach;
use crate::platform::Net;

/// Returns the members of `--initial-cluster`, sorted by id.
pub fn founders(config: &Config) -> Vec<MemberRecord> {
    let record = |member: &InitialMember| MemberRecord {
        id: config.member_id(member),
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        peer_addr: member.peer_addr,
        is_learner: false,
    };
    let mut founders: Vec<_> = config.initial_cluster.iter().map(record).collect();
    founders.sort_by_key(|member| member.id);
    founders
}

/// Returns the initial Raft membership, in which all of `members` are voters.
pub fn membership(members: &[MemberRecord]) -> Membership {
    let voters = members.iter().map(|member| member.id).collect();
    Membership { voters, ..Membership::default() }
}

/// Returns the peer address of every member except `own`.
pub fn others<'a>(
    net: &dyn Net,
    members: impl IntoIterator<Item = &'a MemberRecord>,
    own: NodeId,
) -> BTreeMap<NodeId, SocketAddr> {
    let others = members.into_iter().filter(|member| member.id != own);
    let reached = |member: &MemberRecord| {
        (member.id, reach(net, &member.peer_urls).unwrap_or(member.peer_addr))
    };
    others.map(reached).collect()
}
