//! The commands that change users, roles and tokens, and the errors of authentication and authorization.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::KeyRange;

/// A change to the users, the roles, or whether authentication is enabled.
///
/// Add variants only at the end: existing logs store the variant index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are named as in etcd's Auth service")]
pub enum AuthChange {
    /// Enables authentication.
    Enable,
    /// Disables authentication, and revokes all simple tokens.
    Disable,
    /// Adds a user. A user without a password can authenticate only by certificate.
    AddUser { user: String, password: Option<PasswordHash> },
    /// Deletes a user, and revokes its simple tokens.
    DeleteUser { user: String },
    /// Replaces a user's password, and revokes its simple tokens.
    ChangePassword { user: String, password: PasswordHash },
    /// Grants a role to a user.
    GrantRole { user: String, role: String },
    /// Revokes a role from a user.
    RevokeRole { user: String, role: String },
    /// Adds a role without permissions.
    AddRole { role: String },
    /// Deletes a role, and revokes it from all users.
    DeleteRole { role: String },
    /// Grants a permission to a role. It replaces a permission for the same range.
    GrantPermission { role: String, permission: Permission },
    /// Revokes a role's permission for exactly this range.
    RevokePermission { role: String, range: KeyRange },
}

/// A bcrypt hash in its text form. `Debug` does not print it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordHash(pub Bytes);

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// A role's access to a range of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    /// etcd's `permType`. As in etcd, an unknown value is stored and allows nothing.
    pub kind: i32,
    /// The keys.
    pub range: KeyRange,
}

impl Permission {
    /// The `kind` that allows reads.
    pub const READ: i32 = 0;
    /// The `kind` that allows writes, but no reads.
    pub const WRITE: i32 = 1;
    /// The `kind` that allows both.
    pub const READ_WRITE: i32 = 2;
}

/// Registers a simple token, after the proposer has verified the password at the header's auth revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    /// The authenticated user.
    pub user: String,
    /// The SHA-256 of the token's random part. The token itself is never stored.
    pub token_hash: [u8; 32],
    /// The proposer's wall clock, in milliseconds since the Unix epoch.
    pub issued_ms: u64,
}

/// A failure of authentication, authorization or an [`AuthChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.text())]
pub enum AuthError {
    /// The request has no credentials, or names no user.
    UserEmpty,
    /// The request names no role.
    RoleEmpty,
    /// The user is unknown, or the password is wrong.
    AuthFailed,
    /// A grant has no permission.
    PermissionNotGiven,
    /// The change would remove the root user's access, or its range is empty.
    InvalidManagement,
    /// The credentials predate the last change of users or roles.
    OldRevision,
    /// Authentication cannot be enabled without the user `root`.
    NoRootUser,
    /// Authentication cannot be enabled unless the user `root` has the role `root`.
    NoRootRole,
    /// The user already exists.
    UserExists,
    /// The user does not exist.
    UserNotFound,
    /// The role already exists.
    RoleExists,
    /// The role does not exist.
    RoleNotFound,
    /// The user does not have the role.
    RoleNotGranted,
    /// The role has no permission for the range.
    PermissionNotGranted,
    /// Authentication is disabled.
    NotEnabled,
    /// The user lacks a permission.
    Denied,
    /// The token is malformed, expired or revoked.
    InvalidToken,
    /// The user was added without a password.
    NoPassword,
    /// The password is longer than bcrypt accepts.
    LongPassword,
    /// A member runs a release that cannot apply auth commands.
    NotCapable,
    /// This member has no private key for signing tokens.
    CannotSign,
}

impl AuthError {
    /// Returns etcd's text. Clients match on it.
    ///
    /// # Source
    /// etcd `rpctypes/error.go` and `auth/store.go`.
    pub const fn text(self) -> &'static str {
        match self {
            AuthError::UserEmpty => "etcdserver: user name is empty",
            AuthError::RoleEmpty => "etcdserver: role name is empty",
            AuthError::AuthFailed => {
                "etcdserver: authentication failed, invalid user ID or password"
            }
            AuthError::PermissionNotGiven => "etcdserver: permission not given",
            AuthError::InvalidManagement => "etcdserver: invalid auth management",
            AuthError::OldRevision => "etcdserver: revision of auth store is old",
            AuthError::NoRootUser => "etcdserver: root user does not exist",
            AuthError::NoRootRole => "etcdserver: root user does not have root role",
            AuthError::UserExists => "etcdserver: user name already exists",
            AuthError::UserNotFound => "etcdserver: user name not found",
            AuthError::RoleExists => "etcdserver: role name already exists",
            AuthError::RoleNotFound => "etcdserver: role name not found",
            AuthError::RoleNotGranted => "etcdserver: role is not granted to the user",
            AuthError::PermissionNotGranted => "etcdserver: permission is not granted to the role",
            AuthError::NotEnabled => "etcdserver: authentication is not enabled",
            AuthError::Denied => "etcdserver: permission denied",
            AuthError::InvalidToken => "etcdserver: invalid auth token",
            AuthError::NoPassword => {
                "auth: authentication failed, password was given for no password user"
            }
            AuthError::LongPassword => "bcrypt: password length exceeds 72 bytes",
            AuthError::NotCapable => "etcdserver: not capable",
            AuthError::CannotSign => "auth: token signing attempted with verify-only key",
        }
    }
}
