//! The tenant: a client with its own users, roles and keys, which compares every response with an exact model.
//!
//! It makes one call at a time, at any member, so each has one correct result. After a change of unknown outcome it
//! starts again under new names. The other users cover requests that race with changes.

mod edits;
mod invalid;
mod logins;
mod policy;
mod queries;
mod streams;

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use tonic::Status;

use super::actor::Actor;
use crate::client::accounts::{ROOT, is_denial, is_stale_token};
use crate::generator::access::AccessAction;
use crate::generator::access::tenant::ROOT_ROLE;
use policy::Policy;

const USERS: u8 = 2;

pub(super) struct Tenant {
    actor: Actor,
    policy: Policy,
    tokens: BTreeMap<u8, logins::Token>,
    /// When the current operation began (ns).
    began_ns: u64,
    /// Whether a change has an unknown outcome.
    is_lost: bool,
}

pub(super) async fn perform(slot: &mut Option<Tenant>, actor: &Actor, action: AccessAction) {
    let (mut actor, began_ns) = (actor.beside(), actor.now_ns());
    if !actor.is_enforced_since(began_ns) || !actor.root().client.has_identity() {
        return;
    }
    actor.user = actor.user.map(|it| it % USERS);
    actor.avoid_faults();
    let mut tenant = if let Some(tenant) = slot.take() {
        Tenant { actor, began_ns, ..tenant }
    } else {
        let policy = Policy { prefix: format!("!p{:x}/", actor.serial()), ..Policy::default() };
        let mut new = Tenant { actor, policy, tokens: BTreeMap::new(), began_ns, is_lost: false };
        if new.set_up().await.is_err() {
            // Do not flood a cluster that refuses changes.
            return new.actor.run.sleep_until(new.actor.after(500)).await;
        }
        new
    };
    let _failed_call = match action {
        AccessAction::Edit { edit, role, then, reuses_range } => {
            Box::pin(tenant.edit(edit, role, then, reuses_range)).await
        }
        AccessAction::InvalidEdit(number) => Box::pin(tenant.invalid_edit(number)).await,
        AccessAction::Query(query) => Box::pin(tenant.query(query)).await,
        other => unreachable!("{other:?} is not an operation of the tenant"),
    };
    if tenant.is_lost {
        let what = "a tenant's users and roles after a call of unknown outcome";
        tenant.actor.run.model().not_checked(what.to_owned());
    } else {
        *slot = Some(tenant);
    }
}

impl Tenant {
    fn user_name(&self, user: u8) -> String {
        format!("{}u{user}", self.policy.prefix)
    }

    fn role_name(&self, role: u8) -> String {
        if role == ROOT_ROLE { ROOT.to_owned() } else { format!("{}r{role}", self.policy.prefix) }
    }

    /// Counts a case of a check that applies only while authentication is enabled.
    fn verify(&self, check: &'static str, holds: bool, reason: String) {
        if self.actor.is_enforced_since(self.began_ns) {
            self.actor.run.verify(check, [self.actor.member], holds, reason);
        }
    }

    /// Waits until the member has the current policy.
    async fn catch_up(&self) -> Result<(), Status> {
        self.actor.catch_up().await.map(drop).ok_or_else(|| Status::unavailable("no quorum"))
    }

    /// Compares a decision with the model's. Returns any error that is not a denial.
    fn decided<T>(
        &mut self,
        what: &str,
        is_allowed: bool,
        result: Result<T, Status>,
    ) -> Result<(), Status> {
        let outcome = match result {
            Ok(_) => "allowed",
            Err(status) if is_denial(status.message()) => "denied",
            Err(status) => {
                if is_stale_token(status.message()) {
                    self.token_rejected(status.message());
                }
                return Err(status);
            }
        };
        // A member that has restarted may have lost the policy that it had caught up with.
        if self.actor.started_ns(self.actor.member) < self.began_ns {
            let (what, roles) = (self.actor.describe(what), self.policy.describe(self.actor.user));
            let reason = format!("a request was wrongly {outcome}: {what}. {roles}");
            self.verify(checks::AUTH_DECISION, is_allowed == (outcome == "allowed"), reason);
        }
        Ok(())
    }
}
