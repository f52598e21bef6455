//! The identity of a client, and the check that an entitled one is never denied.

use http::HeaderValue;
use mettle_observe::violation::Violation;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::{Client, Converted, Dialect, Transport};
use crate::client::accounts::{Account, is_denial, is_stale_token};

/// Who a client is while authentication is enabled.
#[derive(Clone, Debug)]
pub(crate) enum Credentials {
    /// Root: by certificate, or by token with the proxy, the JSON gateway and real processes, which take none.
    Root,
    /// The user that may read and write all keys, by token.
    App,
    /// A user who may be denied, with its token, or nobody.
    User(Option<HeaderValue>),
}

/// The credentials with which one call or stream began.
pub(super) struct Presented {
    member: Member,
    call_ns: u64,
    token: Option<HeaderValue>,
    /// When the member had last verified that token (ns).
    used_ns: Option<u64>,
}

impl Presented {
    /// Returns whether the member may need a quorum to learn of the login.
    pub(super) fn is_new(&self) -> bool {
        self.token.is_some() && self.used_ns.is_none()
    }
}

impl Client {
    pub(crate) fn set_credentials(&mut self, credentials: Credentials) {
        self.credentials = credentials;
    }

    pub(crate) fn transport(&self) -> Transport {
        self.transport
    }

    /// Returns a process with the same credentials that bypasses the proxy.
    pub(crate) fn direct(&self) -> Client {
        Client { proxy: None, process: self.recorder.process(), ..self.beside() }
    }

    /// Returns a route to the JSON gateway on the connection that has this host's certificate.
    pub(crate) fn json_on_client_port(&self, member: Member) -> Converted {
        Converted(self.channels[&member].clone(), Transport::Json(Dialect::default()), None, None)
    }

    fn account(&self, takes_certificate: bool) -> Option<&Account> {
        match self.credentials {
            Credentials::Root if self.server.has_root_certificate && takes_certificate => None,
            Credentials::Root => Some(&self.recorder.accounts().root),
            Credentials::App => Some(&self.recorder.accounts().app),
            Credentials::User(_) => None,
        }
    }

    pub(super) fn token(&self, takes_certificate: bool) -> Option<HeaderValue> {
        match &self.credentials {
            Credentials::User(token) => token.clone(),
            _ => self.account(takes_certificate)?.login().token.clone(),
        }
    }

    /// Returns whether a call would carry a certificate or a token. An account has no token before its first login.
    pub(crate) fn has_identity(&self) -> bool {
        self.account(self.takes_certificate()).is_none_or(|account| account.login().token.is_some())
    }

    /// Returns whether a certificate counts on the route of the recorded calls.
    pub(super) fn takes_certificate(&self) -> bool {
        !self.is_indirect() && !self.transport.is_json()
    }

    pub(super) fn present(&self, member: Member) -> Presented {
        let account = self.account(self.takes_certificate()).filter(|_| !self.is_indirect());
        let used_ns = account.and_then(|it| it.login().used_ns.get(&member).copied());
        let token = self.token(self.takes_certificate());
        Presented { member, call_ns: self.now_ns(), token, used_ns }
    }

    /// Notes a success for which the member needed a quorum, and so had the current policy.
    pub(super) fn accepted(&self, sent: &Presented) {
        if self.recorder.accounts().may_be_enabled()
            && !matches!(self.credentials, Credentials::User(_))
        {
            self.recorder.looked(checks::AUTH_ENTITLED);
        }
        let Some(account) = self.account(self.takes_certificate()) else { return };
        let mut login = account.login();
        if sent.token.is_some()
            && login.token == sent.token
            && !self.is_indirect()
            && login.used_ns.insert(sent.member, sent.call_ns).is_some()
        {
            self.recorder.looked(checks::AUTH_TOKEN_KEPT);
        }
    }

    /// Has the token renewed if `error` calls for that, and reports the denial of an entitled client.
    pub(super) fn rejected(&self, sent: &Presented, what: &str, error: &str) {
        if matches!(self.credentials, Credentials::User(_))
            || !self.recorder.accounts().may_be_enabled()
        {
            return;
        }
        let (account, at_ns) = (self.account(self.takes_certificate()), self.now_ns());
        if is_denial(error) && (account.is_none() || sent.token.is_some()) {
            let at = self.destination(sent.member);
            let reason = format!(
                "a client with every permission was denied: {what} by {} at {at} failed with {error:?}",
                self.number
            );
            self.recorder.broken(Violation {
                rule: checks::AUTH_ENTITLED,
                members: vec![sent.member],
                reason,
                at_ns,
            });
        } else if let Some(account) = account.filter(|it| it.login().token == sent.token)
            && (is_denial(error) || is_stale_token(error))
        {
            if let Some(used_ns) = sent.used_ns {
                account.login().lost.get_or_insert((sent.member, used_ns..at_ns));
            }
            account.renew();
        }
    }

    /// Returns whether `error` ends a stream, as documented, so that its client presents new credentials.
    pub(super) fn must_reopen(&self, error: &str) -> bool {
        let is_from_proxy = error.starts_with("cannot authorize the watch again")
            && (is_stale_token(error) || is_denial(error));
        self.recorder.accounts().may_be_enabled()
            && (is_from_proxy
                || error.ends_with("authentication was enabled after the watch was created")
                || error.ends_with("the password was changed after the watch was created"))
    }
}
