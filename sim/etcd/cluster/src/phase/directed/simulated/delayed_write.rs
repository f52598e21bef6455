//! Sends a write that a directed test delays, and detects whether the member left it pending.

use super::prelude::*;

/// The outcome and end time of a write.
pub(super) struct Ended {
    has_response: bool,
    at_ns: u64,
}

/// Sends a put. The timeout is the plan's limit for recovery plus its limit for a pending request.
pub(super) async fn write(run: &RunContext, client: &Client, at: Member, put: Request) -> Ended {
    let called = client.beside().call(at, put, run.response_limit_ns()).await;
    Ended { has_response: called.response().is_some(), at_ns: run.now_ns() }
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
        let limit_ns = run.election_ns() + run.spec.service.pending_ns;
        let is_left =
            later.has_response && !self.has_response && self.at_ns > later.at_ns + limit_ns;
        if is_left || (later.has_response && self.has_response) {
            run.count_case(rule);
        }
        is_left.then(|| (self.at_ns - later.at_ns) / MILLISECOND)
    }
}
