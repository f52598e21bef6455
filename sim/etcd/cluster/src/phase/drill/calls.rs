//! How a drill calls its members: outside the history, and with one time limit for several calls.

use mettle_scenarios::checks::MUST_SERVE;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tonic::Status;

use super::background::Call;
use super::process::POLL_NS;
use super::writes::CALL_NS;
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

    /// Makes calls that a member of a healthy cluster must serve.
    pub(super) async fn served<T>(
        &self,
        at: Member,
        calls: impl Future<Output = Result<T, Status>>,
    ) -> Outcome<T> {
        let failed = |status: Status| {
            (MUST_SERVE, Some(at), format!("{at} fails a valid call: {}", status.message()))
        };
        self.within(CALL_NS, calls).await.map_err(failed)
    }

    /// Waits for the result of a call that is due.
    pub(super) async fn result_of<T>(
        &mut self,
        check: &'static str,
        at: Member,
        what: &str,
        call: &Call<T>,
    ) -> Outcome<Result<T, Status>> {
        let has_ended = async |_: &Drill| {
            call.notes.get().take().ok_or_else(|| Status::unknown("it still waits"))
        };
        self.run.count_case(check);
        self.retry(check, at, &format!("{what} at {at} does not end"), has_ended).await
    }

    /// Repeats an attempt until it succeeds. After the oracle's time limit, `failure` is a violation of `check`.
    pub(super) async fn retry<T>(
        &mut self,
        check: &'static str,
        member: impl Into<Option<Member>>,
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
                        member.into(),
                        format!("{failure} within {} s ({why})", limit_ns / SECOND),
                    ));
                }
                Err(_) => self.pause(POLL_NS).await,
            }
        }
    }
}
