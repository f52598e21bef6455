//! A client of the permission and lock workloads: its identity, its calls, and what it knows of a member's policy.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use http::HeaderValue;
use mettle_api::etcdserverpb as pb;
use mettle_checker::access::{Attempt, Need};
use mettle_checker::history::{LeaseGrantRequest, LeaseRequest, PutRequest, Request, Response};
use mettle_platform::transport::Dial;
use mettle_reports::timeline::Topic;
use mettle_scenarios::checks;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use tonic::Status;

use crate::client::accounts::{is_denial, password};
use crate::client::{Client, Converted, Credentials, Rpc, timed};
use crate::context::RunContext;
use crate::generator::access::USERS;
use crate::generator::build;

/// The election timeouts for which a member may apply a policy that the cluster has replaced.
const POLICY_TIMEOUTS: u64 = 5;

/// What the actors of one epoch share.
#[derive(Default)]
pub(super) struct Shared {
    /// Each user's password version, as of the last acknowledged change.
    pub(super) passwords: [u32; USERS as usize],
    /// The store's revision and the time (ns) at which each change was acknowledged, from `AuthEnable` on.
    pub(super) acknowledged: Vec<(i64, u64)>,
    /// Held during a change, so that changes are acknowledged in the order of the log.
    pub(super) changing: Arc<tokio::sync::Mutex<()>>,
    /// Each user's token, and the password version that it was issued for.
    tokens: BTreeMap<u8, (HeaderValue, u32)>,
    /// The start of each member's latest [`Actor::catch_up`] (ns).
    caught_up_ns: BTreeMap<Member, u64>,
    serial: i64,
    tenants: u64,
}

pub(super) struct Actor {
    pub(super) run: RunContext,
    pub(super) client: Client,
    /// The member that the next request goes to.
    pub(super) member: Member,
    pub(super) user: Option<u8>,
    pub(super) deadline_ns: u64,
    pub(super) epoch: usize,
    /// Whether authentication may be disabled later, so that a delayed call could be allowed after all.
    pub(super) may_disable: bool,
    is_root: bool,
    /// The password version of the token in use.
    password: u32,
    shared: Arc<Mutex<Shared>>,
}

impl Actor {
    /// Returns the first actor of an epoch, which is root.
    pub(super) fn new(run: &RunContext) -> Actor {
        Actor {
            run: run.clone(),
            client: run.client_beside(ClientNumber::auxiliary(0)),
            member: run.model().endpoints()[0],
            user: None,
            deadline_ns: run.spec.traffic.deadline_ns,
            epoch: run.model().epoch().unwrap_or(0),
            may_disable: false,
            is_root: true,
            password: 0,
            shared: Arc::default(),
        }
    }

    /// Returns an actor that calls the same member as root.
    pub(super) fn root(&self) -> Actor {
        Actor {
            member: self.member,
            may_disable: self.may_disable,
            shared: self.shared.clone(),
            ..Actor::new(&self.run)
        }
    }

    /// Returns a second actor with the same identity and route.
    pub(super) fn beside(&self) -> Actor {
        Actor {
            run: self.run.clone(),
            client: self.client.beside(),
            shared: self.shared.clone(),
            ..*self
        }
    }

    /// Returns an actor on a host without a certificate, which may use the proxy.
    pub(super) fn on(&self, host: ClientNumber) -> Actor {
        self.using(self.run.workload_client(host))
    }

    /// Returns an actor that calls through `client`, which has no certificate.
    pub(super) fn using(&self, client: Client) -> Actor {
        Actor { client, is_root: false, ..self.root() }
    }

    pub(super) fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().expect("no holder panics")
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.client.now_ns()
    }

    pub(super) fn is_over(&self) -> bool {
        self.now_ns() >= self.run.spec.duration_ns
    }

    /// Returns the time `ms` from now, or the end of the traffic if that is earlier (ns).
    pub(super) fn after(&self, ms: u16) -> u64 {
        (self.now_ns() + u64::from(ms) * MILLISECOND).min(self.run.spec.duration_ns)
    }

    /// Turns to member `number`, or to the next one that serves keys.
    pub(super) fn aim(&mut self, number: u32) {
        let all = self.run.model().endpoints();
        self.member = *all.iter().find(|it| u32::from(**it) >= number).unwrap_or(&all[0]);
    }

    pub(super) fn move_on(&mut self) {
        self.aim(u32::from(self.member) + 1);
    }

    /// Returns this epoch's name for a user (`u`) or a role (`r`).
    pub(super) fn name(&self, kind: char, number: u8) -> String {
        if self.epoch == 0 {
            format!("{kind}{number}")
        } else {
            format!("{kind}{number}.{}", self.epoch)
        }
    }

    /// Returns a number that is unique in the run.
    pub(super) fn serial(&self) -> i64 {
        let mut shared = self.shared();
        shared.serial += 1;
        (0xa00 + self.epoch as i64) << 24 | shared.serial
    }

    pub(super) fn next_tenant(&self) -> u64 {
        let mut shared = self.shared();
        shared.tenants += 1;
        shared.tenants
    }

    /// Makes a call of the history.
    pub(super) async fn send(&mut self, request: Request) -> Result<Response, Status> {
        let called = Box::pin(self.client.call(self.member, request, self.deadline_ns)).await;
        let failure = || Status::unknown(called.error().unwrap_or_default());
        called.response().cloned().ok_or_else(failure)
    }

    /// Calls an RPC that the history cannot represent, by the actor's route.
    pub(super) async fn call<R: Rpc>(&self, request: R) -> Result<R::Response, Status> {
        self.call_over(Client::converted, request).await.map(tonic::Response::into_inner)
    }

    pub(super) async fn call_over<R: Rpc>(
        &self,
        route: fn(&Client, Member) -> Converted,
        request: R,
    ) -> Result<tonic::Response<R::Response>, Status> {
        let route = route(&self.client, self.member);
        let result = R::send(timed(request, self.deadline_ns), route).await;
        let outcome = result.as_ref().map_or_else(Status::message, |_| "ok");
        self.client.list(self.member, format_args!("{}: {outcome}", self.describe(R::METHOD)));
        result
    }

    /// Like [`Actor::call`], but returns the method's name, and drops the response.
    pub(super) async fn try_call<R: Rpc>(&self, request: R) -> (&'static str, Result<(), Status>) {
        (R::METHOD, self.call(request).await.map(drop))
    }

    /// Makes a call that may change a user or a role.
    pub(super) async fn change_policy<R: Rpc>(&self, request: R) -> Result<R::Response, Status> {
        self.run.recorder.accounts().changes().begin();
        let result = self.call(request).await;
        self.run.recorder.accounts().changes().end(self.now_ns(), &result);
        result
    }

    /// Revokes a lease. Returns the revision.
    pub(super) async fn revoke(&mut self, id: i64) -> Result<Option<i64>, Status> {
        Ok(self
            .send(Request::LeaseRevoke(LeaseRequest { id }))
            .await?
            .header()
            .map(|it| it.revision))
    }

    /// Grants a lease, which nobody renews.
    pub(super) async fn grant(&mut self, id: i64, ttl: i64) -> Result<i64, Status> {
        self.send(Request::LeaseGrant(LeaseGrantRequest { id, ttl })).await.map(|_| id)
    }

    /// Builds a put of a unique value.
    pub(super) fn put(&self, key: &str, lease: i64) -> PutRequest {
        PutRequest { lease, ..build::put(key.into(), format!("{:x}", self.serial()).into()) }
    }

    /// Describes a request of this actor, as in `put by u1 at m2`.
    pub(super) fn describe(&self, request: &str) -> String {
        let other = if self.is_root { "root" } else { "an anonymous client" };
        let name = self.user.map_or(other.to_owned(), |user| format!("u{user}"));
        format!("{request} by {name} at {}", self.client.destination(self.member))
    }

    pub(super) fn annotate(&self, topic: Topic, from_ns: u64, text: String) {
        let member = (!self.client.is_indirect()).then_some(self.member);
        self.run.model().annotate(topic, member, from_ns..self.now_ns(), text);
    }

    pub(super) async fn authenticate(
        &self,
        name: String,
        version: u32,
    ) -> Result<HeaderValue, Status> {
        let login = pb::AuthenticateRequest { name, password: password(version) };
        let token = self.call(login).await?.token;
        token.parse().map_err(|_| Status::internal("the token is not a header value"))
    }

    /// Logs in with the password `offset` versions after the current one.
    pub(super) async fn log_in(&mut self, offset: i8) -> Result<(), Status> {
        let Some(user) = self.user else { return Ok(()) };
        let (call_ns, current) = (self.now_ns(), self.shared().passwords[usize::from(user)]);
        self.password = current.saturating_add_signed(offset.into());
        self.client.set_credentials(Credentials::User(None));
        let result = self.authenticate(self.name('u', user), self.password).await;
        let attempt =
            self.attempt(&format!("login with password {}", self.password), vec![], call_ns);
        self.record(Topic::Login, Attempt { is_signed: false, ..attempt }, &result);
        self.shared().tokens.insert(user, (result?, self.password));
        Ok(())
    }

    /// Takes on the identity of `self.user`. An old token stays in use until it is rejected.
    pub(super) async fn ensure_token(&mut self) -> Result<(), Status> {
        loop {
            let login = self.user.and_then(|user| self.shared().tokens.get(&user).cloned());
            if login.is_some() || self.user.is_none() {
                let (token, password) = login.unzip();
                self.password = password.unwrap_or(0);
                self.client.set_credentials(Credentials::User(token));
                return Ok(());
            }
            self.log_in(0).await?;
        }
    }

    pub(super) fn forget_token(&self) {
        self.shared().tokens.retain(|user, _| Some(*user) != self.user);
    }

    /// Returns an allowed request that ends now, and has met a policy no older than `since_ns`.
    fn attempt(&self, what: &str, needs: Vec<Need>, since_ns: u64) -> Attempt {
        Attempt {
            what: self.describe(what),
            user: self.user.map(|user| (user, self.password)),
            is_signed: self.run.signs_tokens() && !self.run.capabilities().has_exact_access_rules,
            needs,
            is_allowed: true,
            since_ns,
            return_ns: self.now_ns(),
        }
    }

    fn record<T>(&self, topic: Topic, attempt: Attempt, result: &Result<T, Status>) {
        let outcome = match result {
            Ok(_) => "allowed",
            // A call that began while authentication was disabled has no user, whatever its token.
            Err(status)
                if status.message().ends_with("user name is empty")
                    && self.may_disable
                    && self.user.is_some()
                    && !self.is_enforced_since(attempt.since_ns) =>
            {
                return;
            }
            Err(status) if is_denial(status.message()) => "denied",
            Err(_) => return,
        };
        self.annotate(topic, self.now_ns(), format!("{}: {outcome}", attempt.what));
        let attempt = Attempt { is_allowed: result.is_ok(), ..attempt };
        self.run.recorder.access(|it| it.attempts.push(attempt));
    }

    /// Records a request, if its result says whether it was allowed.
    pub(super) fn decided<T>(
        &self,
        what: &str,
        needs: Vec<Need>,
        since_ns: u64,
        result: Result<T, Status>,
    ) -> Result<T, Status> {
        self.record(Topic::Request, self.attempt(what, needs, since_ns), &result);
        result
    }

    /// Records that a stream or a waiter has been shown `revision`. Unlike in etcd, that needs the permission and
    /// the password too.
    pub(super) fn delivered(&self, what: &str, needs: Vec<Need>, revision: i64) {
        let Some(since_ns) = self.policy_at(revision) else { return };
        let what = format!("delivery of revision {revision} to {what}");
        self.record(Topic::Request, self.attempt(&what, needs, since_ns), &Ok(()));
    }

    /// Returns a time (ns) whose policy is no newer than the write of `revision`, if authentication was on by then.
    /// etcd promises no such order.
    pub(super) fn policy_at(&self, revision: i64) -> Option<u64> {
        let shared = self.shared();
        let last = shared.acknowledged.iter().rfind(|(before, _)| *before < revision);
        last.map(|(_, at_ns)| at_ns + 1).filter(|_| self.run.capabilities().has_exact_access_rules)
    }

    /// Waits until the member has applied everything acknowledged so far. Returns the time at which the wait began
    /// (ns), and the connection that confirmed it.
    pub(super) async fn catch_up(&self) -> Option<(u64, Dial)> {
        let (root, call_ns) = (self.root(), self.now_ns());
        let response = root.call_over(Client::converted, pb::AuthStatusRequest {}).await.ok()?;
        if !root.client.is_indirect() {
            self.shared().caught_up_ns.insert(self.member, call_ns);
        }
        Some((call_ns, *response.extensions().get()?))
    }

    /// Returns a time (ns) whose policy is no newer than the one that the member applied to a request at `call_ns`.
    /// `before` is the result of a [`Actor::catch_up`] just before that request.
    pub(super) async fn current_since(&self, before: Option<(u64, Dial)>, call_ns: u64) -> u64 {
        if self.client.is_indirect() {
            return 0;
        }
        if !self.run.capabilities().catches_up_first {
            let Some((at_ns, dial)) = before else { return 0 };
            return if self.catch_up().await.is_some_and(|it| it.1 == dial) { at_ns } else { 0 };
        }
        let known_ns = self.shared().caught_up_ns.get(&self.member).copied();
        let at_ns = before.map(|it| it.0).or(known_ns.filter(|ns| *ns <= call_ns)).unwrap_or(0);
        // A member that knows of authentication stops trusting its policy, as measured by its own clock.
        let trusted_ns = call_ns.saturating_sub(POLICY_TIMEOUTS * self.run.election_ns());
        let is_bound = trusted_ns > at_ns
            && self.is_enforced_since(at_ns)
            && !self.excuses_clock(at_ns, checks::AUTH_TOKEN_ENDS);
        if is_bound { trusted_ns } else { at_ns }
    }
}
