//! Root changes the tenant's users and roles, and reads them back at another member.

use std::fmt::Debug;

use futures_util::future::join_all;
use mettle_api::authpb::{Permission, UserAddOptions};
use mettle_api::etcdserverpb::{self as pb, auth_client::AuthClient};
use mettle_checker::model::Span;
use mettle_scenarios::checks;
use tonic::{Code, Status};

use super::Tenant;
use super::policy::{NO_ROLE, NO_USER, span};
use crate::client::accounts::password;
use crate::generator::access::tenant::{Edit, Mode, ROOT_ROLE, grant};
use crate::workload::access::actor::{Actor, call};

/// A bcrypt hash of password 0, in base64.
const HASH: &str =
    "JDJhJDA0JGFiY2RlZmdoaWprbG1ub3BxcnN0dXV6M0FONDRDMFM0RUo1LzN1V09TVmF3SWhRNC5KSkVP";

fn permission(range: &Span, mode: Mode) -> Permission {
    let (key, range_end) = (range.key.to_vec().into(), range.range_end.to_vec().into());
    Permission { perm_type: mode as i32, key, range_end }
}

/// Compares a response of the Auth service with the model's. Returns an error that only a fault explains.
pub(super) fn compare<T: Debug + PartialEq>(
    root: &Actor,
    what: &str,
    expected: &Result<T, &str>,
    result: Result<T, Status>,
) -> Result<(), Status> {
    let message = result.as_ref().err().map(|it| it.message().to_owned()).unwrap_or_default();
    let is_refusal = |code| {
        matches!(code, Code::InvalidArgument | Code::FailedPrecondition)
            && !message.ends_with("is old")
            || message.contains("password")
    };
    let actual = match result {
        Err(status) if !is_refusal(status.code()) => return Err(status),
        result => result.map_err(|_| &*message),
    };
    let what = root.describe(what);
    let reason = format!("{what} returned {actual:?}; expected {expected:?}");
    root.run.verify(checks::AUTH_RESPONSE, actual == *expected, reason);
    Ok(())
}

impl Tenant {
    /// Creates two users, of whom one has both roles, and a few random permissions.
    pub(super) async fn set_up(&mut self) -> Result<(), Status> {
        self.catch_up().await?;
        let streams = self.actor.run.environment.streams;
        let mut stream = streams.open(
            "tenant",
            self.actor.next_tenant(),
            mettle_observe::salt::of(&self.actor.run.plan),
        );
        let added = (0..2).flat_map(|it| [(Edit::AddUser, it, 0), (Edit::AddRole, 0, it)]);
        let held = [(0, 0), (0, 1), (1, 1)].map(|(user, role)| (Edit::GrantRole, user, role));
        // The changes of a batch are concurrent, so no two may concern the same permission.
        let mut batches = vec![added.collect::<Vec<_>>()];
        batches.extend(
            held.map(|it| vec![it, (grant(&mut stream), 0, 0), (grant(&mut stream), 0, 1)]),
        );
        for batch in batches {
            let expected: Vec<_> =
                batch.iter().map(|it| self.policy.apply(it.0, it.1, it.2)).collect();
            let calls = batch
                .iter()
                .zip(expected)
                .map(|(it, expected)| self.send(it.0, it.1, it.2, expected));
            join_all(calls).await.into_iter().collect::<Result<(), _>>()?;
            // A write fails after eight changes in a row.
            self.actor.run.sleep_until(self.actor.after(50)).await;
        }
        Ok(())
    }

    /// Makes a change while the user has streams open, and checks everything that it affects.
    pub(super) async fn edit(
        &mut self,
        mut edit: Edit,
        role: u8,
        then: Option<Edit>,
        reuses_range: bool,
    ) -> Result<(), Status> {
        let user = *self.actor.user.get_or_insert(0);
        if let Edit::Grant(keys, _) | Edit::Revoke(keys) = &mut edit
            && let Some(granted) = self.policy.roles.get(&role).filter(|_| reuses_range)
            && let Some((known, _)) = granted.values().cycle().nth(keys.0.into())
        {
            *keys = *known;
        }
        let streams = self.open_streams().await;
        self.actor.move_on();
        self.actor.avoid_faults();
        self.change(edit, user, role).await?;
        if let Some(then) = then {
            self.change(then, user, role).await?;
            self.change(Edit::GrantRole, user, role).await?;
        }
        if let Ok(streams) = streams {
            self.close_streams(streams, edit).await.ok();
        }
        self.actor.move_on();
        self.actor.avoid_faults();
        self.read_back(edit, user, role).await?;
        self.use_all_permissions().await
    }

    /// Makes one change, and checks the auth revision.
    async fn change(&mut self, edit: Edit, user: u8, role: u8) -> Result<(), Status> {
        let root = self.actor.root();
        let accounts = root.run.recorder.accounts();
        let earlier = *accounts.changes();
        let before = call!(root, AuthClient.auth_status, pb::AuthStatusRequest {})?.into_inner();
        let expected = self.policy.apply(edit, user, role);
        self.send(edit, user, role, expected).await.inspect_err(|_| self.is_lost = true)?;
        if expected == Ok(true) {
            self.revoke_tokens(edit, user);
        }
        let after = call!(root, AuthClient.auth_status, pb::AuthStatusRequest {})?.into_inner();
        let is_alone = earlier.pending == 0 && accounts.changes().sent == earlier.sent + 1;
        let (least, actual) =
            (before.auth_revision + u64::from(expected == Ok(true)), after.auth_revision);
        let reason = format!(
            "AuthStatus is wrong after {}: it has revision {actual} and enabled = {}; expected {least} and true",
            root.describe(&format!("{edit:?}")),
            after.enabled
        );
        let is_right = actual == least || actual > least && !is_alone;
        self.verify(checks::AUTH_RESPONSE, is_right && after.enabled, reason);
        Ok(())
    }

    async fn send(
        &self,
        edit: Edit,
        user: u8,
        role: u8,
        expected: Result<bool, &str>,
    ) -> Result<(), Status> {
        let (root, name, role) = (self.actor.root(), self.user_name(user), self.role_name(role));
        let what = format!("{edit:?} (user {name}, role {role})");
        macro_rules! send {
            ($method:ident, $request:expr) => {
                call!(root, AuthClient.$method, $request).map(drop)
            };
        }
        let set = |name, password, hash: &str| pb::AuthUserChangePasswordRequest {
            name,
            password,
            hashed_password: hash.into(),
        };
        root.run.recorder.accounts().changes().begin();
        let result = match edit {
            Edit::AddUser | Edit::AddUserWithoutPassword => {
                let options = Some(UserAddOptions { no_password: edit != Edit::AddUser });
                let (password, hashed_password) = (password(0), "ignored".into());
                send!(user_add, pb::AuthUserAddRequest { name, password, options, hashed_password })
            }
            Edit::DeleteUser => send!(user_delete, pb::AuthUserDeleteRequest { name }),
            Edit::SetPassword(it) => {
                send!(user_change_password, set(name, password(it.into()), HASH))
            }
            Edit::SetHash => send!(user_change_password, set(name, String::new(), HASH)),
            Edit::ClearPassword => send!(user_change_password, set(name, String::new(), "")),
            Edit::GrantRole => {
                send!(user_grant_role, pb::AuthUserGrantRoleRequest { user: name, role })
            }
            Edit::RevokeRole => {
                send!(user_revoke_role, pb::AuthUserRevokeRoleRequest { name, role })
            }
            Edit::AddRole => send!(role_add, pb::AuthRoleAddRequest { name: role }),
            Edit::DeleteRole => send!(role_delete, pb::AuthRoleDeleteRequest { role }),
            Edit::Grant(keys, mode) => {
                let perm = Some(permission(&span(&self.policy.prefix, keys), mode));
                send!(
                    role_grant_permission,
                    pb::AuthRoleGrantPermissionRequest { name: role, perm }
                )
            }
            Edit::Revoke(keys) => {
                let Permission { key, range_end, .. } =
                    permission(&span(&self.policy.prefix, keys), Mode::Both);
                send!(
                    role_revoke_permission,
                    pb::AuthRoleRevokePermissionRequest { role, key, range_end }
                )
            }
        };
        root.run.recorder.accounts().changes().end(root.now_ns(), &result);
        root.client.list(root.member, format_args!("policy: {what}"));
        compare(&root, &what, &expected.map(drop), result)
    }

    async fn read_back(&self, edit: Edit, user: u8, role: u8) -> Result<(), Status> {
        let (root, policy) = (self.actor.root(), &self.policy);
        let own = |names: Vec<String>| -> Vec<_> {
            names.into_iter().filter(|it| it.starts_with(&policy.prefix)).collect()
        };
        if matches!(edit, Edit::AddUser | Edit::DeleteUser) {
            let listed = call!(root, AuthClient.user_list, pb::AuthUserListRequest {});
            let expected = Ok(policy.users.keys().map(|it| self.user_name(*it)).collect());
            compare(&root, "UserList", &expected, listed.map(|it| own(it.into_inner().users)))?;
        } else if matches!(edit, Edit::AddRole | Edit::DeleteRole) {
            let listed = call!(root, AuthClient.role_list, pb::AuthRoleListRequest {});
            let expected = Ok(policy.roles.keys().map(|it| self.role_name(*it)).collect());
            compare(&root, "RoleList", &expected, listed.map(|it| own(it.into_inner().roles)))?;
        }
        let found =
            call!(root, AuthClient.user_get, pb::AuthUserGetRequest { name: self.user_name(user) });
        let expected = policy.users.get(&user).ok_or(NO_USER);
        let expected = expected.map(|it| it.roles.iter().map(|it| self.role_name(*it)).collect());
        compare(&root, "UserGet", &expected, found.map(|it| it.into_inner().roles))?;
        let role = role % ROOT_ROLE;
        let found =
            call!(root, AuthClient.role_get, pb::AuthRoleGetRequest { role: self.role_name(role) });
        let found = found.map(|it| {
            let mut all = it.into_inner().perm;
            // Only the order of the keys is specified.
            all.chunk_by_mut(|a, b| a.key == b.key)
                .for_each(|it| it.sort_by(|a, b| a.range_end.cmp(&b.range_end)));
            all
        });
        let expected = policy.roles.get(&role).ok_or(NO_ROLE);
        let expected =
            expected.map(|it| it.iter().map(|(range, it)| permission(range, it.1)).collect());
        compare(&root, "RoleGet", &expected, found)
    }
}
