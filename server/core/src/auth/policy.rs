//! Users and roles, and the rules for changing them.
//!
//! # Source
//! etcd `server/auth/store.go`, for the order of the checks and for which changes advance the revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::cached::Cached;
use super::intervals::{Intervals, UNBOUNDED};
use crate::command::{AuthChange, AuthError, KeyRange, PasswordHash, Permission, Rejected};
use crate::limits::POLICY_BYTES_MAX;

/// The name of the administrator, and of the role that allows everything.
pub const ROOT: &str = "root";

/// The users and roles of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// Whether requests need credentials.
    pub is_enabled: bool,
    /// The auth revision: 1 plus the number of changes, not counting `Enable`.
    pub revision: u64,
    /// The users by name.
    pub users: BTreeMap<String, User>,
    /// Each role's permissions, sorted by key.
    pub roles: BTreeMap<String, Vec<Permission>>,
    #[serde(skip)]
    digest: Cached<u32>,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// `None` if the user can authenticate only by certificate. An empty hash matches no password.
    pub password: Option<PasswordHash>,
    /// The names of the user's roles.
    pub roles: BTreeSet<String>,
    #[serde(skip)]
    grants: Cached<Grants>,
    /// Distinguishes this user from a deleted one with the same name.
    #[serde(skip)]
    account: Generation,
    /// Replaced whenever the user's simple tokens are revoked.
    #[serde(skip)]
    pub(super) tokens: Generation,
}

/// An identity that only clones share. It is local to a process: `==` ignores it, and a decoded policy has new ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Generation(Arc<()>);

impl Generation {
    pub(super) fn is(&self, other: &Generation) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// The keys that a user may read and write through all its roles.
#[derive(Debug)]
pub(super) struct Grants {
    pub(super) read: Intervals,
    pub(super) write: Intervals,
}

impl User {
    /// Creates a user.
    pub fn new(password: Option<PasswordHash>, roles: BTreeSet<String>) -> User {
        let (grants, account, tokens) = Default::default();
        User { password, roles, grants, account, tokens }
    }

    /// Returns whether this user and the one with its name in an `earlier` policy are known to be the same. After a
    /// snapshot, only the salted password hash can show that.
    pub(super) fn is_same(&self, earlier: &User) -> bool {
        self.account.is(&earlier.account) || self.password == earlier.password
    }

    /// Returns the user's permissions under `policy`, which must be the policy that contains the user.
    pub(super) fn grants(&self, policy: &Policy) -> &Grants {
        self.grants.get(|| {
            let ranges = |kind| {
                let all = self.roles.iter().filter_map(|role| policy.roles.get(role)).flatten();
                let allowed = all.filter(|it| it.kind == kind || it.kind == Permission::READ_WRITE);
                allowed.map(|permission| &permission.range).collect()
            };
            Grants { read: ranges(Permission::READ), write: ranges(Permission::WRITE) }
        })
    }
}

impl Default for Policy {
    fn default() -> Policy {
        let (users, roles) = (BTreeMap::new(), BTreeMap::new());
        Policy { is_enabled: false, revision: 1, users, roles, digest: Cached::default() }
    }
}

/// Returns `error` unless `holds`.
fn require(holds: bool, error: AuthError) -> Result<(), AuthError> {
    if holds { Ok(()) } else { Err(error) }
}

impl Policy {
    pub(super) fn digest(&self) -> u32 {
        self.digest.checksum(self)
    }

    /// Returns the policy after `change`. Fails with `NoSpace` if it would grow beyond [`POLICY_BYTES_MAX`].
    pub(super) fn changed(&self, change: &AuthChange) -> Result<Policy, Rejected> {
        let mut next = self.clone();
        let advances = next.apply(change).map_err(Rejected::Auth)?;
        next.revision = next.revision.saturating_add(u64::from(advances));
        let bytes = |policy| crate::encoding::behind(0, policy).len();
        let next_bytes = bytes(&next);
        if next_bytes > POLICY_BYTES_MAX && next_bytes > bytes(self) {
            return Err(Rejected::NoSpace);
        }
        Ok(next)
    }

    /// Applies `change` in place. Returns whether it advances the revision.
    fn apply(&mut self, change: &AuthChange) -> Result<bool, AuthError> {
        match change {
            AuthChange::Enable => return self.enable().map(|()| false),
            AuthChange::Disable => {
                self.users.values_mut().for_each(|user| user.tokens = Generation::default());
                return Ok(std::mem::take(&mut self.is_enabled));
            }
            AuthChange::AddUser { user, password } => {
                require(!user.is_empty(), AuthError::UserEmpty)?;
                require(!self.users.contains_key(user), AuthError::UserExists)?;
                self.users.insert(user.clone(), User::new(password.clone(), BTreeSet::new()));
            }
            AuthChange::DeleteUser { user } => {
                self.keep_root(user == ROOT)?;
                self.users.remove(user).ok_or(AuthError::UserNotFound)?;
            }
            AuthChange::ChangePassword { user, password } => {
                let user = self.user(user)?;
                user.tokens = Generation::default();
                if let Some(stored) = &mut user.password {
                    stored.clone_from(password);
                }
            }
            AuthChange::GrantRole { user, role } => {
                let exists = role == ROOT || self.roles.contains_key(role);
                let user = self.user(user)?;
                require(exists, AuthError::RoleNotFound)?;
                return Ok(user.roles.insert(role.clone()));
            }
            AuthChange::RevokeRole { user, role } => {
                self.keep_root(user == ROOT && role == ROOT)?;
                require(self.user(user)?.roles.remove(role), AuthError::RoleNotGranted)?;
            }
            AuthChange::AddRole { role } => {
                require(!role.is_empty(), AuthError::RoleEmpty)?;
                require(!self.roles.contains_key(role), AuthError::RoleExists)?;
                self.roles.insert(role.clone(), Vec::new());
            }
            AuthChange::DeleteRole { role } => {
                self.keep_root(role == ROOT)?;
                self.roles.remove(role).ok_or(AuthError::RoleNotFound)?;
                for user in self.users.values_mut() {
                    user.roles.remove(role);
                }
            }
            AuthChange::GrantPermission { role, permission } => self.grant(role, permission)?,
            AuthChange::RevokePermission { role, range } => {
                let permissions = self.roles.get_mut(role).ok_or(AuthError::RoleNotFound)?;
                let before = permissions.len();
                permissions.retain(|permission| permission.range != *range);
                require(permissions.len() < before, AuthError::PermissionNotGranted)?;
            }
        }
        Ok(true)
    }

    fn enable(&mut self) -> Result<(), AuthError> {
        let root = self.users.get(ROOT).ok_or(AuthError::NoRootUser)?;
        require(root.roles.contains(ROOT), AuthError::NoRootRole)?;
        self.is_enabled = true;
        Ok(())
    }

    /// Rejects a change that `removes_root` while authentication is enabled, since nothing could undo it.
    fn keep_root(&self, removes_root: bool) -> Result<(), AuthError> {
        require(!(self.is_enabled && removes_root), AuthError::InvalidManagement)
    }

    fn user(&mut self, name: &str) -> Result<&mut User, AuthError> {
        self.users.get_mut(name).ok_or(AuthError::UserNotFound)
    }

    fn grant(&mut self, role: &str, permission: &Permission) -> Result<(), AuthError> {
        let KeyRange { key, range_end } = &permission.range;
        let has_keys = range_end.is_empty() || range_end == UNBOUNDED || key < range_end;
        require(!key.is_empty() && has_keys, AuthError::InvalidManagement)?;
        let permissions = self.roles.get_mut(role).ok_or(AuthError::RoleNotFound)?;
        // Replace any permission for this range. etcd checks only the first one with this key, and so may miss it.
        permissions.retain(|other| other.range != permission.range);
        let at = permissions.partition_point(|other| other.range.key <= *key);
        permissions.insert(at, permission.clone());
        Ok(())
    }
}
