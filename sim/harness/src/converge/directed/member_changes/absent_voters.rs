//! Voters are added and never start, until the started voters are the smallest quorum. Then no voter may come, and no
//! started voter may go. The member of a cluster of one may not go either.
//!
//! # Source
//! etcd `api/membership/cluster.go`: `IsReadyToAddVotingMember`, `IsReadyToRemoveVotingMember`.

use mettle_scenarios::checks;
use tonic::Status;

use super::{Asker, FINAL, PATIENCE_NS, UNHEALTHY};

const NOT_STARTED: &str = "etcdserver: re-configuration failed due to not enough started members";

impl Asker<'_> {
    /// Asks only if every absent voter was added for certain, and removes these voters again.
    pub(super) async fn absent_voters(&self) -> Result<(), String> {
        let Asker { client, at, ref before, .. } = *self;
        let started = before.len() as u16;
        for number in 1..started {
            if client.member_add(at, &self.nowhere(number), false, PATIENCE_NS).await.is_err() {
                return self.remove_added().await;
            }
        }
        // A cluster of one may always grow.
        if started > 1 {
            let answer = client.member_add(at, &self.nowhere(0), false, PATIENCE_NS).await;
            self.lacks_started("add another voter", answer);
        }
        let answer = client.member_remove(at, before[0].id, PATIENCE_NS).await;
        self.lacks_started("remove a started voter", answer);
        self.remove_added().await
    }

    /// The answer is etcd's refusal, or an error of the way. "Unhealthy" would tell the operator to ask again, in vain.
    fn lacks_started<T>(&self, what: &str, answer: Result<T, Status>) {
        let is_verdict = |status: &Status| {
            [NOT_STARTED, UNHEALTHY].contains(&status.message()) || FINAL.contains(&status.code())
        };
        let said = match &answer {
            Ok(_) => "yes",
            Err(status) if is_verdict(status) => status.message(),
            Err(_) => return,
        };
        self.run.looked(checks::STARTED_QUORUM);
        if said != NOT_STARTED {
            let (at, started) = (self.at, self.before.len());
            let voters = format!("{started} of {} voters had started", 2 * started - 1);
            self.run.broken(
                checks::STARTED_QUORUM,
                format!("{at} was asked to {what} when {voters}, and said {said}"),
            );
        }
    }
}
