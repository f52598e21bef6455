//! Sends each administrative call to members of each role, with each kind of target, and checks the results.
//!
//! During faults, a call may also fail with a transient error. A calm cluster must decide it.

mod send;
mod table;

use futures_util::future::join_all;
use mettle_api::etcdserverpb::Member as Listed;
use mettle_observe::model::{Impairment, Role};
use mettle_scenarios::checks;
use mettle_world::host::peer_url;
use mettle_world::member::Member;
use tonic::{Code, Status};

use super::operator::change::is_on;
use crate::client::Client;
use crate::context::RunContext;
use crate::show::{Show as _, list};
pub(crate) use table::MemberKind;
use table::{Call, Outcome, Situation};

/// The attempts, an election timeout apart, within which a calm cluster must decide a call.
const ATTEMPTS: u32 = 10;

/// The member that a call names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CallTarget {
    pub(crate) kind: MemberKind,
    id: u64,
    urls: Vec<String>,
    machine: Option<Member>,
}

impl CallTarget {
    /// Returns a target that has no machine.
    pub(crate) fn absent(kind: MemberKind, id: u64, url: String) -> CallTarget {
        CallTarget { kind, id, urls: vec![url], machine: None }
    }

    /// Returns an unknown member, and the listed ones.
    pub(crate) fn all(run: &RunContext, members: &[Listed]) -> Vec<CallTarget> {
        let voters = members.iter().filter(|it| !it.is_learner).count();
        let listed = members.iter().filter_map(|it| {
            let machine = machine_of(run, it)?;
            let kind = match (run.model().machine(machine).role, it.is_learner) {
                (Role::Replica, true) => MemberKind::Replica,
                (_, true) => MemberKind::Learner,
                (Role::Arbiter, false) => MemberKind::Arbiter,
                _ if voters == 1 => MemberKind::OnlyVoter,
                _ => MemberKind::Voter,
            };
            Some(CallTarget { kind, id: it.id, urls: it.peer_urls.clone(), machine: Some(machine) })
        });
        let unknown =
            CallTarget::absent(MemberKind::Unknown, 0x0bad_1d00, peer_url(Member::first()));
        [unknown].into_iter().chain(listed).collect()
    }
}

fn machine_of(run: &RunContext, listed: &Listed) -> Option<Member> {
    Member::all(run.spec.members).find(|it| is_on(listed, *it))
}

/// A call, its receiver and its target.
#[derive(Clone)]
pub(crate) struct Case {
    pub(crate) at: Member,
    call: Call,
    pub(crate) target: CallTarget,
}

impl Case {
    /// Returns every call to `at`. Those that take no target come with the unknown one.
    pub(crate) fn all(at: Member, targets: &[CallTarget]) -> Vec<Case> {
        let mut cases = Vec::new();
        for target in targets {
            let plain = table::without_target().filter(|_| target.kind == MemberKind::Unknown);
            let calls = table::WITH_TARGET.iter().copied().chain(plain);
            cases.extend(calls.map(|call| Case { at, call, target: target.clone() }));
        }
        cases
    }

    /// Returns whether the receiver passes the call on to the leader, as a membership change.
    pub(crate) fn is_change(&self) -> bool {
        use Call::{AddAgain, AddTaken, Promote, Remove, UpdateSame, UpdateTaken};
        matches!(
            self.call,
            Remove | Promote | UpdateSame | UpdateTaken | AddAgain | AddTaken { .. }
        )
    }
}

/// A call that has ended.
pub(crate) struct Ended {
    pub(crate) case: Case,
    result: Status,
    expected: Vec<Outcome>,
}

pub(crate) struct Caller<'a> {
    pub(crate) run: &'a RunContext,
    pub(crate) client: &'a Client,
    /// See [`Situation::is_calm`].
    pub(crate) is_calm: bool,
}

impl Caller<'_> {
    /// Sends all members of a calm cluster every call with these targets, and requires each result.
    pub(crate) async fn require_all(&self, targets: &[CallTarget]) {
        join_all(self.run.model().members().into_iter().map(|at| async move {
            // The receiver must have applied the addition or removal of the targets.
            if self.client.member_list(at, true, self.run.spec.converge_ns).await.is_err() {
                return self
                    .run
                    .model()
                    .not_checked(format!("administrative calls to {at}, which listed no members"));
            }
            for case in Case::all(at, targets) {
                self.require(case).await;
            }
        }))
        .await;
    }

    async fn require(&self, case: Case) {
        for attempt in 1..=ATTEMPTS {
            let Some(ended) = self.call(case.clone()).await else { return };
            if self.check(&ended, attempt == ATTEMPTS) {
                return;
            }
            self.client.pause(self.run.election_ns()).await;
        }
    }

    /// Makes a call, unless it would change the cluster.
    pub(crate) async fn call(&self, case: Case) -> Option<Ended> {
        let Case { at, call, ref target } = case;
        let (run, from_ns, before) = (self.run, self.run.now_ns(), self.situation(at));
        let elections = run.observer.leader_changes();
        let may_transfer = call == Call::MoveLeader && target.machine.is_some_and(|it| it != at);
        table::expected(call, target.kind, before)?;
        if may_transfer && target.kind == MemberKind::Voter && before.leads == Some(true) {
            return None;
        }
        let result =
            Box::pin(self.send(&case)).await.err().unwrap_or_else(|| Status::ok("success"));
        self.client.list(at, format_args!("{}: {}", self.describe(&case), result.message()));
        let mut during = self.situation(at);
        if during.leads != before.leads || run.observer.leader_changes() != elections {
            during.leads = None;
        }
        during.has_users.take_if(|it| Some(*it) != before.has_users);
        if may_transfer && during.leads != Some(false) && result.code() != Code::FailedPrecondition
        {
            run.ledger.asked("leadership transfer", at, from_ns, run.now_ns());
        }
        Some(Ended { expected: table::expected(call, target.kind, during)?, case, result })
    }

    /// Checks a result. Returns `false` for a transient error, which is a violation only if the decision `is_due`.
    pub(crate) fn check(&self, Ended { case, result, expected }: &Ended, is_due: bool) -> bool {
        let Some(holds) = table::is_right(result, expected).or(is_due.then_some(false)) else {
            return false;
        };
        let (what, code, message) = (self.describe(case), result.code(), result.message());
        let allowed = list(expected.iter().map(|it| format!("{} {}", it.0.show(), it.1.show())));
        let reason = format!("{what} returned {code:?}: {message}; expected one of {allowed}");
        let is_invalid = case.is_change() && expected.iter().all(|it| it.0 != Code::Ok);
        self.run.verify(
            if is_invalid { checks::CHANGE_INVALID } else { checks::ADMIN_RESULT },
            [case.at],
            holds,
            reason,
        );
        true
    }

    fn describe(&self, Case { at, call, target }: &Case) -> String {
        let target = table::WITH_TARGET
            .contains(call)
            .then(|| format!(" of {:x} ({})", target.id, target.kind));
        format!("{call}{} at {at} ({})", target.unwrap_or_default(), self.role(*at))
    }

    fn role(&self, member: Member) -> Role {
        self.run.model().machine(member).role
    }

    fn situation(&self, at: Member) -> Situation {
        let (run, model) = (self.run, self.run.model());
        // A restore may bring back a store from before the first user.
        let has_users = run.recorder.accounts().may_be_enabled() && model.epoch() == Some(0);
        Situation {
            is_calm: self.is_calm,
            is_arbiter: self.role(at) == Role::Arbiter,
            may_downgrade: model.is_any_impaired(&[Impairment::Downgrading], 0),
            leads: Some(run.observer.in_office().contains_key(&at)),
            has_users: (has_users || !model.may_have_users()).then_some(has_users),
        }
    }
}
