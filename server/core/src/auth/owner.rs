//! The user for whom a stream or a waiter runs, followed across changes of the policy.

use std::sync::Arc;

use super::{Access, Policy};
use crate::command::{AuthError, KeyRange};
use crate::planted;

/// An authenticated caller whose request is still running. It does not depend on the token, which may expire.
pub struct Owner {
    /// Empty if the request was accepted while authentication was disabled.
    name: String,
    /// Stays set, so that a new user with the same name does not take over the request.
    is_deleted: bool,
    /// Whether the caller logged in with a password, rather than with a certificate.
    has_logged_in: bool,
    has_old_password: bool,
    policy: Arc<Policy>,
}

impl Owner {
    /// Creates the owner of a request that `policy` allowed the user `name` to make.
    pub fn new(name: String, has_logged_in: bool, policy: Arc<Policy>) -> Owner {
        Owner { name, is_deleted: false, has_logged_in, has_old_password: false, policy }
    }

    /// Moves to the `current` policy. Returns whether it has changed, so that the request must be checked again.
    pub fn update(&mut self, current: &Arc<Policy>) -> bool {
        if Arc::ptr_eq(&self.policy, current) {
            return false;
        }
        if let Some(before) = self.policy.users.get(&self.name) {
            let user = current.users.get(&self.name);
            self.is_deleted |= !user.is_some_and(|it| it.is_same(before));
            let is_changed = user.is_some_and(|it| it.password != before.password);
            let is_changed = if planted!("stream_outlives_password") { false } else { is_changed };
            self.has_old_password |= self.has_logged_in && is_changed;
        }
        self.policy = Arc::clone(current);
        true
    }

    /// Returns whether the owner is anonymous, although authentication is now enabled.
    pub fn lacks_credentials(&self) -> bool {
        self.policy.is_enabled && self.name.is_empty()
    }

    /// Returns whether the password with which the owner logged in has been changed.
    pub fn has_old_password(&self) -> bool {
        self.policy.is_enabled && self.has_old_password
    }

    /// Returns the owner's current permissions, unless its user or its password is gone.
    pub fn access(&self) -> Result<Access<'_>, AuthError> {
        if self.has_old_password() {
            return Err(AuthError::InvalidToken);
        }
        if self.is_deleted && self.policy.is_enabled {
            return Err(AuthError::Denied);
        }
        Ok(self.policy.access(&self.name, self.policy.revision))
    }

    /// Requires read permission on `range`.
    pub fn read(&self, range: &KeyRange) -> Result<(), AuthError> {
        self.access()?.read(&range.key, &range.range_end)
    }
}
