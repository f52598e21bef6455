//! A write that a trial puts an obstacle in the way of, and whether its member left the write waiting.

use crate::client::Client;
use crate::converge::{MILLISECOND_NS, put};
use crate::member::Member;
use crate::run_context::RunContext;

/// How a write ended, and when.
pub(super) struct Ended {
    is_answered: bool,
    at_ns: u64,
}

/// Puts a value, and waits until the cluster has to serve again.
pub(super) async fn write(
    run: &RunContext,
    client: &Client,
    at: Member,
    key: &str,
    value: String,
) -> Ended {
    let (service, election_ns) = (&run.plan.service, run.plan.cluster.election_ms * MILLISECOND_NS);
    let owed_ns = service.recovery * election_ns + service.pending_ns;
    let mut writer = client.beside();
    let called = writer.call(at, put(key, value), owed_ns).await;
    Ended { is_answered: called.response().is_some(), at_ns: run.environment.now_ns() }
}

impl Ended {
    /// For how many milliseconds the write had no answer after a `later` one at the same member, if that is too long.
    ///
    /// A write may fail for many reasons. No reason keeps a write waiting while its member serves a later one.
    /// Counts the case for the `rule`.
    pub(super) fn left_waiting_ms(
        &self,
        run: &RunContext,
        rule: &'static str,
        later: &Ended,
    ) -> Option<u64> {
        let owed_ns = run.plan.cluster.election_ms * MILLISECOND_NS + run.plan.service.pending_ns;
        let is_left = later.is_answered && !self.is_answered && self.at_ns > later.at_ns + owed_ns;
        if is_left || (later.is_answered && self.is_answered) {
            run.looked(rule);
        }
        is_left.then(|| (self.at_ns - later.at_ns) / MILLISECOND_NS)
    }
}
