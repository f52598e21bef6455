//! Users and roles, and the rules for changing them.
//!
//! # Source
//! etcd `server/auth/store.go`, for the order of the checks and for which changes advance the revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, RwLock};

use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize};

use super::cached::Cached;
use super::intervals::{Intervals, UNBOUNDED};
use crate::command::{AuthChange, AuthError, KeyRange, PasswordHash, Permission, Rejected};
use crate::limits::POLICY_BYTES_MAX;

/// The name of the administrator, and of the role that allows everything.
pub const ROOT: &str = "root";

/// The most that a change adds to the encoded revision and lengths of a policy, in bytes.
const LENGTHS_BYTES: usize = 16;

/// The users and roles of a cluster. A clone shares them, so a change costs only what it touches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// Whether requests need credentials.
    pub is_enabled: bool,
    /// The auth revision: 1 plus the number of changes, not counting `Enable`.
    pub revision: u64,
    /// The users by name.
    pub users: RedBlackTreeMapSync<String, User>,
    /// Each role's permissions, sorted by key.
    pub roles: RedBlackTreeMapSync<String, Vec<Permission>>,
    #[serde(skip)]
    digest: Cached<u32>,
    /// The permissions of the users that have needed them.
    #[serde(skip)]
    grants: Cached<RwLock<BTreeMap<String, Arc<Grants>>>>,
    /// At least the size of the encoding, if a change has made this policy.
    #[serde(skip)]
    bytes_max: Cached<usize>,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// `None` if the user can authenticate only by certificate. An empty hash matches no password.
    pub password: Option<PasswordHash>,
    /// The names of the user's roles.
    pub roles: BTreeSet<String>,
    #[serde(skip)]
    fingerprint: Cached<Option<String>>,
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
        let (fingerprint, account, tokens) = Default::default();
        User { password, roles, fingerprint, account, tokens }
    }

    /// Returns the password's [fingerprint](PasswordHash::fingerprint).
    pub(super) fn fingerprint(&self) -> Option<&str> {
        self.fingerprint.get(|| self.password.as_ref().map(PasswordHash::fingerprint)).as_deref()
    }

    /// Returns whether this user and the one with its name in an `earlier` policy are known to be the same. After a
    /// snapshot, only the salted password hash can show that.
    pub(super) fn is_same(&self, earlier: &User) -> bool {
        self.account.is(&earlier.account) || self.password == earlier.password
    }
}

impl Default for Policy {
    fn default() -> Policy {
        let (users, roles, digest, grants, bytes_max) = Default::default();
        Policy { is_enabled: false, revision: 1, users, roles, digest, grants, bytes_max }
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

    /// Returns the permissions of `user`, who has this `name` in the policy.
    pub(super) fn grants(&self, name: &str, user: &User) -> Arc<Grants> {
        let known = self.grants.get(RwLock::default);
        if let Some(grants) = known.read().expect("lock poisoned").get(name) {
            return Arc::clone(grants);
        }
        let ranges = |kind| {
            let all = user.roles.iter().filter_map(|role| self.roles.get(role)).flatten();
            let allowed = all.filter(|it| it.kind == kind || it.kind == Permission::READ_WRITE);
            allowed.map(|permission| &permission.range).collect()
        };
        let grants =
            Arc::new(Grants { read: ranges(Permission::READ), write: ranges(Permission::WRITE) });
        known.write().expect("lock poisoned").insert(name.to_owned(), Arc::clone(&grants));
        grants
    }

    /// Returns the policy after `change`. Fails with `NoSpace` if it would grow beyond [`POLICY_BYTES_MAX`].
    pub(super) fn changed(&self, change: &AuthChange) -> Result<Policy, Rejected> {
        let mut next = self.clone();
        let advances = next.apply(change).map_err(Rejected::Auth)?;
        next.revision = next.revision.saturating_add(u64::from(advances));
        // A change adds no more than its own encoding, and a few lengths. Encode the policy only near its limit.
        let bytes = |policy| crate::encoding::behind(0, policy).len();
        let added = crate::encoding::behind(0, change).len() + LENGTHS_BYTES;
        let mut next_bytes = self.bytes_max.get(|| bytes(self)) + added;
        if next_bytes > POLICY_BYTES_MAX {
            next_bytes = bytes(&next);
            if next_bytes > POLICY_BYTES_MAX && next_bytes > bytes(self) {
                return Err(Rejected::NoSpace);
            }
        }
        next.bytes_max.get(|| next_bytes);
        Ok(next)
    }

    /// Applies `change` in place. Returns whether it advances the revision.
    fn apply(&mut self, change: &AuthChange) -> Result<bool, AuthError> {
        match change {
            AuthChange::Enable => return self.enable().map(|()| false),
            AuthChange::Disable => {
                self.change_users(|_| true, |user| user.tokens = Generation::default());
                return Ok(std::mem::take(&mut self.is_enabled));
            }
            AuthChange::AddUser { user, password } => {
                require(!user.is_empty(), AuthError::UserEmpty)?;
                require(!self.users.contains_key(user), AuthError::UserExists)?;
                self.users.insert_mut(user.clone(), User::new(password.clone(), BTreeSet::new()));
            }
            AuthChange::DeleteUser { user } => {
                self.keep_root(user == ROOT)?;
                require(self.users.remove_mut(user), AuthError::UserNotFound)?;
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
                self.roles.insert_mut(role.clone(), Vec::new());
            }
            AuthChange::DeleteRole { role } => {
                self.keep_root(role == ROOT)?;
                require(self.roles.remove_mut(role), AuthError::RoleNotFound)?;
                self.change_users(
                    |it| it.roles.contains(role),
                    |it| it.roles.retain(|it| it != role),
                );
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

    fn change_users(&mut self, is_affected: impl Fn(&User) -> bool, change: impl Fn(&mut User)) {
        for (name, _) in self.users.clone().iter().filter(|(_, user)| is_affected(user)) {
            change(self.users.get_mut(name).expect("the user is in the map"));
        }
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
