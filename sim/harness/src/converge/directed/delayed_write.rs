//! Sends a write that a directed test delays, and detects whether the member left it pending.

use crate::client::Client;
use crate::converge::{MILLISECOND_NS, put};
use crate::member::Member;
use crate::run_context::RunContext;

/// The outcome and end time of a write.
pub(super) struct Ended {
    has_response: bool,
    at_ns: u64,
}

/// Puts a value. The timeout is the plan's limit for recovery plus its limit for a pending request.
pub(super) async fn write(
    run: &RunContext,
    client: &Client,
    at: Member,
    key: &str,
    value: String,
) -> Ended {
    let (service, election_ns) = (&run.plan.service, run.plan.cluster.election_ms * MILLISECOND_NS);
    let limit_ns = service.recovery * election_ns + service.pending_ns;
    let mut writer = client.beside();
    let called = writer.call(at, put(key, value), limit_ns).await;
    Ended { has_response: called.response().is_some(), at_ns: run.environment.now_ns() }
}

impl Ended {
    /// Returns how many milliseconds this write stayed pending after a `later` write at the same member completed, if
    /// that exceeds the limit. Also records that the check `rule` was exercised.
    ///
    /// A write may fail for many reasons, but it must not stay pending while its member completes later writes.
    pub(super) fn left_waiting_ms(
        &self,
        run: &RunContext,
        rule: &'static str,
        later: &Ended,
    ) -> Option<u64> {
        let limit_ns = run.plan.cluster.election_ms * MILLISECOND_NS + run.plan.service.pending_ns;
        let is_left =
            later.has_response && !self.has_response && self.at_ns > later.at_ns + limit_ns;
        if is_left || (later.has_response && self.has_response) {
            run.looked(rule);
        }
        is_left.then(|| (self.at_ns - later.at_ns) / MILLISECOND_NS)
    }
}
