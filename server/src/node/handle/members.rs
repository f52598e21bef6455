//! The members of the cluster as the services see and change them, and what this member publishes of itself.

use std::time::Duration;

use super::Handle;
use crate::command::{Attributes, MemberChangeKind, MemberRecord, Rejected, Rejoin};
use crate::identity::Life;
use crate::node::event::NodeError;

/// Pause before a member says again who it is.
const PUBLISH_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// A member of the cluster as the API shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Where peers reach it.
    pub peer_urls: Vec<String>,
    /// Where clients reach the member; empty until the member published them.
    pub client_urls: Vec<String>,
    /// Whether it receives without voting.
    pub is_learner: bool,
}

impl Handle {
    /// Whether this member receives without voting.
    pub fn is_learner(&self) -> bool {
        let own = self.0.identity.member_id;
        self.members().iter().any(|member| member.id == own && member.is_learner)
    }

    /// The members of the cluster, each with the attributes it published last.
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

    /// Changes who belongs to the cluster, if this member has been connected to enough voters for a while.
    pub async fn change_members(
        &self,
        kind: MemberChangeKind,
    ) -> Result<Result<(), Rejected>, NodeError> {
        let change = self.0.member_change(kind);
        if let Err(rejected) = self.0.check_connections(&change) {
            return Ok(Err(rejected));
        }
        self.propose(change).await
    }

    /// A member that has resumed with an old copy may be known in another incarnation. Returns false to be tried again.
    async fn rejoin(&self, life: Life) -> bool {
        let member = self.identity().member_id;
        let known = self.store().cluster().published.get(&member).map(|known| known.life);
        known.is_none_or(|known| {
            known.incarnation == life.incarnation || known.disks_lost() >= life.disks_lost()
        }) || matches!(self.propose(Rejoin { member, life }).await, Ok(Ok(_)))
    }

    /// Tells the cluster how this member is called and where clients reach it, until it has been heard.
    pub(crate) async fn publish(self) {
        let own = Attributes {
            member: self.identity().member_id,
            name: self.config().name.clone(),
            client_urls: self.config().advertise_client_urls.clone(),
            life: self.0.beginning.life,
        };
        loop {
            if self.read_index().await.is_ok()
                && self.rejoin(own.life).await
                && (self.store().cluster().published.get(&own.member) == Some(&own)
                    || matches!(self.propose(own.clone()).await, Ok(Ok(()))))
            {
                tracing::info!("ready to serve client requests");
                return;
            }
            self.0.platform.clock.sleep(PUBLISH_AGAIN_AFTER).await;
        }
    }
}
