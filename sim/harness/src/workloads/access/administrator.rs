//! The auth workload's administrator: creates users and roles, changes them, and disables authentication at the end.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use mettle_api::authpb::Permission;
use mettle_api::authpb::permission::Type;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_checker::access::{Change, READ, Setting, WRITE};
use mettle_platform::transport::never_sent;
use tonic::{Code, Status};

use super::actor::{Actor, ROOT, call, password};
use super::contenders::{LOCK_KEYS, LOCKER};
use super::{Passwords, SLOTS, USERS, key, slot_end};
use crate::host::ClientNumber;
use crate::run_context::RunContext;
use crate::system::ACCESS_HOSTS;

pub(super) fn user_name(user: u8) -> String {
    format!("u{user}")
}

fn role_name(role: u8) -> String {
    format!("r{role}")
}

/// The value of [`Setting::Password`] while its user does not exist.
const NO_PASSWORD: u32 = u32::MAX;

/// A change of the policy. Each is safe to retry.
enum Step {
    AddUser(String),
    AddRole(String),
    DeleteUser(u8),
    DeleteRole(u8),
    /// Adds a deleted user again, with this password.
    AddUserAgain(u8, u32),
    /// Grants a user the role of the same name.
    GrantOwnRole(&'static str),
    GrantLockKeys,
    Set(Setting, u32),
}

impl Step {
    /// Returns the settings that the step changes, with their new values.
    fn changes(&self) -> Vec<(Setting, u32)> {
        match *self {
            Step::Set(setting, value) => vec![(setting, value)],
            Step::AddUserAgain(user, password) => vec![(Setting::Password { user }, password)],
            Step::DeleteUser(user) => {
                let roles = (0..=USERS).map(|role| (Setting::Role { user, role }, 0));
                roles.chain([(Setting::Password { user }, NO_PASSWORD)]).collect()
            }
            Step::DeleteRole(role) => {
                let holders = (0..USERS).map(|user| (Setting::Role { user, role }, 0));
                let slots = (0..SLOTS).map(|slot| (Setting::Permission { role, slot }, 0));
                holders.chain(slots).collect()
            }
            Step::AddUser(_) | Step::AddRole(_) | Step::GrantOwnRole(_) | Step::GrantLockKeys => {
                Vec::new()
            }
        }
    }

    /// Returns whether the step succeeded, or failed only because the requested state already held.
    fn has_taken_effect(&self, result: &Result<(), Status>) -> bool {
        let deletes = matches!(self, Step::DeleteUser(_) | Step::DeleteRole(_));
        let is_done = |text: &str| {
            text.ends_with("already exists")
                || text.contains("is not granted")
                || deletes && text.ends_with("not found")
        };
        result.as_ref().err().is_none_or(|status| is_done(status.message()))
    }
}

/// Creates the users and roles, and enables authentication. Returns `false` if the workload ended first.
pub(super) async fn set_up(root: &mut Actor) -> bool {
    let users = (0..USERS).map(user_name).chain([ROOT, LOCKER].map(str::to_owned));
    let roles = (0..=USERS).map(role_name).chain([LOCKER.to_owned()]);
    let mut steps: Vec<_> = users.map(Step::AddUser).chain(roles.map(Step::AddRole)).collect();
    steps.extend([Step::GrantOwnRole(ROOT), Step::GrantOwnRole(LOCKER), Step::GrantLockKeys]);
    for user in 0..USERS {
        steps.push(Step::Set(Setting::Role { user, role: user }, 1));
        for slot in 0..SLOTS {
            steps.push(Step::Set(Setting::Permission { role: user, slot }, root.below(4).into()));
        }
    }
    steps.push(Step::Set(Setting::Enabled, 1));
    for step in steps {
        while !perform(root, &step).await {
            // The member may have applied `Enabled` although the call failed.
            let _ = root.ensure_token().await;
            if !root.next_turn(200).await {
                return false;
            }
        }
    }
    true
}

/// Sends a step, and records its changes unless it certainly had no effect. Returns whether it has taken effect.
async fn perform(root: &mut Actor, step: &Step) -> bool {
    let (call_ns, changes) = (root.now_ns(), step.changes());
    for (setting, value) in &changes {
        root.client.list(root.member, format_args!("root sets {setting:?} to {value}"));
    }
    let result = send(root, step).await;
    let has_failed = |status: &Status| {
        never_sent(status)
            || status.code() == Code::Unauthenticated
            || status.message().ends_with("auth store is old")
    };
    let return_ns = step.has_taken_effect(&result).then(|| root.now_ns());
    if !result.as_ref().is_err_and(has_failed) {
        let changes = changes.into_iter().map(|(setting, value)| Change {
            setting,
            value,
            call_ns,
            return_ns,
        });
        root.run.recorder.access(|it| it.changes.extend(changes));
    }
    return_ns.is_some()
}

async fn send(root: &mut Actor, step: &Step) -> Result<(), Status> {
    match step {
        Step::AddUser(name) => add_user(root, name.clone(), password(0)).await,
        Step::AddUserAgain(user, number) => {
            add_user(root, user_name(*user), password(*number)).await
        }
        Step::DeleteUser(user) => {
            let request = pb::AuthUserDeleteRequest { name: user_name(*user) };
            call!(root, AuthClient.user_delete, request).map(drop)
        }
        Step::DeleteRole(role) => {
            let request = pb::AuthRoleDeleteRequest { role: role_name(*role) };
            call!(root, AuthClient.role_delete, request).map(drop)
        }
        Step::AddRole(name) => {
            call!(root, AuthClient.role_add, pb::AuthRoleAddRequest { name: name.clone() })
                .map(drop)
        }
        Step::GrantOwnRole(name) => grant_role(root, (*name).to_owned(), (*name).to_owned()).await,
        Step::GrantLockKeys => {
            let [key, range_end] = LOCK_KEYS.map(Into::into);
            let permission = Permission { perm_type: Type::Readwrite.into(), key, range_end };
            grant_permission(root, LOCKER.to_owned(), permission).await
        }
        Step::Set(setting, value) => set(root, *setting, *value).await,
    }
}

async fn add_user(root: &mut Actor, name: String, password: String) -> Result<(), Status> {
    let request = pb::AuthUserAddRequest { name, password, ..Default::default() };
    call!(root, AuthClient.user_add, request).map(drop)
}

async fn grant_role(root: &mut Actor, user: String, role: String) -> Result<(), Status> {
    call!(root, AuthClient.user_grant_role, pb::AuthUserGrantRoleRequest { user, role }).map(drop)
}

async fn grant_permission(root: &mut Actor, name: String, perm: Permission) -> Result<(), Status> {
    let request = pb::AuthRoleGrantPermissionRequest { name, perm: Some(perm) };
    call!(root, AuthClient.role_grant_permission, request).map(drop)
}

async fn set(root: &mut Actor, setting: Setting, value: u32) -> Result<(), Status> {
    match (setting, value) {
        (Setting::Enabled, _) => {
            call!(root, AuthClient.auth_enable, pb::AuthEnableRequest {}).map(drop)
        }
        (Setting::Permission { role, slot }, 0) => {
            let (role, key, range_end) = (role_name(role), key(slot, ""), slot_end(slot));
            let request = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
            call!(root, AuthClient.role_revoke_permission, request).map(drop)
        }
        (Setting::Permission { role, slot }, bits) => {
            let kind = match bits {
                READ => Type::Read,
                WRITE => Type::Write,
                _ => Type::Readwrite,
            };
            let perm = Permission {
                perm_type: kind.into(),
                key: key(slot, ""),
                range_end: slot_end(slot),
            };
            grant_permission(root, role_name(role), perm).await
        }
        (Setting::Role { user, role }, 0) => {
            let request =
                pb::AuthUserRevokeRoleRequest { name: user_name(user), role: role_name(role) };
            call!(root, AuthClient.user_revoke_role, request).map(drop)
        }
        (Setting::Role { user, role }, _) => {
            grant_role(root, user_name(user), role_name(role)).await
        }
        (Setting::Password { user }, number) => {
            let (name, password) = (user_name(user), password(number));
            let request =
                pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
            call!(root, AuthClient.user_change_password, request).map(drop)
        }
    }
}

/// Changes permissions, roles and passwords until the workload ends.
pub(super) async fn change_policy(mut root: Actor, passwords: Passwords) {
    let mut steps = VecDeque::new();
    while root.next_turn(if steps.is_empty() { 500 } else { 150 }).await {
        // After a timeout the setting's value is unknown, so send changes only to a member that has just responded.
        if root.catch_up().await.is_none() {
            continue;
        }
        if steps.is_empty() {
            steps.extend(draw(&mut root, &passwords));
        }
        if perform(&mut root, &steps[0]).await
            && let Some(
                Step::Set(Setting::Password { user }, number) | Step::AddUserAgain(user, number),
            ) = steps.pop_front()
        {
            passwords[usize::from(user)].store(number, Ordering::Relaxed);
        }
    }
}

/// Draws a change. A deleted user or role is added again, and must have lost all that it had.
fn draw(root: &mut Actor, passwords: &Passwords) -> Vec<Step> {
    let (user, role, slot) = (root.below(USERS), root.below(USERS + 1), root.below(SLOTS));
    let password = passwords[usize::from(user)].load(Ordering::Relaxed) + 1;
    let grant = |user, role| Step::Set(Setting::Role { user, role }, 1);
    let permit = Step::Set(Setting::Permission { role, slot }, root.below(4).into());
    match root.below(12) {
        0 => vec![Step::Set(Setting::Password { user }, password)],
        1 | 2 => vec![Step::Set(Setting::Role { user, role: USERS }, root.below(2).into())],
        3 => vec![Step::DeleteUser(user), Step::AddUserAgain(user, password), grant(user, user)],
        4 => {
            let holder = if role == USERS { user } else { role };
            vec![
                Step::DeleteRole(role),
                Step::AddRole(role_name(role)),
                permit,
                grant(holder, role),
            ]
        }
        _ => vec![permit],
    }
}

/// Disables authentication and revokes all leases, so that the converge phase finds an ordinary, idle cluster.
pub(crate) async fn finish(run: &RunContext, deadline_ns: u64) -> Result<(), String> {
    let mut root = Actor::root(run, ClientNumber::traffic(ACCESS_HOSTS.start));
    loop {
        root.next_turn(200).await;
        match disable(&mut root).await {
            Err(status) if root.now_ns() >= deadline_ns => {
                return Err(format!("root could not disable authentication: {}", status.message()));
            }
            Err(_) => {}
            Ok(()) => return Ok(()),
        }
    }
}

async fn disable(root: &mut Actor) -> Result<(), Status> {
    root.ensure_token().await?;
    call!(root, AuthClient.auth_disable, pb::AuthDisableRequest {})?;
    for lease in
        call!(root, LeaseClient.lease_leases, pb::LeaseLeasesRequest {})?.into_inner().leases
    {
        call!(root, LeaseClient.lease_revoke, pb::LeaseRevokeRequest { id: lease.id })?;
    }
    Ok(())
}
