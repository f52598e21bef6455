//! Adds voters that never start, until the started voters are a bare quorum.
//!
//! Adding another voter or removing a started one must then be rejected. So must removing the only member of a cluster.
//!
//! # Source
//! etcd `api/membership/cluster.go`: `IsReadyToAddVotingMember`, `IsReadyToRemoveVotingMember`.

use tonic::Status;

use super::{FINAL, Requester, UNHEALTHY};
use crate::phase::directed::simulated::prelude::*;

const NOT_STARTED: &str = "etcdserver: re-configuration failed due to not enough started members";

impl Requester<'_> {
    /// Adds the absent voters, requests the unsafe changes if every addition succeeded, and removes those voters again.
    /// Returns whether it made those requests.
    pub(super) async fn absent_voters(&self) -> Outcome<bool> {
        let Requester { client, at, ref before, .. } = *self;
        let started = before.partition_point(|it| !it.is_learner) as u16;
        for number in 1..started {
            if client.member_add(at, &self.unused_url(number), false, TIMEOUT_NS).await.is_err() {
                self.remove_added().await?;
                return Ok(false);
            }
        }
        // A cluster of one may always grow.
        if started > 1 {
            let response = client.member_add(at, &self.unused_url(0), false, TIMEOUT_NS).await;
            self.lacks_started("add another voter", response);
        }
        let response = client.member_remove(at, before[0].id, TIMEOUT_NS).await;
        self.lacks_started("remove a started voter", response);
        self.remove_added().await?;
        Ok(true)
    }

    /// Checks that the request failed with etcd's "not enough started members" error, or with a transient error.
    /// "Unhealthy cluster" is a violation, because it suggests a retry that cannot succeed.
    fn lacks_started<T>(&self, what: &str, response: Result<T, Status>) {
        let is_verdict = |status: &Status| {
            [NOT_STARTED, UNHEALTHY].contains(&status.message()) || FINAL.contains(&status.code())
        };
        let outcome = match &response {
            Ok(_) => "success",
            Err(status) if is_verdict(status) => status.message(),
            Err(_) => return,
        };
        let (at, started) = (self.at, self.before.partition_point(|it| !it.is_learner));
        let voters = format!("{started} of {} voters had started", 2 * started - 1);
        let reason = format!(
            "{at} was asked to {what} when {voters}: expected {NOT_STARTED:?}, got {outcome}"
        );
        self.run.verify(checks::STARTED_QUORUM, [at], outcome == NOT_STARTED, reason);
    }
}
