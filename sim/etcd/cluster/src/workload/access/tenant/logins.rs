//! The logins of the tenant's users, and when their tokens must and must not be accepted.

use http::HeaderValue;
use mettle_scenarios::{checks, time::SECOND};
use tonic::Status;

use super::Tenant;
use super::edits::compare;
use super::policy::Password;
use crate::client::Credentials;
use crate::generator::access::tenant::Edit;

pub(super) const NO_PASSWORD: &str =
    "auth: authentication failed, password was given for no password user";
const FAILED: &str = "etcdserver: authentication failed, invalid user ID or password";

pub(super) struct Token {
    value: HeaderValue,
    /// When the login began and ended (ns).
    login: std::ops::Range<u64>,
    is_revoked: bool,
}

impl Tenant {
    /// Takes on the identity of the operation's user. Fails if that user cannot log in.
    pub(super) async fn ensure_token(&mut self) -> Result<(), Status> {
        self.actor.client.set_credentials(Credentials::User(None));
        let Some(user) = self.actor.user else { return Ok(()) };
        if let Some(token) = self.tokens.get(&user)
            && (token.is_revoked || self.actor.was_disabled_after(token.login.end))
        {
            self.actor.expect_rejected(token.value.clone(), "revoked").await;
            self.tokens.remove(&user);
        }
        if !self.tokens.contains_key(&user) {
            self.log_in(user).await?;
        }
        let token =
            self.tokens.get(&user).ok_or_else(|| Status::aborted("the token was evicted"))?;
        self.actor.client.set_credentials(Credentials::User(Some(token.value.clone())));
        Ok(())
    }

    async fn log_in(&mut self, user: u8) -> Result<(), Status> {
        let (version, expected) = match self.policy.users.get(&user).map(|it| it.password) {
            Some(Password::Version(version)) => (version, Ok(())),
            Some(Password::Absent) => (0, Err(NO_PASSWORD)),
            Some(Password::Cleared) | None => (0, Err(FAILED)),
        };
        let call_ns = self.actor.now_ns();
        let result = self.actor.authenticate(self.user_name(user), version.into()).await;
        if self.actor.is_enforced_since(call_ns) {
            compare(&self.actor, "a login", &expected, result.clone().map(drop))?;
        }
        let (mut text, login) = (result?.as_bytes().to_vec(), call_ns..self.actor.now_ns());
        let header = |text: &[u8]| HeaderValue::from_bytes(text).expect("a token is ASCII");
        let scheme: &[u8] = if user == 0 { b"" } else { b"Bearer " };
        let value = header(&[scheme, &text].concat());
        self.tokens.insert(user, Token { value: value.clone(), login, is_revoked: false });
        // Another member must accept it at once, even for a read that needs no quorum.
        let mut other = self.actor.beside();
        other.move_on();
        other.deadline_ns = other.deadline_ns.min(SECOND / 4);
        if let Err(status) = other.read_with(value, true).await
            && status.message().ends_with("invalid auth token")
        {
            self.token_rejected(status.message());
        }
        if self.actor.serial() % 4 == 0 {
            text[0] = if text[0] == b'a' { b'b' } else { b'a' };
            self.actor.expect_rejected(header(&text), "never issued").await;
        }
        Ok(())
    }

    /// Notes a change that has advanced the auth revision. That ends the access of every signed token to keys.
    pub(super) fn revoke_tokens(&mut self, edit: Edit, user: u8) {
        let is_signed = self.actor.run.signs_tokens();
        for (holder, token) in &mut self.tokens {
            token.is_revoked |=
                is_signed || *holder == user && (edit == Edit::DeleteUser || edit.sets_password());
        }
    }

    /// Forgets the user's token, and checks that a member had a reason to reject it.
    pub(super) fn token_rejected(&mut self, error: &str) {
        let Some(token) = self.actor.user.and_then(|it| self.tokens.remove(&it)) else { return };
        let (actor, limits) = (&self.actor, &self.actor.run.spec.limits);
        let age_ns = actor.now_ns() - token.login.start;
        // A signed token's expiry is rounded down to a second, and a lowered threshold evicts simple ones.
        let may_be_gone = age_ns + 3 * SECOND / 2 > limits.token_ttl_s * SECOND
            || !actor.run.signs_tokens() && limits.thresholds_permille > 0
            || !actor.is_enforced_since(token.login.start);
        let reason = format!("a valid token was rejected: that of {}", actor.describe("a login"));
        let holds = may_be_gone
            || error.ends_with("is old")
            || actor.excuses_clock(token.login.start, checks::AUTH_TOKEN_KEPT);
        self.verify(checks::AUTH_TOKEN_KEPT, holds, reason);
    }
}
