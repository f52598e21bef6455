//! A client in the auth and lock workload: its connection, its identity and its random stream.

use std::sync::Arc;
use std::time::Duration;

use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_api::etcdserverpb::{self as pb};
use mettle_platform::transport::{Channel, Dial};
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Status};

use super::MILLISECOND_NS;
use crate::client::Client;
use crate::host::ClientNumber;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::Stream;

/// The administrator's name and role.
pub(super) const ROOT: &str = "root";

/// Calls a unary RPC of a generated client as an [`Actor`].
macro_rules! call {
    ($actor:expr, $client:ident.$method:ident, $message:expr) => {{
        let request = $actor.request($message);
        let result = $client::new($actor.channel()).$method(request).await;
        $actor.note(stringify!($method), result)
    }};
}
pub(super) use call;

/// Returns password version `number`. Passwords are numbered so that they can be changed during a run.
pub(super) fn password(number: u32) -> String {
    format!("password-{number}")
}

pub(super) struct Actor {
    pub(super) run: RunContext,
    pub(super) client: Arc<Client>,
    pub(super) stream: Stream,
    /// The member that the next request goes to.
    pub(super) member: Member,
    /// The user's name; empty for a client without credentials.
    pub(super) name: String,
    number: ClientNumber,
    token: Option<AsciiMetadataValue>,
}

impl Actor {
    /// Starts client host `number`, and returns an actor on it that acts as root.
    pub(super) fn root(run: &RunContext, number: ClientNumber) -> Actor {
        Actor::new(run, Arc::new(run.client(number)), number, ROOT)
    }

    /// Returns an actor for the user `name` that shares this actor's connections.
    pub(super) fn beside(&self, name: &str) -> Actor {
        Actor::new(&self.run, self.client.clone(), self.number, name)
    }

    fn new(run: &RunContext, client: Arc<Client>, number: ClientNumber, name: &str) -> Actor {
        let stream = run.environment.streams.open("access", number.get().into(), name.len() as u64);
        let (run, member, name) = (run.clone(), Member::new(1), name.to_owned());
        Actor { run, client, stream, member, name, number, token: None }
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.client.now_ns()
    }

    /// Draws a number below `limit`.
    pub(super) fn below(&mut self, limit: u8) -> u8 {
        self.stream.below(limit.into()) as u8
    }

    /// Pauses for up to `most_ms`, and picks a member. Returns whether the workload is still running.
    pub(super) async fn next_turn(&mut self, most_ms: u64) -> bool {
        self.client.pause(1 + self.stream.below(most_ms * MILLISECOND_NS)).await;
        self.member = Member::new(1 + self.below(self.run.plan.members as u8));
        self.now_ns() < self.run.plan.duration_ns
    }

    pub(super) fn channel(&self) -> Channel {
        self.client.channel(self.member)
    }

    /// Adds the token and the deadline to a message.
    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(Duration::from_nanos(self.run.plan.traffic.deadline_ns));
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    /// Describes a request of this client, as in `put by u1 (c3) at m2`.
    pub(super) fn describe(&self, request: &str) -> String {
        let name = if self.name.is_empty() { "an anonymous client" } else { &self.name };
        format!("{request} by {name} ({}) at {}", self.number, self.member)
    }

    /// Records a result in the trace, and discards the token if the member no longer accepts it.
    pub(super) fn note<T>(
        &mut self,
        request: &str,
        result: Result<T, Status>,
    ) -> Result<T, Status> {
        let outcome = result.as_ref().map_or_else(Status::message, |_| "ok");
        self.client.list(self.member, format_args!("{}: {outcome}", self.describe(request)));
        if outcome.contains("invalid auth token") || outcome.contains("auth store is old") {
            self.token = None;
        }
        result
    }

    pub(super) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Logs in with password version `number`.
    pub(super) async fn log_in(&mut self, number: u32) -> Result<(), Status> {
        self.token = None;
        let login = pb::AuthenticateRequest { name: self.name.clone(), password: password(number) };
        self.token = call!(self, AuthClient.authenticate, login)?.into_inner().token.parse().ok();
        Ok(())
    }

    /// Logs in with the initial password, unless the client has a token or authentication is disabled.
    pub(super) async fn ensure_token(&mut self) -> Result<(), Status> {
        if self.has_token() {
            return Ok(());
        }
        self.log_in(0)
            .await
            .or_else(|it| if it.code() == Code::FailedPrecondition { Ok(()) } else { Err(it) })
    }

    /// Waits until the member has applied everything acknowledged so far. Returns the connection that confirmed it.
    pub(super) async fn catch_up(&mut self) -> Option<Dial> {
        self.ensure_token().await.ok()?;
        call!(self, AuthClient.auth_status, pb::AuthStatusRequest {})
            .ok()?
            .extensions()
            .get()
            .copied()
    }
}
