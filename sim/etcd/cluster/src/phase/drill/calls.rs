//! How a drill calls its members: outside the history, and with one time limit for several calls.

use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tonic::Status;

use super::process::POLL_NS;
use super::{Drill, Outcome};
use crate::action::operator::oracle;
use crate::client::contents::Endpoint;

impl Drill {
    pub(super) fn at(&self, member: Member) -> Endpoint<'_> {
        Endpoint(&self.operator.client, member)
    }

    pub(super) async fn within<T>(
        &self,
        limit_ns: u64,
        calls: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let result = self.operator.client.within(limit_ns, calls).await;
        result.unwrap_or_else(|| Err(Status::deadline_exceeded("no response")))
    }

    /// Repeats an attempt until it succeeds. After the oracle's time limit, `failure` is a violation of `check`.
    pub(super) async fn retry<T>(
        &mut self,
        check: &'static str,
        member: Member,
        failure: &str,
        attempt: impl AsyncFn(&Drill) -> Result<T, Status>,
    ) -> Outcome<T> {
        let limit_ns = oracle::limit_ns(self.election_ns);
        let until_ns = self.run.now_ns() + limit_ns;
        loop {
            match attempt(self).await {
                Ok(result) => return Ok(result),
                Err(status) if self.run.now_ns() >= until_ns => {
                    let exit = self.exits.last().map(|(it, why)| format!("; {it} exited: {why}"));
                    let why = status.message().to_owned() + &exit.unwrap_or_default();
                    return Err((
                        check,
                        Some(member),
                        format!("{failure} within {} s ({why})", limit_ns / SECOND),
                    ));
                }
                Err(_) => self.pause(POLL_NS).await,
            }
        }
    }
}
