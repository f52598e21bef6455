//! Root's part: creates users and roles, enables authentication, and changes the policy.

use futures_util::future::try_join_all;
use mettle_api::etcdserverpb as pb;
use mettle_checker::access::{Change, LOCK_SLOT, NO_PASSWORD, READ, Setting, WRITE, slot_range};
use mettle_excuses::table::DOWNGRADE;
use mettle_observe::model::Impairment;
use mettle_platform::transport::never_sent;
use mettle_reports::timeline::Topic;
use mettle_scenarios::{checks, time::MILLISECOND};
use tonic::{Code, Status};

use super::actor::Actor;
use crate::client::accounts::{
    APP, ROOT, add_user, grant, is_denial, is_stale_token, password, permission, revoke,
    set_password,
};
use crate::generator::access::{AccessAction, USERS};

/// One call that changes the policy. Each is safe to retry.
#[derive(Clone, Copy)]
enum Step {
    AddAccount(&'static str),
    AddAppRole,
    /// Grants an account the role of the same name.
    GrantOwnRole(&'static str),
    GrantAllKeys,
    /// Adds a user with this password version.
    AddUser(u8, u32),
    AddRole(u8),
    DeleteUser(u8),
    DeleteRole(u8),
    Set(Setting, u32),
}

impl Step {
    /// Returns the settings that the step changes, with their new values.
    fn changes(self) -> Vec<(Setting, u32)> {
        match self {
            Step::Set(setting, value) => vec![(setting, value)],
            Step::AddUser(user, password) => vec![(Setting::Password { user }, password)],
            Step::DeleteUser(user) => {
                let [own, shared] = [user, USERS].map(|role| (Setting::Role { user, role }, 0));
                vec![(Setting::Password { user }, NO_PASSWORD), own, shared]
            }
            Step::DeleteRole(role) => {
                let holders = (0..USERS).filter(|user| [*user, USERS].contains(&role));
                let slots = (0..=LOCK_SLOT).map(|slot| (Setting::Permission { role, slot }, 0));
                holders.map(|user| (Setting::Role { user, role }, 0)).chain(slots).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns whether an error says that the requested state already holds.
    fn is_redundant(self, error: &str) -> bool {
        error.ends_with("already exists")
            || error.contains("is not granted")
            || matches!(self, Step::DeleteUser(_) | Step::DeleteRole(_))
                && error.ends_with("not found")
    }
}

impl Actor {
    /// Creates the users and roles, and enables authentication. Fails if the traffic ends first.
    ///
    /// With `enables_early`, it also tries to enable authentication before root exists, and before root has its role.
    pub(super) async fn set_up(&mut self, enables_early: bool) -> Result<(), Status> {
        if self.run.recorder.accounts().may_be_enabled() {
            let inherited =
                Change { setting: Setting::Enabled, value: 1, call_ns: 0, return_ns: None };
            self.run.recorder.access(|it| it.changes.push(inherited));
        }
        let mut stream = self.run.environment.streams.open("access policy", 0, 0);
        let mut added = vec![
            Step::AddAccount(ROOT),
            Step::AddAccount(APP),
            Step::AddAppRole,
            Step::AddRole(USERS),
        ];
        let mut granted =
            vec![Step::GrantOwnRole(ROOT), Step::GrantOwnRole(APP), Step::GrantAllKeys];
        for role in 0..USERS {
            added.extend([Step::AddUser(role, 0), Step::AddRole(role)]);
            granted.push(Step::Set(Setting::Role { user: role, role }, 1));
            for slot in 0..=LOCK_SLOT {
                let bits = if slot == LOCK_SLOT { 3 } else { stream.below(5).min(3) as u32 };
                granted.extend(
                    (bits > 0).then_some(Step::Set(Setting::Permission { role, slot }, bits)),
                );
            }
        }
        if enables_early {
            granted.retain(|it| !matches!(it, Step::GrantOwnRole(ROOT)));
            self.enable_early("root user does not exist").await?;
        }
        // Once authentication is on, concurrent changes make each other retry, up to eight times.
        for steps in added.chunks(7).chain(granted.chunks(7)) {
            self.find_member().await?;
            try_join_all(steps.iter().map(|step| {
                let mut root = self.root();
                async move { root.complete(*step).await }
            }))
            .await?;
        }
        self.run.recorder.accounts().enabling();
        if enables_early {
            self.enable_early("root user does not have root role").await?;
            self.complete(Step::GrantOwnRole(ROOT)).await?;
        }
        self.enable().await
    }

    async fn enable_early(&mut self, expected: &str) -> Result<(), Status> {
        self.find_member().await?;
        let result = self.try_once(Step::Set(Setting::Enabled, 1)).await;
        let error = result.as_ref().map_or_else(Status::message, |_| "OK");
        if result.is_ok() || error.contains("root user") {
            let reason = format!("an early AuthEnable returned {error:?}; expected {expected:?}");
            self.run.verify(checks::AUTH_RESPONSE, [], error.ends_with(expected), reason);
        }
        Ok(())
    }

    async fn enable(&mut self) -> Result<(), Status> {
        self.in_order(&[Step::Set(Setting::Enabled, 1)]).await?;
        self.run.recorder.accounts().root.renew();
        self.run.recorder.accounts().app.renew();
        Ok(())
    }

    pub(super) async fn change(
        &mut self,
        user: Option<u8>,
        action: AccessAction,
    ) -> Result<(), Status> {
        let changing = self.shared().changing.clone();
        let _held = changing.lock().await;
        let (role, user) = (user.unwrap_or(USERS), user.unwrap_or(0));
        let password = self.shared().passwords[usize::from(user)] + 1;
        let own_role = Step::Set(Setting::Role { user, role }, 1);
        let steps = match action {
            AccessAction::Permit { slot, read, write } => vec![Step::Set(
                Setting::Permission { role, slot },
                u32::from(read) * READ + u32::from(write) * WRITE,
            )],
            AccessAction::SharedRole(has) => {
                vec![Step::Set(Setting::Role { user, role: USERS }, has.into())]
            }
            AccessAction::Disable { ms } => {
                self.find_member().await?;
                self.in_order(&[Step::Set(Setting::Enabled, 0)]).await?;
                self.run.sleep_until(self.after(ms)).await;
                return self.enable().await;
            }
            AccessAction::ChangePassword => vec![Step::Set(Setting::Password { user }, password)],
            AccessAction::ReplaceUser => {
                vec![Step::DeleteUser(user), Step::AddUser(user, password), own_role]
            }
            _ => vec![Step::DeleteRole(role), Step::AddRole(role), own_role],
        };
        self.find_member().await?;
        self.in_order(&steps).await
    }

    async fn in_order(&mut self, steps: &[Step]) -> Result<(), Status> {
        for &step in steps {
            let header = self.complete(step).await?;
            let mut shared = self.shared();
            shared.acknowledged.extend(header.map(|it| (it.revision, self.now_ns())));
            if let Step::Set(Setting::Password { user }, version) | Step::AddUser(user, version) =
                step
            {
                shared.passwords[usize::from(user)] = version;
            }
        }
        Ok(())
    }

    /// Turns to a member that has just responded, because after a timeout a setting's value stays unknown.
    async fn find_member(&mut self) -> Result<(), Status> {
        while !self.is_over() {
            if self.catch_up().await.is_some() {
                return Ok(());
            }
            self.client.pause(50 * MILLISECOND).await;
            self.move_on();
        }
        Err(Status::cancelled("the traffic has ended"))
    }

    /// Retries a step until it has taken effect.
    async fn complete(&mut self, step: Step) -> Result<Option<pb::ResponseHeader>, Status> {
        loop {
            match self.try_once(step).await {
                Err(status) if status.code() != Code::FailedPrecondition => {
                    if is_denial(status.message()) || is_stale_token(status.message()) {
                        self.run.recorder.accounts().root.renew();
                    }
                    self.client.pause(100 * MILLISECOND).await;
                    self.find_member().await?;
                }
                result => return result,
            }
        }
    }

    /// Sends a step. Its changes are recorded first, so that the history can be checked at any moment.
    async fn try_once(&self, step: Step) -> Result<Option<pb::ResponseHeader>, Status> {
        let (run, call_ns) = (&self.run, self.now_ns());
        let change = |(setting, value)| Change { setting, value, call_ns, return_ns: None };
        let sent: Vec<Change> = step.changes().into_iter().map(change).collect();
        run.recorder.access(|it| it.changes.extend(&sent));
        let result = match self.send_step(step).await {
            Err(status) if step.is_redundant(status.message()) => Ok(None),
            result => result,
        };
        let error = result.as_ref().map_or_else(Status::message, |_| "");
        if matches!(step, Step::AddAccount(_)) {
            let at = self.member;
            let reason =
                format!("a member with a quorum refused the first user: {at} returned {error:?}");
            let holds = !error.ends_with("unhealthy cluster")
                || run.excuses(
                    &DOWNGRADE,
                    &[Impairment::Downgrading],
                    (at, call_ns),
                    checks::AUTH_SET_UP,
                );
            run.verify(checks::AUTH_SET_UP, [at], holds, reason);
        }
        if result.as_ref().is_err_and(never_sent)
            || is_stale_token(error)
            || error.contains("root user")
            || error.ends_with("too many requests")
        {
            run.recorder.access(|it| it.changes.retain(|it| !sent.contains(it)));
            return result;
        }
        let return_ns = result.is_ok().then(|| self.now_ns());
        run.recorder.access(|it| {
            for change in it.changes.iter_mut().filter(|it| sent.contains(it)) {
                change.return_ns = return_ns;
            }
        });
        let text = match (step, sent.first()) {
            (Step::DeleteRole(role), _) => format!("role r{role} is deleted"),
            (_, Some(first)) => first.setting.describe(first.value),
            (_, None) => return result,
        };
        self.client.list(self.member, format_args!("policy: {text}"));
        let text = if result.is_ok() { text } else { text + " (outcome unknown)" };
        self.annotate(Topic::Policy, call_ns, text);
        result
    }

    async fn send_step(&self, step: Step) -> Result<Option<pb::ResponseHeader>, Status> {
        macro_rules! send {
            ($request:expr) => {
                self.change_policy($request).await?.header
            };
        }
        let (u, r) = (|user| self.name('u', user), |role| self.name('r', role));
        let grant_role = |user, role| pb::AuthUserGrantRoleRequest { user, role };
        // etcd numbers the permission types from 0.
        let permit = |role, bits: u32, range: [String; 2]| {
            grant(role, permission(bits.cast_signed() - 1, range))
        };
        Ok(match step {
            Step::AddAccount(name) => send!(add_user(name.into(), password(0))),
            Step::AddUser(user, version) => send!(add_user(u(user), password(version))),
            Step::AddAppRole => send!(pb::AuthRoleAddRequest { name: APP.into() }),
            Step::AddRole(role) => send!(pb::AuthRoleAddRequest { name: r(role) }),
            Step::GrantOwnRole(name) => send!(grant_role(name.into(), name.into())),
            Step::GrantAllKeys => {
                send!(permit(APP.into(), READ | WRITE, ["\0"; 2].map(Into::into)))
            }
            Step::DeleteUser(user) => send!(pb::AuthUserDeleteRequest { name: u(user) }),
            Step::DeleteRole(role) => send!(pb::AuthRoleDeleteRequest { role: r(role) }),
            Step::Set(setting, value) => match (setting, value) {
                (Setting::Enabled, 0) => send!(pb::AuthDisableRequest {}),
                (Setting::Enabled, _) => send!(pb::AuthEnableRequest {}),
                (Setting::Permission { role, slot }, 0) => send!(revoke(r(role), slot_range(slot))),
                (Setting::Permission { role, slot }, _) => {
                    send!(permit(r(role), value, slot_range(slot)))
                }
                (Setting::Role { user, role }, 0) => {
                    send!(pb::AuthUserRevokeRoleRequest { name: u(user), role: r(role) })
                }
                (Setting::Role { user, role }, _) => send!(grant_role(u(user), r(role))),
                (Setting::Password { user }, _) => send!(set_password(u(user), password(value))),
            },
        })
    }
}
