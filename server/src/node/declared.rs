//! The members as the flags declare them.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::command::MemberRecord;
use crate::config::{Config, InitialMember};
use crate::consensus::types::{Membership, NodeId};
use crate::peer::reach;
use crate::platform::Net;

/// The members with which the cluster began, by id.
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

/// The membership of a cluster in which nobody came or went: all of these vote.
pub fn membership(members: &[MemberRecord]) -> Membership {
    let voters = members.iter().map(|member| member.id).collect();
    Membership { voters, ..Membership::default() }
}

/// Where these members are reached, but for `own`.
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
