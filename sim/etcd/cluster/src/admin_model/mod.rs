//! One model of membership and alarms, for every server. It sees only the calls of the Cluster and Alarm APIs.
//!
//! The client records each such call. `lists` checks what `MemberList` says, `changes` which changes are accepted and
//! refused, and `alarms` what an alarm refuses. A call without a response may take effect at any later time.

mod alarms;
pub(crate) mod changes;
mod lists;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};

use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::{AlarmMember, AlarmRequest, Member as Listed};
use mettle_checker::history::Record;
use mettle_excuses::Release;
use mettle_observe::model::Model;
use mettle_platform::transport::never_sent;
use mettle_world::member::Member;
use tonic::Status;

use crate::excuse::Versions;
#[cfg(madsim)]
use crate::stored_log::AcknowledgedChanges;
use crate::target::Capabilities;

/// Errors after which a change has certainly not been made.
const REFUSALS: [&str; 8] = [
    "unhealthy cluster",
    "not enough started",
    "too many learner",
    "in sync with leader",
    "already exist",
    "URLs are invalid",
    "member not found",
    "permission denied",
];

/// Earlier releases of etcd answer every `MemberList` from their local state.
const LINEARIZABLE_LISTS: Release = Release(3, 5, 0);

#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(not(madsim), allow(dead_code, reason = "real processes keep their members"))]
pub(crate) enum Request {
    /// A linearizable `MemberList`.
    List,
    Add {
        url: String,
        is_learner: bool,
    },
    Promote(u64),
    Remove(u64),
    Update(u64, String),
    Raise(AlarmMember),
    Disarm(AlarmMember),
    ListAlarms,
}

impl Request {
    pub(crate) fn of_alarm(request: AlarmRequest) -> Request {
        let alarm = AlarmMember { member_id: request.member_id, alarm: request.alarm };
        match request.action() {
            AlarmAction::Get => Request::ListAlarms,
            AlarmAction::Activate => Request::Raise(alarm),
            AlarmAction::Deactivate => Request::Disarm(alarm),
        }
    }
}

/// What a successful call returned.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reply {
    /// The id of an added member.
    pub(crate) added: u64,
    pub(crate) members: Vec<Listed>,
    pub(crate) alarms: Vec<AlarmMember>,
}

#[derive(Clone, Debug)]
enum Ending {
    Unknown,
    Refused,
    /// It succeeded within one epoch, at a member of that epoch.
    Done {
        epoch: usize,
        return_ns: u64,
        reply: Reply,
    },
}

#[derive(Clone, Debug)]
struct Attempt {
    at: Member,
    call_ns: u64,
    request: Request,
    ending: Ending,
}

/// A call that succeeded.
#[derive(Clone, Copy)]
struct Done<'a> {
    at: Member,
    call_ns: u64,
    return_ns: u64,
    epoch: usize,
    request: &'a Request,
    reply: &'a Reply,
}

impl Done<'_> {
    fn precedes(&self, later: &Done<'_>) -> bool {
        self.epoch == later.epoch && self.return_ns < later.call_ns
    }

    fn listed(&self, id: u64) -> Option<&Listed> {
        self.reply.members.iter().find(|it| it.id == id)
    }
}

/// The calls of a run, in the order in which they began.
#[derive(Default)]
struct Calls(Vec<Attempt>);

impl Calls {
    fn done(&self) -> impl DoubleEndedIterator<Item = Done<'_>> {
        self.0.iter().filter_map(|Attempt { at, call_ns, request, ending }| match *ending {
            Ending::Done { epoch, return_ns, ref reply } => {
                Some(Done { at: *at, call_ns: *call_ns, return_ns, epoch, request, reply })
            }
            _ => None,
        })
    }

    fn lists(&self) -> impl DoubleEndedIterator<Item = Done<'_>> {
        self.done().filter(|it| *it.request == Request::List)
    }

    /// Returns the requests that may have taken effect within `time`.
    fn possible(&self, time: RangeInclusive<u64>) -> impl Iterator<Item = &Request> {
        let may_act = move |it: &&Attempt| match it.ending {
            Ending::Unknown => it.call_ns <= *time.end(),
            Ending::Refused => false,
            Ending::Done { return_ns, .. } => {
                it.call_ns <= *time.end() && *time.start() <= return_ns
            }
        };
        self.0.iter().filter(may_act).map(|it| &it.request)
    }

    /// Returns the number of membership changes that may have taken effect within `time`.
    fn changes(&self, time: RangeInclusive<u64>) -> usize {
        use Request::{Add, Promote, Remove, Update};
        self.possible(time)
            .filter(|it| matches!(it, Add { .. } | Promote(_) | Remove(_) | Update(..)))
            .count()
    }
}

/// One evaluation of a check, with the reason if it failed.
pub(crate) struct Case {
    pub(crate) check: &'static str,
    /// The member that responded, unless a proxy did.
    pub(crate) member: Option<Member>,
    pub(crate) at_ns: u64,
    pub(crate) failure: Option<String>,
}

#[derive(Default)]
pub(crate) struct AdminHistory(Mutex<Calls>);

/// A call in progress. If it is dropped, its outcome stays unknown.
pub(crate) struct Pending {
    model: Model,
    index: usize,
    epoch: Option<usize>,
}

impl AdminHistory {
    fn of(model: &Model) -> Arc<AdminHistory> {
        model.shared(AdminHistory::default)
    }

    fn calls(&self) -> MutexGuard<'_, Calls> {
        self.0.lock().expect("no holder panics")
    }

    /// Records a call, unless it goes to a machine outside the run's cluster.
    pub(crate) fn begin(
        model: &Model,
        at: Member,
        call_ns: u64,
        request: Request,
    ) -> Option<Pending> {
        model.machines(|_| true).contains(&at).then_some(())?;
        let history = AdminHistory::of(model);
        let calls = &mut history.calls().0;
        calls.push(Attempt { at, call_ns, request, ending: Ending::Unknown });
        Some(Pending { model: model.clone(), index: calls.len() - 1, epoch: model.epoch_of(at) })
    }
}

impl Pending {
    pub(crate) fn end(self, return_ns: u64, result: Result<Reply, &Status>) {
        let history = AdminHistory::of(&self.model);
        let call = &mut history.calls().0[self.index];
        let is_local = || {
            Versions::with(&self.model, |it| it.lowest().is_some_and(|it| it < LINEARIZABLE_LISTS))
        };
        call.ending =
            match (result, self.epoch.filter(|it| Some(*it) == self.model.epoch_of(call.at))) {
                (Ok(_), _) if call.request == Request::List && is_local() => Ending::Unknown,
                (Ok(reply), Some(epoch)) => Ending::Done { epoch, return_ns, reply },
                (Err(status), _)
                    if never_sent(status)
                        || REFUSALS.iter().any(|it| status.message().contains(it)) =>
                {
                    Ending::Refused
                }
                _ => Ending::Unknown,
            };
    }
}

#[cfg(madsim)]
pub(crate) fn acknowledged(model: &Model) -> AcknowledgedChanges {
    let history = AdminHistory::of(model);
    let calls = history.calls();
    let updates = |is_done: bool| {
        calls.0.iter().filter_map(move |call| match call.request {
            Request::Update(id, _) if matches!(call.ending, Ending::Done { .. }) == is_done => {
                Some(id)
            }
            _ => None,
        })
    };
    let additions = calls.done().filter(|call| matches!(call.request, Request::Add { .. }));
    AcknowledgedChanges {
        added: additions.map(|call| call.reply.added).collect(),
        updated: updates(true).filter(|id| updates(false).all(|other| other != *id)).collect(),
    }
}

/// Checks the calls of a run that has ended. Returns the cases in the order of their times.
pub(crate) fn check(model: &Model, server: &Capabilities, records: &[Record]) -> Vec<Case> {
    let history = AdminHistory::of(model);
    let calls = history.calls();
    let mut cases = lists::check(&calls, server.promotes_learners);
    cases.extend(changes::check_accepted(&calls));
    cases.extend(changes::check_promotions(&calls, model));
    cases.extend(alarms::check(&calls, records, model));
    cases.sort_by_key(|it| it.at_ns);
    cases
}
