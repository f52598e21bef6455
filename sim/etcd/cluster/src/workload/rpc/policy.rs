//! Follows the users and roles that a script creates, and checks which of its calls are allowed.
//!
//! The model is sequential. It decides a call only if no change of the policy overlaps it, or has an unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

use mettle_api::authpb::permission::Type;
use mettle_api::etcdserverpb as pb;
use mettle_checker::access::{Change, Setting};
use mettle_checker::history::{PlainOp, Request, RequestOp, TxnRequest};
use mettle_checker::model::Span;
use mettle_platform::transport::never_sent;
use mettle_scenarios::checks;
use mettle_world::member::Member;
use prost_reflect::DynamicMessage;

use super::{Calls, Reply, is_indefinite, quoted};
use crate::client::accounts::{ROOT, is_denial};
use crate::client::typed;
use crate::generator::rpc::{self, Call, Caller};
use crate::show::fields;

/// The methods that change the policy. They need the role `root`.
const CHANGES: [&str; 11] = [
    "AuthEnable",
    "AuthDisable",
    "UserAdd",
    "UserDelete",
    "UserChangePassword",
    "UserGrantRole",
    "UserRevokeRole",
    "RoleAdd",
    "RoleDelete",
    "RoleGrantPermission",
    "RoleRevokePermission",
];

#[derive(Default)]
pub(super) struct Policy {
    is_enabled: bool,
    users: BTreeMap<String, BTreeSet<String>>,
    roles: BTreeMap<String, BTreeMap<Span, Type>>,
    /// The changes that have been sent.
    sent: u64,
    /// Those that may still take effect.
    pending: u64,
}

enum Need {
    Keys(Type, Span),
    RootRole,
}

/// A call in progress.
pub(super) struct Attempt {
    method: String,
    user: Option<String>,
    /// The number of changes so far, and what the user lacks, if the model can decide that.
    decision: Option<(u64, Option<String>)>,
}

impl Policy {
    fn apply(&mut self, method: &str, request: &DynamicMessage) {
        let text = |field| {
            request.get_field_by_name(field).and_then(|value| value.as_str().map(str::to_owned))
        };
        let [name, user, role] =
            ["name", "user", "role"].map(|field| text(field).unwrap_or_default());
        let span =
            |key: &[u8], range_end: &[u8]| Span { key: key.into(), range_end: range_end.into() };
        match method {
            "AuthEnable" | "AuthDisable" => self.is_enabled = method == "AuthEnable",
            "UserDelete" => drop(self.users.remove(&name)),
            "UserGrantRole" => drop(self.users.entry(user).or_default().insert(role)),
            "UserRevokeRole" => drop(self.users.entry(name).or_default().remove(&role)),
            "RoleDelete" => {
                self.roles.remove(&role);
                self.users.values_mut().for_each(|roles| roles.retain(|held| *held != role));
            }
            "RoleGrantPermission" => {
                let granted =
                    typed::<pb::AuthRoleGrantPermissionRequest>(request).perm.unwrap_or_default();
                let permissions = self.roles.entry(name).or_default();
                permissions.insert(span(&granted.key, &granted.range_end), granted.perm_type());
            }
            "RoleRevokePermission" => {
                let revoked: pb::AuthRoleRevokePermissionRequest = typed(request);
                self.roles.entry(role).or_default().remove(&span(&revoked.key, &revoked.range_end));
            }
            _ => {}
        }
    }

    /// Describes the first of `needs` that a user, or an anonymous client, lacks.
    fn lack(&self, user: Option<&str>, needs: &[Need]) -> Option<String> {
        self.is_enabled.then_some(())?;
        let Some(user) = user else { return Some("credentials".to_owned()) };
        let roles = self.users.get(user).cloned().unwrap_or_default();
        let unmet = needs.iter().filter(|_| !roles.contains(ROOT));
        unmet.into_iter().find_map(|need| match need {
            Need::RootRole => Some("the role root".to_owned()),
            Need::Keys(access, keys) => {
                let all = roles.iter().filter_map(|role| self.roles.get(role)).flatten();
                let granted = all.filter(|(_, kind)| [*access, Type::Readwrite].contains(kind));
                let granted: Vec<&Span> = granted.map(|(span, _)| span).collect();
                let access = access.as_str_name().to_lowercase();
                (!covers(&granted, keys)).then(|| format!("{access} permission for {keys}"))
            }
        })
    }
}

/// A gap in `granted` begins at the start of `keys`, or right behind one of them.
fn covers(granted: &[&Span], keys: &Span) -> bool {
    let ends = granted.iter().map(|span| {
        if span.is_one() { [&span.key[..], &[0]].concat() } else { span.range_end.to_vec() }
    });
    let mut starts = ends.filter(|end| keys.contains(end)).chain([keys.key.to_vec()]);
    starts.all(|key| granted.iter().any(|span| span.contains(&key)))
}

/// Returns what a request needs, unless that depends on a lease, or on a member that may be behind.
fn needs_of(request: &Request) -> Option<Vec<Need>> {
    let mut needs = Vec::new();
    match request {
        Request::Txn(txn) => add_comparisons(txn, &mut needs),
        Request::Range(_) | Request::Put(_) | Request::DeleteRange(_) => {}
        _ => return None,
    }
    for op in request.ops() {
        let (keys, writes, reads) = match op {
            PlainOp::Range(range) if !range.serializable => {
                (Span::new(&range.key, &range.range_end), false, true)
            }
            PlainOp::Put(put) if put.lease == 0 => (Span::one(&put.key), true, put.prev_kv),
            PlainOp::DeleteRange(delete) => {
                (Span::new(&delete.key, &delete.range_end), true, delete.prev_kv)
            }
            _ => return None,
        };
        needs.extend(writes.then(|| Need::Keys(Type::Write, keys.clone())));
        needs.extend(reads.then_some(Need::Keys(Type::Read, keys)));
    }
    // etcd serves a transaction without operations from the member's own state.
    request.ops().next().map(|_| needs)
}

fn add_comparisons(txn: &TxnRequest, needs: &mut Vec<Need>) {
    let compared = txn.compare.iter().map(|compare| Span::new(&compare.key, &compare.range_end));
    needs.extend(compared.map(|keys| Need::Keys(Type::Read, keys)));
    for op in txn.success.iter().chain(&txn.failure) {
        if let RequestOp::Txn(nested) = op {
            add_comparisons(nested, needs);
        }
    }
}

impl Calls {
    pub(super) fn begin_attempt(&self, call: &Call, request: &DynamicMessage) -> Attempt {
        let method = call.method.name();
        let is_change = CHANGES.contains(&method);
        let needs = if is_change {
            Some(vec![Need::RootRole])
        } else {
            rpc::recorded(&call.method, request).ok().flatten().as_ref().and_then(needs_of)
        };
        let user = match &call.caller {
            Caller::Operator => Some(ROOT.to_owned()),
            Caller::User { name, .. } => Some(name.clone()),
            Caller::Anonymous | Caller::Token(_) => None,
        };
        if is_change {
            self.run.model().expect_users();
        }
        if method == "AuthEnable" {
            self.run.recorder.accounts().enabling();
            // From now on, the history may have the errors of authentication.
            let call_ns = self.run.now_ns();
            let enabled = Change { setting: Setting::Enabled, value: 1, call_ns, return_ns: None };
            self.run.recorder.access(|access| access.changes.push(enabled));
        }
        let policy = &mut self.state().policy;
        let is_known = policy.pending == 0
            && !matches!(call.caller, Caller::Token(_))
            && !self.run.spec.traffic.access
            && self.run.model().epoch() == Some(0);
        let lack = needs.filter(|_| is_known).map(|needs| policy.lack(user.as_deref(), &needs));
        policy.sent += u64::from(is_change);
        policy.pending += u64::from(is_change);
        Attempt { method: method.to_owned(), user, decision: lack.map(|lack| (policy.sent, lack)) }
    }

    pub(super) fn end_attempt(
        &self,
        attempt: Attempt,
        at: Member,
        request: &DynamicMessage,
        reply: &Reply,
    ) {
        let Attempt { method, user, decision } = attempt;
        let state = &mut *self.state();
        // In a change of the policy, the user that is not found is the one to change.
        let is_about_subject =
            |error: &str| CHANGES.contains(&&*method) && error.ends_with("not found");
        let is_denied = reply.as_ref().is_err_and(|status| {
            is_denial(status.message()) && !is_about_subject(status.message())
        });
        let asked = quoted(&format!("{method} {}", fields(request)));
        let what =
            format!("{asked} by {} at {at}", user.as_deref().unwrap_or("an anonymous client"));
        match decision.filter(|(sent, _)| *sent == state.policy.sent) {
            Some((_, Some(lack))) if reply.is_ok() || is_denied => {
                let reason = format!("a request was allowed without {lack}: {what}");
                self.run.verify(checks::RPC_PERMISSION, [at], is_denied, reason);
            }
            Some((_, None)) if reply.is_ok() || is_denied => {
                let reason =
                    format!("a request was denied although its user had every permission: {what}");
                self.run.verify(checks::RPC_PERMISSION, [at], !is_denied, reason);
            }
            None if state.policy.is_enabled && user.as_deref() != Some(ROOT) => {
                self.run.model().not_checked(format!("the permissions of a scripted {method}"));
            }
            _ => {}
        }
        if !CHANGES.contains(&&*method) {
            return;
        }
        let is_open =
            reply.as_ref().is_err_and(|status| is_indefinite(status) && !never_sent(status));
        state.policy.pending -= u64::from(!is_open);
        if reply.is_ok() {
            state.policy.apply(&method, request);
        }
        let text = |field| {
            request.get_field_by_name(field).and_then(|value| value.as_str().map(str::to_owned))
        };
        if (reply.is_ok() || is_open)
            && text("name").as_deref() == Some(ROOT)
            && let Some(password) = text("password")
        {
            state.logins.root_password = password;
        }
        // A change may have revoked the token of the simulator's own clients.
        if self.run.recorder.accounts().may_be_enabled() {
            self.run.recorder.accounts().root.renew();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_permissions_add_up_and_a_gap_does_not() {
        let span =
            |key: &str, range_end: &str| Span { key: key.into(), range_end: range_end.into() };
        let granted = [span("a", "c"), span("c", ""), span("c\0", "e"), span("f", "\0")];
        let is_covered = |key, range_end| covers(&Vec::from_iter(&granted), &span(key, range_end));
        assert!(is_covered("a", "e") && is_covered("d", "") && is_covered("g", "\0"));
        assert!(!is_covered("a", "g") && !is_covered("e", "") && !is_covered("a", "\0"));
    }
}
