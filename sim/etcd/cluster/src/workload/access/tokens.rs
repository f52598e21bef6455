//! Renews the tokens that entitled clients share, and checks which credentials a member accepts.

use http::HeaderValue;
use mettle_api::etcdserverpb::RangeRequest;
use mettle_reports::timeline::Topic;
use mettle_scenarios::{checks, time::MILLISECOND};
use tonic::{Code, Status};

use super::actor::Actor;
use crate::client::accounts::{APP, Login, ROOT, is_denial, is_stale_token};
use crate::client::{Client, Credentials};
use crate::context::RunContext;

/// Logs in as `name` whenever a client asks for that, until the run ends.
pub(super) async fn keep_valid(run: RunContext, name: &str) {
    let (mut actor, accounts) = (Actor::new(&run), run.recorder.accounts());
    let account = if name == ROOT { &accounts.root } else { &accounts.app };
    loop {
        while !account.login().is_stale {
            account.wants_login.notified().await;
        }
        let lost = account.login().lost.take();
        if let Some((member, time)) = lost
            && !run.signs_tokens()
        {
            let ms = (time.end - time.start) / MILLISECOND;
            // A member that learns of a change by snapshot cannot tell whether it revoked an evicted token.
            let changes = *accounts.changes();
            if ms < (run.spec.limits.token_ttl_s * 250).min(500)
                && actor.is_undisturbed(member, time.start)
                && changes.pending == 0
                && changes.last_ns < time.start
            {
                let reason = format!(
                    "a token in use became invalid: {member} rejected that of {name} {ms} ms after accepting it"
                );
                run.violate(checks::AUTH_TOKEN_KEPT, [member], reason);
            }
        }
        let call_ns = actor.now_ns();
        match actor.authenticate(name.to_owned(), 0).await {
            Ok(token) => {
                *account.login() = Login { token: Some(token), ..Login::default() };
                actor.annotate(Topic::Login, call_ns, format!("{name} logs in"));
            }
            // A restored store may predate authentication.
            Err(status) if status.code() == Code::FailedPrecondition => {
                *account.login() = Login::default();
            }
            Err(_) => actor.move_on(),
        }
        actor.client.pause(150 * MILLISECOND).await;
    }
}

fn read(serializable: bool) -> RangeRequest {
    RangeRequest { key: "!token".into(), serializable, ..RangeRequest::default() }
}

impl Actor {
    /// Reads with `token` on a connection that has root's certificate, which a token overrides.
    pub(super) async fn read_with(
        &self,
        token: HeaderValue,
        serializable: bool,
    ) -> Result<(), Status> {
        let mut reader = self.root();
        reader.deadline_ns = self.deadline_ns;
        reader.client.set_credentials(Credentials::User(Some(token)));
        reader.call(read(serializable)).await.map(drop)
    }

    /// Returns whether the member identified a user by `token`, if its response shows that.
    async fn accepts(&self, token: HeaderValue) -> Option<bool> {
        let call_ns = self.now_ns();
        let is_accepted = match self.read_with(token, false).await {
            Err(status) if is_stale_token(status.message()) => false,
            Err(status) if !is_denial(status.message()) => return None,
            _ => true,
        };
        self.is_enforced_since(call_ns).then_some(is_accepted)
    }

    pub(super) async fn expect_rejected(&self, token: HeaderValue, why: &str) {
        if let Some(is_accepted) = self.accepts(token).await {
            let reason = format!("a token that was {why} is accepted: at {}", self.member);
            self.run.verify(checks::AUTH_TOKEN_ENDS, [self.member], !is_accepted, reason);
        }
    }

    /// Checks that a token expires at the member that has seen it, and at one that has not.
    pub(super) async fn let_expire(&mut self) -> Result<(), Status> {
        let idle_ns = (self.run.spec.limits.token_ttl_s * 1010 + 200) * MILLISECOND;
        if self.now_ns() + idle_ns > self.run.spec.duration_ns {
            return Ok(());
        }
        let login_ns = self.now_ns();
        let token = self.root().authenticate(APP.to_owned(), 0).await?;
        self.read_with(token.clone(), false).await?;
        self.run.sleep_ns(idle_ns).await;
        for _ in 0..2 {
            let call_ns = self.now_ns();
            let is_expired = match self.read_with(token.clone(), false).await {
                Err(status) if !is_stale_token(status.message()) => return Err(status),
                // The age of a signed token matters only if it has not expired.
                result => result.is_err_and(|it| it.code() == Code::Unauthenticated),
            };
            if self.is_enforced_since(call_ns) {
                let reason =
                    format!("a token outlived its TTL without being used: at {}", self.member);
                let holds = is_expired || self.excuses_clock(login_ns, checks::AUTH_TOKEN_ENDS);
                self.run.verify(checks::AUTH_TOKEN_ENDS, [self.member], holds, reason);
            }
            self.move_on();
        }
        Ok(())
    }

    /// Checks that the gateway rejects a certificate with a common name, instead of using or ignoring it.
    pub(super) async fn use_certificate_at_gateway(&self) {
        // A separate port asks for no certificate.
        if self.run.spec.limits.http_apart == 1 || !self.run.capabilities().has_root_certificate {
            return;
        }
        let (root, Some((call_ns, _))) = (self.root(), self.catch_up().await) else { return };
        let result = root.call_over(Client::json_on_client_port, read(false)).await;
        if self.is_enforced_since(call_ns) && self.started_ns(self.member) < call_ns {
            let is_rejected = result.is_err_and(|it| !is_denial(it.message()));
            let reason = format!(
                "the gateway served a client whose certificate has a common name: at {}",
                self.member
            );
            self.run.verify(checks::AUTH_DECISION, [self.member], is_rejected, reason);
        }
    }
}
