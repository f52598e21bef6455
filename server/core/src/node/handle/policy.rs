//! Decides whether this member may rely on its auth policy, and whether the cluster may start to have one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::join_all;

use super::Handle;
use crate::command::{AuthError, MemberRecord, Rejected};
use crate::log::log;
use crate::{peer, planted};

/// What a process knows about the age of the policy that it found on its disk.
pub struct PolicyAge {
    /// Whether the WAL had an auth command at startup. The member may have enforced it before it restarted.
    is_in_wal: bool,
    /// Whether a read index has succeeded since startup.
    is_confirmed: AtomicBool,
}

impl PolicyAge {
    pub fn new(is_in_wal: bool) -> PolicyAge {
        PolicyAge { is_in_wal, is_confirmed: AtomicBool::new(false) }
    }

    fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Acquire)
    }

    pub(super) fn confirm(&self) {
        // Every read comes here, and a store would make the cores contend for the cache line.
        if !self.is_confirmed() {
            self.is_confirmed.store(true, Ordering::Release);
        }
    }
}

impl Handle {
    /// Returns whether this member's policy may predate its start. It must then wait for a read index before it
    /// authorizes anything.
    pub(crate) fn has_unconfirmed_policy(&self) -> bool {
        let age = &self.0.policy_age;
        if age.is_confirmed() {
            return false;
        }
        if planted!("restart_trusts_stored_policy") {
            return self.is_replaying_history();
        }
        age.is_in_wal || self.store().auth().is_used() || self.is_replaying_history()
    }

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
            log!(
                warn,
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
