//! The user for whom a watcher, an observer or a waiter runs, followed across changes of the policy.

use std::sync::Arc;

use super::Policy;
use crate::command::{AuthError, KeyRange};

/// An authenticated caller whose request is still running. It does not depend on the token, which may expire.
pub struct Owner {
    /// Empty if the request was accepted while authentication was disabled.
    name: String,
    /// Stays set, so that a new user with the same name does not take over the request.
    is_deleted: bool,
    policy: Arc<Policy>,
}

impl Owner {
    /// Creates the owner of a request that `policy` allowed the user `name` to make.
    pub fn new(name: String, policy: Arc<Policy>) -> Owner {
        Owner { name, is_deleted: false, policy }
    }

    /// Moves to the `current` policy. Returns whether it has changed, so that the request must be checked again.
    pub fn update(&mut self, current: &Arc<Policy>) -> bool {
        if Arc::ptr_eq(&self.policy, current) {
            return false;
        }
        if let Some(before) = self.policy.users.get(&self.name) {
            self.is_deleted |= !current.users.get(&self.name).is_some_and(|it| it.is_same(before));
        }
        self.policy = Arc::clone(current);
        true
    }

    /// Returns whether the owner is anonymous, although authentication is now enabled.
    pub fn lacks_credentials(&self) -> bool {
        self.policy.is_enabled && self.name.is_empty()
    }

    /// Requires read permission on `range`.
    pub fn read(&self, range: &KeyRange) -> Result<(), AuthError> {
        if self.is_deleted && self.policy.is_enabled {
            return Err(AuthError::Denied);
        }
        self.policy.access(&self.name, self.policy.revision).read(&range.key, &range.range_end)
    }
}
