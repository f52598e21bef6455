//! Lists and changes the cluster's members, and publishes this member's attributes.

use std::time::Duration;

use super::Handle;
use crate::command::{Attributes, MemberChangeKind, MemberRecord, Rejected, Rejoin};
use crate::consensus::types::MemberKind;
use crate::identity::BootId;
use crate::node::event::NodeError;

/// Delay before publishing the member's attributes is retried.
const PUBLISH_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A member of the cluster as the API shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member id.
    pub id: u64,
    /// The member's name.
    pub name: String,
    /// The advertised peer URLs.
    pub peer_urls: Vec<String>,
    /// The advertised client URLs; empty until the member has published them.
    pub client_urls: Vec<String>,
    /// Whether the member is a non-voting learner.
    pub is_learner: bool,
}

impl Handle {
    /// Returns whether this member is a learner.
    pub fn is_learner(&self) -> bool {
        let own = self.0.identity.member_id;
        self.members().iter().any(|member| member.id == own && member.is_learner)
    }

    /// Returns whether this member is an arbiter.
    pub fn is_arbiter(&self) -> bool {
        self.config().kind() == MemberKind::Arbiter
    }

    /// Returns whether this member joined with an empty store, and has not yet applied the log up to that point.
    pub fn is_replaying_history(&self) -> bool {
        let (own, life) = (self.0.identity.member_id, self.0.beginning.life);
        let is_known = || {
            let cluster = self.store().cluster();
            cluster
                .published
                .get(&own)
                .is_some_and(|known| known.life.incarnation == life.incarnation)
        };
        (self.config().joins || life.disks_lost() > 0) && !is_known()
    }

    /// Returns the cluster's members, each with the attributes that it published last.
    pub fn members(&self) -> Vec<Member> {
        let cluster = self.store().cluster();
        let members = self.0.known_members().unwrap_or_else(|| self.0.members.clone());
        let member = |record: MemberRecord| {
            let said = cluster.published.get(&record.id);
            let MemberRecord { id, name, peer_urls, is_learner, .. } = record;
            Member {
                id,
                name: said.map_or(name, |said| said.name.clone()),
                peer_urls,
                client_urls: said.map(|said| said.client_urls.clone()).unwrap_or_default(),
                is_learner,
            }
        };
        members.into_iter().map(member).collect()
    }

    /// Checks that enough voters have been connected to this member for long enough to propose a membership change.
    pub fn check_member_change(&self, kind: MemberChangeKind) -> Result<(), Rejected> {
        self.0.check_connections(&self.0.member_change(kind))
    }

    /// Proposes a membership change, if enough voters have been connected to this member for long enough.
    pub async fn change_members(
        &self,
        kind: MemberChangeKind,
    ) -> Result<Result<(), Rejected>, NodeError> {
        let change = self.0.member_change(kind);
        if let Err(rejected) = self.0.check_connections(&change) {
            return Ok(Err(rejected));
        }
        crate::window!("window after membership check");
        self.propose(change).await
    }

    /// Proposes a rejoin if the cluster knows this member under another incarnation, as after resuming from an old copy
    /// of its data. Returns `false` if the caller must retry.
    async fn rejoin(&self, life: BootId) -> bool {
        let member = self.identity().member_id;
        let known = self.store().cluster().published.get(&member).map(|known| known.life);
        known.is_none_or(|known| {
            known.incarnation == life.incarnation || known.disks_lost() >= life.disks_lost()
        }) || matches!(self.propose(Rejoin { member, life }).await, Ok(Ok(_)))
    }

    /// Corrects the list that peers see, once this member has caught up. The list from startup may include a change
    /// that a later leader discarded, and only an applied change would replace it.
    fn retract_discarded_change(&self) {
        // Lock first, so that this cannot overwrite the list of a change that is applied meanwhile.
        let mut report = self.0.register.own().report();
        if self.store().cluster().members.known.is_empty() {
            report.members = self.0.initial_members().to_vec();
        }
    }

    /// Publishes this member's name and client URLs through the log, and retries until they are applied.
    pub async fn publish(self) {
        // Clients that discover their endpoints from the member list must not find an arbiter.
        let client_urls = if self.is_arbiter() {
            Vec::new()
        } else {
            self.config().advertise_client_urls.clone()
        };
        let own = Attributes {
            member: self.identity().member_id,
            name: self.config().name.clone(),
            client_urls,
            life: self.0.beginning.life,
        };
        loop {
            if self.read_index().await.is_ok()
                && self.rejoin(own.life).await
                && (self.store().cluster().published.get(&own.member) == Some(&own)
                    || matches!(self.propose(own.clone()).await, Ok(Ok(()))))
            {
                self.retract_discarded_change();
                tracing::info!("ready to serve client requests");
                return;
            }
            self.0.platform.clock.sleep(PUBLISH_RETRY_DELAY).await;
        }
    }
}
