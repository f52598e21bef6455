//! Users, roles and tokens: the replicated state, the permission rules, and each member's handling of credentials.
//!
//! [`AuthState`] is part of the store, and changes only when a log entry is applied. [`Access`] evaluates one caller's
//! permissions against it; the API and the applier share these rules. [`Authenticator`] is local to a member: it hashes
//! passwords, and maps tokens to users. `docs/design/auth.md` gives the reasons.

mod access;
mod authenticator;
mod cached;
mod intervals;
#[cfg(not(madsim))]
pub mod jwt;
mod owner;
mod policy;
#[cfg(test)]
mod tests;
mod tokens;
mod used_tokens;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::{AuthChange, AuthError, Login, Rejected};
pub use access::{Access, Caller};
pub use authenticator::{AuthConfig, Authenticator, Claims, TokenKind, TokenSigner};
pub use owner::Owner;
pub use policy::{Policy, ROOT, User};
pub use tokens::SimpleToken;
use tokens::Tokens;

/// The replicated authentication state. Its parts are immutable, so that readers can keep them across awaits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthState {
    policy: Arc<Policy>,
    tokens: Arc<Tokens>,
}

impl From<Policy> for AuthState {
    fn from(policy: Policy) -> AuthState {
        AuthState { policy: Arc::new(policy), tokens: Arc::default() }
    }
}

impl AuthState {
    /// Returns the users and roles. Every change replaces the `Arc`.
    pub fn policy(&self) -> &Arc<Policy> {
        &self.policy
    }

    /// Returns whether the state has ever changed. Until then it is left out of files, snapshots and digests, which
    /// keeps them identical to those of releases without authentication.
    pub fn is_used(&self) -> bool {
        *self.policy != Policy::default()
    }

    /// Returns a digest of the state, or `None` if it is [unused](AuthState::is_used).
    pub fn digest(&self) -> Option<u64> {
        let digests = || u64::from(self.policy.digest()) << 32 | u64::from(self.tokens.digest());
        self.is_used().then(digests)
    }

    /// Returns the log index and the user of each token.
    #[cfg(madsim)]
    pub(crate) fn logins(&self) -> impl Iterator<Item = (u64, &str)> {
        self.tokens.logins.iter().map(|(index, login)| (*index, &*login.user))
    }

    /// Returns the state after `change`.
    pub fn changed(&self, change: &AuthChange) -> Result<AuthState, Rejected> {
        let policy = Arc::new(self.policy.changed(change)?);
        let tokens = match change {
            AuthChange::Disable => Arc::default(),
            AuthChange::DeleteUser { user } | AuthChange::ChangePassword { user, .. } => {
                Arc::new(self.tokens.without(user))
            }
            _ => Arc::clone(&self.tokens),
        };
        Ok(AuthState { policy, tokens })
    }

    /// Returns the state with the token of `login`, which is the log entry at `index`.
    pub(crate) fn logged_in(&self, index: u64, login: &Login) -> Result<AuthState, AuthError> {
        if !self.policy.is_enabled {
            return Err(AuthError::NotEnabled);
        }
        let tokens = Arc::new(self.tokens.with(index, login));
        Ok(AuthState { policy: Arc::clone(&self.policy), tokens })
    }
}
