//! The users that always have every permission that their clients need, and the tokens that those clients share.
//!
//! Clients report a rejected token, and the access workload logs in again, as a sidecar would. Sharing keeps password
//! hashing out of most calls. Without that workload there is never a token.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use http::HeaderValue;
use mettle_api::authpb::Permission;
use mettle_api::etcdserverpb as pb;
use mettle_checker::history::Blob;
use mettle_platform::transport::never_sent;
use mettle_world::member::Member;
use tokio::sync::Notify;
use tonic::{Code, Status};

/// The administrator's name and role.
pub(crate) const ROOT: &str = "root";
/// The name and role of the user that may read and write all keys, and nothing else.
pub(crate) const APP: &str = "app";

/// Returns password version `number`. Every user begins with version 0.
pub(crate) fn password(number: u32) -> String {
    format!("password-{number}")
}

pub(crate) fn add_user(name: String, password: String) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest { name, password, ..Default::default() }
}

pub(crate) fn set_password(name: String, password: String) -> pb::AuthUserChangePasswordRequest {
    pb::AuthUserChangePasswordRequest { name, password, ..Default::default() }
}

/// `perm_type` is 0 for reading, 1 for writing and 2 for both.
pub(crate) fn permission(perm_type: i32, range: [impl Into<Blob>; 2]) -> Permission {
    let [key, range_end] = range.map(|it| it.into().to_vec().into());
    Permission { perm_type, key, range_end }
}

pub(crate) fn grant(role: String, permission: Permission) -> pb::AuthRoleGrantPermissionRequest {
    pb::AuthRoleGrantPermissionRequest { name: role, perm: Some(permission) }
}

pub(crate) fn revoke(
    role: String,
    range: [impl Into<Blob>; 2],
) -> pb::AuthRoleRevokePermissionRequest {
    let Permission { key, range_end, .. } = permission(0, range);
    pb::AuthRoleRevokePermissionRequest { role, key, range_end }
}

/// Returns whether an error asks its client to log in again.
pub(crate) fn is_stale_token(error: &str) -> bool {
    error.ends_with("invalid auth token") || error.ends_with("auth store is old")
}

/// Returns whether an error says that its client lacks an identity or a permission.
pub(crate) fn is_denial(error: &str) -> bool {
    ["permission denied", "user name is empty", "user name not found", "user ID or password"]
        .iter()
        .any(|it| error.ends_with(it))
}

#[derive(Debug, Default)]
pub(crate) struct Accounts {
    pub(crate) root: Account,
    pub(crate) app: Account,
    may_be_enabled: AtomicBool,
    changes: Mutex<PolicyChanges>,
}

/// Counts the calls that may change any user or role.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PolicyChanges {
    pub(crate) sent: u64,
    /// The calls that may still take effect.
    pub(crate) pending: u64,
    /// When the last call returned (ns).
    pub(crate) last_ns: u64,
}

impl PolicyChanges {
    pub(crate) fn begin(&mut self) {
        self.sent += 1;
        self.pending += 1;
    }

    pub(crate) fn end<T>(&mut self, now_ns: u64, result: &Result<T, Status>) {
        let refusals = [Code::InvalidArgument, Code::FailedPrecondition, Code::ResourceExhausted];
        let is_known =
            result.as_ref().err().is_none_or(|it| never_sent(it) || refusals.contains(&it.code()));
        self.pending -= u64::from(is_known);
        self.last_ns = now_ns;
    }
}

impl Accounts {
    pub(crate) fn changes(&self) -> MutexGuard<'_, PolicyChanges> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether a request to enable authentication has been sent.
    pub(crate) fn may_be_enabled(&self) -> bool {
        self.may_be_enabled.load(Ordering::Relaxed)
    }

    pub(crate) fn enabling(&self) {
        self.may_be_enabled.store(true, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Account {
    login: Mutex<Login>,
    pub(crate) wants_login: Notify,
}

#[derive(Debug, Default)]
pub(crate) struct Login {
    pub(crate) token: Option<HeaderValue>,
    pub(crate) is_stale: bool,
    /// The start of the last call for which each member verified the token (ns).
    pub(crate) used_ns: BTreeMap<Member, u64>,
    /// A member that rejected the token after verifying it, and the time between the two (ns).
    pub(crate) lost: Option<(Member, std::ops::Range<u64>)>,
}

impl Account {
    pub(crate) fn login(&self) -> MutexGuard<'_, Login> {
        self.login.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn renew(&self) {
        self.login().is_stale = true;
        self.wants_login.notify_one();
    }
}
