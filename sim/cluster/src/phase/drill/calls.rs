//! How a drill calls its members: outside the history, and with one time limit for several calls.

use mettle_checker::history::{Header, Request};
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tonic::Status;

use super::process::POLL_NS;
use super::{Drill, Outcome};
use crate::action::operator::oracle;
use crate::client::{Client, NO_DEADLINE, Rpc};

/// The operator's client, and the member that it calls.
#[derive(Clone, Copy)]
pub(super) struct Endpoint<'a>(pub(super) &'a Client, pub(super) Member);

impl Endpoint<'_> {
    pub(super) async fn call<R: Rpc>(self, request: R) -> Result<R::Response, Status> {
        self.0.rpc(self.1, request, NO_DEADLINE).await
    }

    pub(super) async fn write(self, request: Request) -> Result<Header, Status> {
        Ok(self.0.call_unrecorded(self.1, request, NO_DEADLINE).await?.header().unwrap_or_default())
    }
}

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
                        format!("{failure} within {} s ({why})", limit_ns / SECOND),
                    ));
                }
                Err(_) => self.pause(POLL_NS).await,
            }
        }
    }
}
