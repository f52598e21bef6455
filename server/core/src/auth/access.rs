//! The permissions that each kind of operation needs.
//!
//! # Source
//! etcd `server/auth/store.go` (`isOpPermitted`, `IsAdminPermitted`) and `etcdserver/apply/auth.go`.

use bytes::Bytes;

use super::intervals::Intervals;
use super::policy::{Grants, Policy, ROOT, User};
use crate::command::{AuthError, Header, ProposalId};
use crate::planted;

/// The user who sent a request. The default is anonymous.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The user's name.
    pub user: String,
    /// The auth revision at which the credentials were known to be valid.
    pub revision: u64,
}

impl Caller {
    /// The caller for the member's own commands, such as auto-compaction. Clients cannot impersonate it, because valid
    /// credentials never map to an empty user name.
    pub const SYSTEM: Caller = Caller { user: String::new(), revision: u64::MAX };

    /// Returns the header of a command that this caller proposes.
    pub fn header(self, id: ProposalId) -> Header {
        Header { id, user: self.user, auth_revision: self.revision }
    }
}

/// One caller's permissions under one policy.
#[derive(Clone, Copy)]
pub struct Access<'p> {
    policy: &'p Policy,
    name: &'p str,
    user: Option<&'p User>,
    revision: u64,
}

impl Policy {
    /// Returns the permissions of the user `name`, whose credentials were valid at auth revision `revision`.
    pub fn access<'p>(&'p self, name: &'p str, revision: u64) -> Access<'p> {
        Access { policy: self, name, user: self.users.get(name), revision }
    }
}

impl Access<'_> {
    /// Returns whether the caller is exempt from all permission checks.
    pub fn is_exempt(&self) -> bool {
        !self.policy.is_enabled || self.name.is_empty() && self.revision == Caller::SYSTEM.revision
    }

    /// Requires credentials.
    pub fn any_user(&self) -> Result<(), AuthError> {
        if self.is_exempt() || !self.name.is_empty() { Ok(()) } else { Err(AuthError::UserEmpty) }
    }

    /// Requires credentials that were validated at the current auth revision.
    pub fn current_user(&self) -> Result<(), AuthError> {
        self.any_user()?;
        let is_current = self.is_exempt() || self.revision >= self.policy.revision;
        if is_current { Ok(()) } else { Err(AuthError::OldRevision) }
    }

    /// Requires the role `root`. As in etcd, the auth revision of the credentials does not matter.
    pub fn admin(&self) -> Result<(), AuthError> {
        self.role(ROOT)
    }

    /// Requires the role `role`, or `root`.
    pub fn role(&self, role: &str) -> Result<(), AuthError> {
        self.any_user()?;
        if self.is_exempt() {
            return Ok(());
        }
        let roles = &self.user.ok_or(AuthError::UserNotFound)?.roles;
        if roles.contains(ROOT) || roles.contains(role) { Ok(()) } else { Err(AuthError::Denied) }
    }

    /// Requires the user `name`, or the role `root`.
    pub fn user(&self, name: &str) -> Result<(), AuthError> {
        if name == self.name { Ok(()) } else { self.admin() }
    }

    /// Requires read permission on a whole range.
    pub fn read(&self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        self.keys(key, range_end, |grants| &grants.read)
    }

    /// Requires write permission on a whole range, and read permission too if the response has `prev_kv`.
    pub fn write(&self, key: &[u8], range_end: &[u8], prev_kv: bool) -> Result<(), AuthError> {
        self.keys(key, range_end, |grants| &grants.write)?;
        let prev_kv = if planted!("prev_kv_needs_no_read") { false } else { prev_kv };
        if prev_kv { self.read(key, range_end) } else { Ok(()) }
    }

    /// Requires read permission on each of `keys`.
    pub fn read_all(&self, keys: &[Bytes]) -> Result<(), AuthError> {
        keys.iter().try_for_each(|key| self.read(key, &[]))
    }

    /// Requires write permission on each of `keys`.
    pub fn write_all(&self, keys: &[Bytes]) -> Result<(), AuthError> {
        keys.iter().try_for_each(|key| self.write(key, &[], false))
    }

    fn keys(
        &self,
        key: &[u8],
        range_end: &[u8],
        granted: fn(&Grants) -> &Intervals,
    ) -> Result<(), AuthError> {
        self.current_user()?;
        let is_allowed = |user: &User| {
            user.roles.contains(ROOT)
                || granted(&self.policy.grants(self.name, user)).cover(key, range_end)
        };
        if self.is_exempt() || self.user.is_some_and(is_allowed) {
            return Ok(());
        }
        Err(AuthError::Denied)
    }
}
