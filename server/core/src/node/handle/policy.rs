//! Decides whether the cluster may start to have users and roles.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use super::Handle;
use crate::command::{AuthError, MemberRecord, Rejected};
use crate::{peer, planted};

impl Handle {
    /// Checks that no member may run a release without authentication, which would stop at the first auth command.
    pub async fn check_auth_support(&self) -> Result<(), Rejected> {
        let members = self.0.known_members().ok_or(Rejected::Unhealthy)?;
        let platform = self.platform();
        let others = members.iter().filter(|member| member.id != self.identity().member_id);
        let peers: BTreeMap<_, _> = others.map(|member| (member.id, member)).collect();
        let ask = |addr| peer::supports_auth(platform, addr);
        let addrs = peers.values().map(|member| peer::reach_all(&*platform.net, member));
        let responses = join_all(addrs.map(|addrs| peer::ask_in_turn(addrs, ask)));
        for (id, response) in peers.keys().zip(responses.await) {
            let (rejected, remedy) = match response {
                Ok(false) => (Rejected::Auth(AuthError::NotCapable), "upgrade it"),
                Err(_) if members.iter().any(|it| it.id == *id && self.may_lack_auth(it)) => {
                    (Rejected::Unhealthy, "start it with the current release, or remove it")
                }
                Ok(true) | Err(_) => continue,
            };
            tracing::warn!(
                "cannot add the first user or role: member {id:x} has not confirmed that it supports \
                 authentication; {remedy}"
            );
            return Err(rejected);
        }
        Ok(())
    }

    /// Returns whether an unreachable member may run a release without authentication. Those releases announce no
    /// member kind, and record no origin for a cluster that they found.
    fn may_lack_auth(&self, member: &MemberRecord) -> bool {
        if planted!("first_user_needs_every_member") {
            return true;
        }
        let store = self.store();
        let is_unstarted =
            member.name.is_empty() && !store.cluster().published.contains_key(&member.id);
        self.traffic().omitted_kind(member.id) || store.lineage().origin == 0 && !is_unstarted
    }
}
