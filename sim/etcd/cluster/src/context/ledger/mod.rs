//! Tracks whether each planned fault fired and had an observable effect, and which availability checks it waives.

mod effects;
mod exemptions;
mod impairments;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_checker::service::{Exemption, Impact, Scope};
use mettle_observe::model::{Impairment, Model};
use mettle_plans::target::ResolvedTarget;
use mettle_reports::timeline::FaultSpan;
#[cfg(madsim)]
use mettle_reports::timeline::Leadership;
use mettle_scenarios::directed::DirectedTest;
#[cfg(madsim)]
use mettle_scenarios::fault::{MemberState, is_switch};
use mettle_scenarios::plan::PlannedFault;
#[cfg(madsim)]
use mettle_world::disk::DiskHandle;
use mettle_world::member::Member;

pub use effects::Effect;
pub(crate) use exemptions::{cuts_power, numbers, of_member};

/// The record of a run's faults and exemptions. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct FaultLedger(Arc<Mutex<State>>, Model);

#[derive(Debug, Default)]
struct State {
    spans: Vec<FaultSpan>,
    /// Each exemption, with the event that ends it if it is open-ended.
    exemptions: Vec<(Option<Until>, Exemption)>,
    /// The index in `spans` of the directed test that is running.
    test: Option<usize>,
    skipped: BTreeSet<u32>,
    /// Why each action or directed test did not run.
    reasons: BTreeMap<u32, String>,
    /// The impairments that end with each span.
    impaired: BTreeMap<usize, Vec<(Member, Impairment)>>,
    struck: BTreeMap<u32, Vec<Member>>,
    effects: BTreeMap<u32, Vec<Effect>>,
    /// The members that each fault with an effect has affected. Known once the run has ended.
    affected: BTreeMap<u32, BTreeSet<u32>>,
    #[cfg(madsim)]
    counters: BTreeMap<String, u64>,
}

/// The event that ends an open exemption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    /// The fault with this index in `spans` is healed.
    Healed(usize),
    #[cfg(madsim)]
    Promoted(Member),
}

/// A handle to one activation of a fault.
#[derive(Clone, Copy, Debug)]
pub struct Span(usize);

/// Names the members or the client process that a fault hits.
pub(crate) fn target_name(planned: &PlannedFault, resolved: &ResolvedTarget) -> String {
    planned.target.client().map_or_else(|| resolved.to_string(), String::from)
}

impl FaultLedger {
    pub(crate) fn new(model: Model) -> FaultLedger {
        FaultLedger(Arc::default(), model)
    }

    pub(crate) fn model(&self) -> &Model {
        &self.1
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that an action begins, and opens its exemptions.
    pub(crate) fn begin(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        sides: Option<String>,
        now_ns: u64,
    ) -> Span {
        let mut state = self.state();
        let id = planned.id;
        state.struck.insert(id, resolved.group.clone());
        let place = state.spans.len();
        let impaired = impairments::record(self.model(), planned, &resolved.group, now_ns);
        state.impaired.insert(place, impaired);
        let earned = exemptions::of(planned, resolved, now_ns).into_iter();
        state.exemptions.extend(earned.map(|it| (Some(Until::Healed(place)), it)));
        state.spans.push(FaultSpan {
            id,
            name: planned.fault.word().to_owned(),
            target: target_name(planned, resolved),
            members: if planned.target.client().is_some() {
                Vec::new()
            } else {
                resolved.members()
            },
            sides,
            start_ns: now_ns,
            end_ns: None,
        });
        Span(place)
    }

    /// Records that a fault is healed.
    pub fn healed(&self, span: Span, now_ns: u64) {
        self.state().spans[span.0].end_ns = Some(now_ns);
        let impaired = self.state().impaired.remove(&span.0);
        for (member, what) in impaired.into_iter().flatten() {
            self.model().restore(member, what, now_ns);
        }
        self.each_until(Until::Healed(span.0), |exemption| exemption.interval.end = now_ns);
    }

    /// Keeps the clients that a fault affected exempt until `at_ns`, when they notice their dead connections.
    pub fn noticed(&self, span: Span, at_ns: u64) {
        self.each_until(Until::Healed(span.0), |Exemption { scope, interval, .. }| {
            if matches!(scope, Scope::Clients(_)) {
                interval.end = interval.end.max(at_ns);
            }
        });
    }

    /// Makes the exemptions of fault `id` begin when it fired, or removes them if it never did.
    #[cfg(madsim)]
    pub(crate) fn exempt_only_from(&self, id: u32, fired_ns: Option<u64>) {
        self.state().exemptions.retain_mut(|(_, Exemption { interval, cause, .. })| {
            if cause.fault != Some(id) {
                return true;
            }
            fired_ns.inspect(|fired_ns| interval.start = *fired_ns).is_some()
        });
    }

    fn each_until(&self, until: Until, mut change: impl FnMut(&mut Exemption)) {
        let mut state = self.state();
        let open = state.exemptions.iter_mut().filter(|(own, _)| *own == Some(until));
        open.for_each(|(_, exemption)| change(exemption));
    }

    fn exempt(&self, exemption: Exemption) {
        self.state().exemptions.push((None, exemption));
    }

    pub(crate) fn exempt_outage(&self, member: Member, interval: Range<u64>, what: &str) {
        self.exempt(of_member(member, interval, what, Impact::Outage));
    }

    /// Exempts the clients of the proxy and the library.
    #[cfg(madsim)]
    pub(crate) fn exempt_indirect(&self, interval: Range<u64>, what: String) {
        let of_none = Exemption::of_members(Vec::new(), interval, what, Impact::Outage);
        self.exempt(Exemption { scope: Scope::Clients(vec![0]), ..of_none });
    }

    /// Opens the interval of a directed test in the timeline.
    pub(crate) fn test_began(&self, test: DirectedTest, start_ns: u64) {
        let (id, name, mut state) = (test.id(), test.name().to_owned(), self.state());
        state.test = Some(state.spans.len());
        state.spans.push(FaultSpan {
            id,
            name,
            target: String::new(),
            members: Vec::new(),
            sides: None,
            start_ns,
            end_ns: None,
        });
        drop(state);
        for member in self.model().members() {
            self.test_impairs(member, &[Impairment::Targeted], start_ns);
        }
    }

    /// Records impairments that last until the current directed test ends.
    pub(crate) fn test_impairs(&self, member: Member, kinds: &[Impairment], now_ns: u64) {
        let mut state = self.state();
        let index = state.test.expect("a directed test is running");
        for &what in kinds {
            self.model().impair(member, what, now_ns);
            state.impaired.entry(index).or_default().push((member, what));
        }
    }

    /// Closes the interval of the current directed test, or removes it if the test was skipped.
    pub(crate) fn test_ended(&self, now_ns: u64, is_skipped: bool) {
        let Some(index) = self.state().test.take() else { return };
        self.healed(Span(index), now_ns);
        let mut state = self.state();
        for member in self.model().members() {
            self.model().restore(member, Impairment::Stalled, now_ns);
        }
        if is_skipped && index + 1 == state.spans.len() {
            state.spans.pop();
        }
    }

    /// Exempts members that the current directed test disturbed.
    pub(crate) fn froze(&self, members: &[Member], from_ns: u64, to_ns: u64) {
        let test = self.state().test;
        let test = test.map(|index| format!("directed test {}", self.state().spans[index].name));
        let what = test.unwrap_or_else(|| "freeze".to_owned());
        self.exempt(Exemption::of_members(numbers(members), from_ns..to_ns, what, Impact::Outage));
    }

    /// Exempts a member that is down while its version changes.
    #[cfg(madsim)]
    pub fn restarted(&self, member: Member, from_ns: u64, to_ns: u64) {
        self.exempt_outage(member, from_ns..to_ns, "version change");
    }

    /// Exempts a member during a maintenance call that may change the leader.
    pub fn asked(&self, what: &str, member: Member, from_ns: u64, to_ns: u64) {
        self.exempt(of_member(member, from_ns..to_ns, what, Impact::Transfer));
    }

    /// Exempts members during disk stalls that are too long for any server to hide.
    #[cfg(madsim)]
    pub fn stalled(&self, disks: &DiskHandle, members: u32) {
        for member in Member::all(members) {
            for stall in disks.with(member, |volume, _| volume.stalls().to_vec()) {
                self.exempt(of_member(member, stall, "disk stall", Impact::Slowdown));
            }
        }
    }

    /// Exempts a link while its members detect that a connection is corrupt. A flipped bit can take effect long after its
    /// fault: a lost HTTP/2 window update stalls the sender only once the old window is used up.
    #[cfg(madsim)]
    pub(crate) fn exempt_corrupted(&self, net: &mettle_world::net::NetHandle, election_ms: u64) {
        /// The time allowed to detect the stall and close the connection, in election timeouts.
        const DETECTION: u64 = 4;
        let detection_ns = DETECTION * election_ms * mettle_scenarios::time::MILLISECOND;
        for ([from, to], time) in net.corrupted_connections() {
            let (Some(from), Some(to)) = (from.member(), to.member()) else { continue };
            let time = time.start.max(time.end.saturating_sub(detection_ns))..time.end;
            let scope = Scope::links(numbers(&[from]), numbers(&[to]));
            let exemption = of_member(from, time, "corrupted connection", Impact::Slowdown);
            self.exempt(Exemption { scope, ..exemption });
        }
    }

    /// Exempts a leader at the moment its disk becomes full. The fault leaves some free space at first, so the time
    /// allowed for an election counts from that moment and not from the start of the fault.
    #[cfg(madsim)]
    pub fn filled(&self, disks: &DiskHandle, members: u32, leaders: &[Leadership]) {
        for member in Member::all(members) {
            for at_ns in disks.with(member, |volume, _| volume.filled()) {
                let leader = leaders.iter().rfind(|leader| leader.at_ns <= at_ns);
                if leader.is_some_and(|leader| leader.member == u32::from(member)) {
                    self.exempt_outage(member, at_ns..at_ns, "full disk");
                }
            }
        }
    }

    /// Exempts a learner until its promotion, because it does not count towards a quorum.
    #[cfg(madsim)]
    pub fn learns(&self, member: Member, from_ns: u64) {
        let exemption = of_member(member, from_ns..u64::MAX, "learner phase", Impact::Outage);
        self.state().exemptions.push((Some(Until::Promoted(member)), exemption));
    }

    /// Ends the exemption of a learner.
    #[cfg(madsim)]
    pub fn votes(&self, member: Member, now_ns: u64) {
        self.each_until(Until::Promoted(member), |it| {
            it.interval.end = it.interval.end.min(now_ns);
        });
    }

    /// Adds a condition under which fault `id` counts as effective.
    pub fn effect(&self, id: u32, effect: Effect) {
        self.state().effects.entry(id).or_default().push(effect);
    }

    /// Adds to a counter that the verdict reports under `seen`.
    #[cfg(madsim)]
    pub(crate) fn count(&self, name: String, count: u64) {
        *self.state().counters.entry(name).or_default() += count;
    }

    /// Counts the start of a fault once for each state that a member is in, and for each fault that is still active.
    #[cfg(madsim)]
    pub(crate) fn count_pairs(&self, fault: &str, states: &[MemberState], now_ns: u64) {
        if is_switch(fault) {
            return;
        }
        let faults = self.spans().into_iter().filter(|it| !is_switch(&it.name));
        let active = faults.filter(|it| it.end_ns.is_none_or(|end_ns| end_ns > now_ns));
        let active = active.map(|span| format!("{fault} during {}", span.name));
        let states = states.iter().map(|state| format!("{fault} during state:{}", state.word()));
        states.chain(active).for_each(|pair| self.count(pair, 1));
    }

    #[cfg(madsim)]
    pub(crate) fn take_counters(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut self.state().counters)
    }

    /// Returns the members whose files a fault replaced, each with the earliest time at which it could restart (ns).
    pub fn started(&self) -> Vec<(Member, u64)> {
        let state = self.state();
        let started = state.effects.values().flatten().filter_map(|effect| match *effect {
            Effect::Started { member, since_ns } => Some((member, since_ns)),
            _ => None,
        });
        started.collect()
    }

    /// Records that a fault was skipped, for example because it had no target or would exceed the fault budget.
    pub fn skipped(&self, id: u32) {
        self.state().skipped.insert(id);
    }

    pub(crate) fn skip(&self, id: u32, reason: &str) {
        self.skipped(id);
        self.explain(id, reason);
    }

    /// Records why an action or a directed test did not run.
    pub(crate) fn explain(&self, id: u32, reason: &str) {
        self.state().reasons.insert(id, reason.to_owned());
    }

    pub(crate) fn reason(&self, id: u32) -> Option<String> {
        self.state().reasons.get(&id).cloned()
    }

    /// Returns the members that a fault affected. Empty until the fault fires.
    pub fn struck(&self, id: u32) -> Vec<Member> {
        self.state().struck.get(&id).cloned().unwrap_or_default()
    }

    /// Returns the interval of each fault activation.
    pub fn spans(&self) -> Vec<FaultSpan> {
        self.state().spans.clone()
    }

    /// Returns the exemptions from the availability checks so far.
    pub fn exemptions(&self) -> Vec<Exemption> {
        self.state().exemptions.iter().map(|(_, exemption)| exemption.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{PutRequest, PutResponse, Request, Response};
    use mettle_scenarios::fault::{Fault, Group, ProcessFault, Target};
    use mettle_scenarios::plan::PlannedFault;
    use mettle_world::clock::Now;
    use mettle_world::disk::{DiskConfig, DiskHandle};
    use mettle_world::stream::Streams;
    use mettle_world::trace::{Keep, Trace};

    use super::*;
    use crate::client::recorder::{CallResult, Recorder};

    fn planned(id: u32, fault: ProcessFault) -> PlannedFault {
        let target = Target::Group(Group::Any);
        let (name, start) = (None, None);
        let fault = Fault::Process(fault);
        PlannedFault { id, fault, target, at_ns: 5, duration_ns: 10, name, start }
    }

    fn disks() -> DiskHandle {
        let trace = Trace::new(Keep::Nothing);
        DiskHandle::new(Streams::new(1), DiskConfig::default(), Now::new(|| 0), trace)
    }

    #[test]
    fn every_fault_of_the_plan_is_counted_and_has_at_most_one_effect() {
        let ledger = FaultLedger::default();
        let plan = [planned(1, ProcessFault::Kill), planned(2, ProcessFault::Pause)];
        let (group, rest) = (vec![Member::new(2)], vec![Member::new(1)]);
        let resolved = ResolvedTarget { group, rest, link: false };
        let span = ledger.begin(&plan[0], &resolved, None, 5);
        ledger.effect(1, Effect::Seen);
        ledger.effect(1, Effect::Seen);
        let counts = ledger.counts(&plan, &Recorder::default(), &disks(), &|_, _| false);
        let counts = counts.iter().map(|count| (count.armed, count.fired, count.effect));
        assert_eq!(counts.collect::<Vec<_>>(), [(1, 1, 1), (1, 0, 0)]);
        assert_eq!((ledger.struck(1), ledger.struck(2)), (vec![Member::new(2)], Vec::new()));
        assert_eq!(ledger.spans()[0].end_ns, None, "the fault is still active");
        ledger.healed(span, 15);
        let spans = ledger.spans();
        assert_eq!((spans[0].start_ns, spans[0].end_ns), (5, Some(15)));
        assert_eq!((spans[0].name.as_str(), spans[0].target.as_str()), ("kill", "m2"));
        let [strike] = &ledger.exemptions()[..] else { panic!("expected exactly one exemption") };
        assert_eq!((&strike.scope, &strike.interval), (&Scope::Members(vec![2]), &(5..15)));
    }

    #[test]
    fn an_effect_may_turn_out_when_the_run_is_over() {
        let (ledger, recorder) = (FaultLedger::default(), Recorder::default());
        let member = Member::new(1);
        let plan = [planned(1, ProcessFault::Kill), planned(2, ProcessFault::Pause)];
        ledger.effect(1, Effect::Served { member, since_ns: 20 });
        ledger.effect(2, Effect::Missed { member, from_ns: 5, to_ns: 15 });
        ledger.effect(1, Effect::Started { member, since_ns: 30 });
        let effects = |recorder: &Recorder| {
            let counts = ledger.counts(&plan, recorder, &disks(), &|_, since_ns| since_ns < 30);
            counts.iter().map(|count| count.effect).collect::<Vec<_>>()
        };
        assert_eq!(effects(&recorder), [0, 0]);
        let left = recorder.called(1, member, 9, Request::Put(PutRequest::default()));
        recorder.waits(left, 1_000, true);
        assert_eq!(effects(&recorder), [0, 0], "a call that the client abandons does not count");
        recorder.called(1, member, 10, Request::Put(PutRequest::default()));
        assert_eq!(effects(&recorder), [0, 1], "a call during the pause got no response");
        let id = recorder.called(2, member, 30, Request::Put(PutRequest::default()));
        let answer = Response::Put(PutResponse::default());
        recorder.ended(id, 31, &CallResult::Answered(answer));
        assert_eq!(effects(&recorder), [1, 1], "the member responded after its restart");
        assert_eq!(ledger.affected_members()[&2], BTreeSet::from([1]));
    }
}
