//! Lock-free series of a metric, by kind of request and by outcome.

use std::sync::OnceLock;

use crate::command::{AuthChange, Body};

/// A kind of request. The names of the variants are etcd's label values.
#[derive(Clone, Copy, Debug)]
pub enum Operation {
    Range,
    ReadonlyTxn,
    Put,
    DeleteRange,
    Txn,
    Compaction,
    LeaseGrant,
    LeaseRevoke,
    LeaseCheckpoint,
    Alarm,
    ClusterMemberAttrSet,
    Authenticate,
    AuthEnable,
    AuthDisable,
    AuthUserAdd,
    AuthUserDelete,
    AuthUserChangePassword,
    AuthUserGrantRole,
    AuthUserRevokeRole,
    AuthRoleAdd,
    AuthRoleDelete,
    AuthRoleGrantPermission,
    AuthRoleRevokePermission,
    /// A command for which etcd has no label. It must stay the last variant.
    Unknown,
}

impl Operation {
    pub fn of(body: &Body) -> Operation {
        match body {
            Body::Put(_) => Operation::Put,
            Body::DeleteRange(_) => Operation::DeleteRange,
            Body::Txn(_) => Operation::Txn,
            Body::Compact(_) => Operation::Compaction,
            Body::LeaseGrant(_) => Operation::LeaseGrant,
            Body::LeaseRevoke(_) | Body::LeaseExpire(_) => Operation::LeaseRevoke,
            Body::LeaseNote(_) => Operation::LeaseCheckpoint,
            Body::Alarm(_) | Body::Corruption(_) => Operation::Alarm,
            Body::Publish(_) | Body::NewHistory(..) => Operation::ClusterMemberAttrSet,
            Body::Login(_) => Operation::Authenticate,
            Body::Auth(AuthChange::Enable) => Operation::AuthEnable,
            Body::Auth(AuthChange::Disable) => Operation::AuthDisable,
            Body::Auth(AuthChange::AddUser { .. }) => Operation::AuthUserAdd,
            Body::Auth(AuthChange::DeleteUser { .. }) => Operation::AuthUserDelete,
            Body::Auth(AuthChange::ChangePassword { .. }) => Operation::AuthUserChangePassword,
            Body::Auth(AuthChange::GrantRole { .. }) => Operation::AuthUserGrantRole,
            Body::Auth(AuthChange::RevokeRole { .. }) => Operation::AuthUserRevokeRole,
            Body::Auth(AuthChange::AddRole { .. }) => Operation::AuthRoleAdd,
            Body::Auth(AuthChange::DeleteRole { .. }) => Operation::AuthRoleDelete,
            Body::Auth(AuthChange::GrantPermission { .. }) => Operation::AuthRoleGrantPermission,
            Body::Auth(AuthChange::RevokePermission { .. }) => Operation::AuthRoleRevokePermission,
            Body::Rejoin(_) | Body::Audit(_) | Body::Member(_) => Operation::Unknown,
        }
    }
}

/// One series for failures and one for successes.
#[derive(Default)]
pub struct ByOutcome<T>([T; 2]);

impl<T> ByOutcome<T> {
    pub fn get(&self, is_success: bool) -> &T {
        &self.0[usize::from(is_success)]
    }
}

/// The series of each operation that has occurred.
#[derive(Default)]
pub struct ByOperation<T>([OnceLock<Box<Series<T>>>; Operation::Unknown as usize + 1]);

type Series<T> = (Operation, ByOutcome<T>);

impl<T: Default> ByOperation<T> {
    pub(super) fn get(&self, operation: Operation, is_success: bool) -> &T {
        let series =
            self.0[operation as usize].get_or_init(|| Box::new((operation, ByOutcome::default())));
        series.1.get(is_success)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Series<T>> {
        self.0.iter().filter_map(OnceLock::get).map(Box::as_ref)
    }
}
