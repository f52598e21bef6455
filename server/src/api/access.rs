//! The one place that authorizes client requests, over gRPC and the gateway alike.
//!
//! [`authorize`] identifies the caller and evaluates the [rule](rules) for the request's type against this member's
//! policy. That policy may be stale, so:
//!
//! - A denied request is checked again after a read index, unless it is of a kind that is served without a quorum.
//! - A write records its caller in the log entry, and is checked again when it is applied ([`Permit::propose`]).
//! - A read is checked again if the policy changed before the data was read ([`Permit::confirm`]).
//! - A change that is not checked when it is applied waits for a read index ([`Permit::confirm_current`]).
//! - A request that keeps running is checked again whenever the policy changes ([`Permit::owner`]).
//! - A member that has just started, or has not heard from the cluster lately, first waits for a read index.

mod rules;

use std::sync::Arc;

use futures_util::{Stream, StreamExt as _};
use http::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use mettle_api::Call;
use mettle_core::auth::{Access, AuthState, Caller, Owner, Policy};
use mettle_core::command::{AuthChange, AuthError, Body, Proposable, Rejected};
use mettle_core::node::Handle;
use mettle_core::platform::TlsSession;
use tonic::{Request, Status};

use super::Refusal;
use crate::planted;

/// Maximum number of times that a write is proposed, if the policy keeps changing before it is applied.
const PROPOSALS_MAX: usize = 8;

/// A request's auth token and TLS session. It has no `Debug`, so that it cannot be logged by accident.
#[derive(Clone, Default)]
pub(super) struct Credentials {
    token: Option<HeaderValue>,
    /// The client's connection. `None` for gateway requests, which cannot authenticate by certificate.
    session: Option<TlsSession>,
}

/// Splits a request into its credentials and its message.
pub(super) fn open<T>(request: Request<T>) -> (Credentials, T) {
    static TOKEN: HeaderName = HeaderName::from_static("token");
    let headers: &HeaderMap = request.metadata().as_ref();
    let token = headers.get(&TOKEN).or_else(|| headers.get(AUTHORIZATION)).cloned();
    let session = request.extensions().get::<TlsSession>().cloned();
    (Credentials { token, session }, request.into_inner())
}

impl Credentials {
    fn token(&self) -> Option<&[u8]> {
        let token = self.token.as_ref()?.as_bytes();
        Some(token.strip_prefix(b"Bearer ").unwrap_or(token))
    }

    /// Returns the connection, if its client certificate counts as credentials.
    fn certificate(&self, node: &Handle) -> Option<&TlsSession> {
        let is_trusted = node.authenticator().config().trusts_common_name;
        self.session.as_ref().filter(|session| is_trusted && session.is_established())
    }

    /// Returns the caller, which is anonymous if there are no credentials. An invalid token does not fall back to the
    /// certificate.
    fn identify(&self, node: &Handle, state: &AuthState) -> Result<Caller, AuthError> {
        let authenticator = node.authenticator();
        if !state.policy().is_enabled {
            return Ok(Caller::default());
        }
        if let Some(token) = self.token() {
            return authenticator.identify(token, state);
        }
        let session = self.certificate(node);
        let user = session.and_then(TlsSession::common_name).unwrap_or_default().to_owned();
        Ok(Caller { user, revision: state.policy().revision })
    }

    /// Returns whether the token was issued after the last entry that this member has applied.
    fn is_ahead(&self, node: &Handle, state: &AuthState, applied: u64) -> bool {
        self.token().is_some_and(|token| node.authenticator().is_ahead(token, state, applied))
    }
}

/// Proof that a request was authorized.
pub(super) struct Permit<'a> {
    node: &'a Handle,
    credentials: &'a Credentials,
    caller: Caller,
    policy: Arc<Policy>,
}

/// Checks that `credentials` allow `call`.
pub(super) async fn authorize<'a>(
    node: &'a Handle,
    credentials: &'a Credentials,
    call: Call<'_>,
) -> Result<Permit<'a>, Refusal> {
    if !node.config().kind().rules().serves_keys && !rules::is_served_by_arbiters(call) {
        return Err(Refusal::Arbiter);
    }
    // In this order, so that the policy is not older than its confirmation.
    let has_caught_up = node.has_caught_up();
    let policy = Arc::clone(node.store().auth().policy());
    let permit = if policy.is_enabled || !has_caught_up {
        // Boxed so that this large future does not enlarge the future of every request.
        Box::pin(enforce(node, credentials, call)).await?
    } else {
        Permit { node, credentials, caller: Caller::default(), policy }
    };
    mettle_core::window!("window after authorization");
    Ok(permit)
}

async fn enforce<'a>(
    node: &'a Handle,
    credentials: &'a Credentials,
    call: Call<'_>,
) -> Result<Permit<'a>, Refusal> {
    let mut has_caught_up = match call {
        // An operator needs the status most without a quorum, and it reveals no more than the metrics do.
        Call::Status(_) => node.is_replaying_history(),
        _ => node.may_be_out_of_date(),
    };
    if has_caught_up {
        node.read_index().await?;
    }
    loop {
        // Read the applied index first, so that it is never ahead of the auth state read next.
        let applied = node.store().applied().index;
        let state = node.store().auth();
        let (rule, policy) = (rules::of(call), Arc::clone(state.policy()));
        let checked = async {
            let caller = if rule.is_open() {
                Caller::default()
            } else {
                credentials.identify(node, &state)?
            };
            let permit = Permit { node, credentials, caller, policy };
            match rule.check(node, permit.access()).await {
                Err(Refusal::Auth(AuthError::UserEmpty))
                    if credentials.certificate(node).is_some() =>
                {
                    rules::check_nameless(call)?;
                }
                checked => checked?,
            }
            Ok(permit)
        };
        match checked.await {
            Err(denial @ Refusal::Auth(_))
                if !has_caught_up
                    && (!rules::is_local(call) || credentials.is_ahead(node, &state, applied)) =>
            {
                // Any other error would end a watch stream, with all its watchers.
                let is_watch = matches!(call, Call::Watch(_));
                node.read_index().await.map_err(|it| if is_watch { denial } else { it.into() })?;
                has_caught_up = true;
            }
            checked => return checked,
        }
    }
}

impl Permit<'_> {
    /// Returns the caller's permissions at the time of the check.
    pub(super) fn access(&self) -> Access<'_> {
        self.policy.access(&self.caller.user, self.caller.revision)
    }

    /// Returns the policy that the request was checked against.
    pub(super) fn policy(&self) -> &Arc<Policy> {
        &self.policy
    }

    /// Returns the caller, for a request that keeps running.
    pub(super) fn owner(self) -> Owner {
        Owner::new(self.caller.user, self.credentials.token.is_some(), self.policy)
    }

    /// Ends a download as soon as the caller no longer passes `check`.
    pub(super) fn guard<T, S, C>(
        self,
        pieces: S,
        check: C,
    ) -> impl Stream<Item = Result<T, Status>> + use<T, S, C>
    where
        S: Stream<Item = Result<T, Status>>,
        C: Fn(Access<'_>) -> Result<(), AuthError>,
    {
        let (node, credentials) = (self.node.clone(), self.credentials.clone());
        let mut owner = self.owner();
        pieces.map(move |piece| {
            let state = node.store().auth();
            owner.update(state.policy());
            // A download that began while authentication was off has not identified its caller yet.
            if owner.lacks_credentials() {
                let caller = credentials.identify(&node, &state).map_err(Refusal::from)?;
                let policy = Arc::clone(state.policy());
                owner = Owner::new(caller.user, credentials.token.is_some(), policy);
            }
            owner.access().and_then(&check).map_err(Refusal::from)?;
            piece
        })
    }

    /// Accepts a signed token from an older auth revision, for a request that needs no permission on keys.
    pub(super) fn ignore_age(&mut self) {
        self.caller.revision = self.policy.revision;
    }

    /// Returns whether the policy is still the one that the request was checked against.
    fn is_current(&self) -> bool {
        Arc::ptr_eq(&self.policy, self.node.store().auth().policy())
    }

    /// Checks `call` again if the policy has changed. Call it after a read, before its result is returned.
    pub(super) async fn confirm(self, call: Call<'_>) -> Result<Self, Refusal> {
        if self.is_current() {
            return Ok(self);
        }
        authorize(self.node, self.credentials, call).await
    }

    /// Checks `call` against the cluster's current policy, which this member may not have applied yet.
    pub(super) async fn confirm_current(self, call: Call<'_>) -> Result<Self, Refusal> {
        self.node.read_index().await?;
        self.confirm(call).await
    }

    /// Proposes a command as the caller, and waits until this member has applied it.
    ///
    /// If the policy changes in between, the command is rejected without effect. It is then proposed again if the
    /// credentials are still valid, where etcd would return `revision of auth store is old`.
    pub(super) async fn propose<R: Proposable>(&self, request: R) -> Result<R::Answer, Refusal> {
        let body = request.into_body();
        let mut caller = for_command(self.caller.clone(), &self.policy, &body);
        for _ in 0..PROPOSALS_MAX {
            let error = match self.node.propose_as(caller.clone(), &body).await? {
                Ok(applied) => {
                    return Ok(
                        R::answer(applied).expect("the result must match the proposal's type")
                    );
                }
                Err(Rejected::Auth(error @ (AuthError::OldRevision | AuthError::UserEmpty))) => {
                    error
                }
                Err(rejected) => return Err(rejected.into()),
            };
            let state = self.node.store().auth();
            let next = self.credentials.identify(self.node, &state)?;
            let next = for_command(next, state.policy(), &body);
            if next == caller && is_rejection_final(state.policy(), &body) {
                return Err(error.into());
            }
            caller = next;
        }
        Err(AuthError::OldRevision.into())
    }
}

/// Returns whether a command that was rejected with `UserEmpty` or `OldRevision` would be rejected again under
/// `policy`, with the same caller. Authentication may have been disabled since the command's place in the log.
fn is_rejection_final(policy: &Policy, body: &Body) -> bool {
    if planted!("denied_after_auth_disabled") {
        return true;
    }
    // For a new user without a name, `UserEmpty` is not about the caller.
    policy.is_enabled
        || matches!(body, Body::Auth(AuthChange::AddUser { user, .. }) if user.is_empty())
}

/// Returns the caller to record in a command. As in etcd, a signed token from an older auth revision is rejected only
/// for access to keys, so compactions and lease grants get the current revision.
fn for_command(caller: Caller, policy: &Policy, body: &Body) -> Caller {
    if policy.is_enabled && matches!(body, Body::Compact(_) | Body::LeaseGrant(_)) {
        return Caller { revision: policy.revision, ..caller };
    }
    caller
}

#[cfg(test)]
mod tests {
    use mettle_core::command::LeaseRevoke;

    use super::*;

    #[test]
    fn a_rejected_command_is_retried_once_auth_is_disabled() {
        let add = |user: &str| AuthChange::AddUser { user: user.to_owned(), password: None };
        let revoke = LeaseRevoke { id: 1 }.into_body();
        let mut policy = Policy::default();
        assert!(!is_rejection_final(&policy, &revoke));
        assert!(!is_rejection_final(&policy, &add("app").into_body()));
        assert!(is_rejection_final(&policy, &add("").into_body()));
        policy.is_enabled = true;
        assert!(is_rejection_final(&policy, &revoke));
    }
}
