//! Root changes the tenant's users and roles, and reads them back at another member.

use futures_util::future::join_all;
use mettle_api::authpb::UserAddOptions;
use mettle_api::etcdserverpb as pb;
use mettle_scenarios::checks;
use tonic::{Code, Status};

use super::Tenant;
use super::policy::{NO_ROLE, NO_USER, span};
use crate::client::accounts::{self, password, permission, set_password};
use crate::generator::access::tenant::{Edit, ROOT_ROLE, grant};
use crate::show::Show;
use crate::workload::access::actor::Actor;

/// A bcrypt hash of password 0, in base64.
const HASH: &str =
    "JDJhJDA0JGFiY2RlZmdoaWprbG1ub3BxcnN0dXV6M0FONDRDMFM0RUo1LzN1V09TVmF3SWhRNC5KSkVP";

/// Compares a response of the Auth service with the model's. Returns an error that only a fault explains.
pub(super) fn compare<T: Show + PartialEq>(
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
    let reason = format!("{what} returned {}; expected {}", actual.show(), expected.show());
    root.run.verify(checks::AUTH_RESPONSE, [root.member], actual == *expected, reason);
    Ok(())
}

impl Tenant {
    /// Creates two users, of whom one has both roles, and a few random permissions.
    pub(super) async fn set_up(&mut self) -> Result<(), Status> {
        self.catch_up().await?;
        let streams = self.actor.run.environment.streams;
        let mut stream = streams.open("tenant", self.actor.next_tenant(), self.actor.run.spec.salt);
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
        let before = root.call(pb::AuthStatusRequest {}).await?;
        let expected = self.policy.apply(edit, user, role);
        self.send(edit, user, role, expected).await.inspect_err(|_| self.is_lost = true)?;
        if expected == Ok(true) {
            self.revoke_tokens(edit, user);
        }
        let after = root.call(pb::AuthStatusRequest {}).await?;
        let is_alone = earlier.pending == 0 && accounts.changes().sent == earlier.sent + 1;
        let (least, actual) =
            (before.auth_revision + u64::from(expected == Ok(true)), after.auth_revision);
        let reason = format!(
            "AuthStatus is wrong after {}: it has revision {actual} and enabled = {}; expected {least} and true",
            root.describe(&self.policy.describe_edit(edit)),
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
        let what = format!("{} (user {name}, role {role})", self.policy.describe_edit(edit));
        macro_rules! send {
            ($request:expr) => {
                root.change_policy($request).await.map(drop)
            };
        }
        let set = |name, password, hash: &str| pb::AuthUserChangePasswordRequest {
            hashed_password: hash.into(),
            ..set_password(name, password)
        };
        let range = |keys| {
            let range = span(&self.policy.prefix, keys);
            [range.key, range.range_end]
        };
        let result = match edit {
            Edit::AddUser | Edit::AddUserWithoutPassword => {
                let options = Some(UserAddOptions { no_password: edit != Edit::AddUser });
                let (password, hashed_password) = (password(0), "ignored".into());
                send!(pb::AuthUserAddRequest { name, password, options, hashed_password })
            }
            Edit::DeleteUser => send!(pb::AuthUserDeleteRequest { name }),
            Edit::SetPassword(it) => send!(set(name, password(it.into()), HASH)),
            Edit::SetHash => send!(set(name, String::new(), HASH)),
            Edit::ClearPassword => send!(set(name, String::new(), "")),
            Edit::GrantRole => send!(pb::AuthUserGrantRoleRequest { user: name, role }),
            Edit::RevokeRole => send!(pb::AuthUserRevokeRoleRequest { name, role }),
            Edit::AddRole => send!(pb::AuthRoleAddRequest { name: role }),
            Edit::DeleteRole => send!(pb::AuthRoleDeleteRequest { role }),
            Edit::Grant(keys, mode) => {
                send!(accounts::grant(role, permission(mode as i32, range(keys))))
            }
            Edit::Revoke(keys) => send!(accounts::revoke(role, range(keys))),
        };
        root.client.list(root.member, format_args!("policy: {what}"));
        compare(&root, &what, &expected.map(drop), result)
    }

    async fn read_back(&self, edit: Edit, user: u8, role: u8) -> Result<(), Status> {
        let (root, policy) = (self.actor.root(), &self.policy);
        let own = |names: Vec<String>| -> Vec<_> {
            names.into_iter().filter(|it| it.starts_with(&policy.prefix)).collect()
        };
        if matches!(edit, Edit::AddUser | Edit::DeleteUser) {
            let listed = root.call(pb::AuthUserListRequest {}).await;
            let expected = Ok(policy.users.keys().map(|it| self.user_name(*it)).collect());
            compare(&root, "UserList", &expected, listed.map(|it| own(it.users)))?;
        } else if matches!(edit, Edit::AddRole | Edit::DeleteRole) {
            let listed = root.call(pb::AuthRoleListRequest {}).await;
            let expected = Ok(policy.roles.keys().map(|it| self.role_name(*it)).collect());
            compare(&root, "RoleList", &expected, listed.map(|it| own(it.roles)))?;
        }
        let found = root.call(pb::AuthUserGetRequest { name: self.user_name(user) }).await;
        let expected = policy.users.get(&user).ok_or(NO_USER);
        let expected = expected.map(|it| it.roles.iter().map(|it| self.role_name(*it)).collect());
        compare(
            &root,
            &format!("UserGet of {}", self.user_name(user)),
            &expected,
            found.map(|it| it.roles),
        )?;
        let role = role % ROOT_ROLE;
        let found = root.call(pb::AuthRoleGetRequest { role: self.role_name(role) }).await;
        let found = found.map(|it| {
            let mut all = it.perm;
            // Only the order of the keys is specified.
            all.chunk_by_mut(|a, b| a.key == b.key)
                .for_each(|it| it.sort_by(|a, b| a.range_end.cmp(&b.range_end)));
            all
        });
        let expected = policy.roles.get(&role).ok_or(NO_ROLE);
        let expected = expected.map(|it| {
            it.iter()
                .map(|(range, it)| permission(it.1 as i32, [&range.key[..], &range.range_end]))
                .collect()
        });
        compare(&root, &format!("RoleGet of {}", self.role_name(role)), &expected, found)
    }
}
