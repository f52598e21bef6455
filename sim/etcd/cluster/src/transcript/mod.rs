//! What a run does after the traffic and outside the history: the parts, steps and calls of the epilogue, the drills
//! and the check of the proxy's streams.
//!
//! No check reads it. It feeds the event listing, the page and the events that lead to a finding. Those are part of the
//! verdict, so every run records it, and messages are formatted only when they are shown.
#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs go on after the history"))]

mod call;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_checker::display::cut;
use mettle_observe::model::Model;
use mettle_reports::timeline::{Annotation, FaultSpan, Topic};
use mettle_reports::verdict::TimelineEvent;
use mettle_scenarios::kinds::Declaration;
use mettle_scenarios::kinds::shipped::RECOVERY_DRILL;
use mettle_world::member::Member;
use mettle_world::trace::{self, Trace};

pub(crate) use call::Connection;
use call::Message;

/// Only this many of the latest entries are kept.
const ENTRIES_MAX: usize = 20_000;
/// The most characters shown of an entry, except in the event listing.
const ENTRY_CHARS: usize = 300;

#[derive(Default)]
pub(crate) struct Transcript(Mutex<State>);

#[derive(Default)]
struct State {
    /// The tests and the steps of drills, each with its name as target.
    parts: Vec<FaultSpan>,
    entries: VecDeque<(u64, Entry)>,
    calls: u64,
    /// The machines of the drills, and since when each has been stopped (ns).
    machines: BTreeMap<Member, Option<u64>>,
    downtimes: Vec<Annotation>,
}

enum Entry {
    /// Something that the operator or the relay does.
    Step(Option<Member>, String),
    /// Something that follows from a step, such as an exit.
    Remark(Option<Member>, String),
    Message(Message),
}

impl Entry {
    fn text(&self) -> String {
        match self {
            Entry::Step(_, text) | Entry::Remark(_, text) => cut(text, ENTRY_CHARS),
            Entry::Message(message) => cut(&message.to_string(), ENTRY_CHARS),
        }
    }

    fn member(&self) -> Option<Member> {
        match self {
            Entry::Step(member, _) | Entry::Remark(member, _) => *member,
            Entry::Message(message) => message.member(),
        }
    }
}

fn downtime(member: Member, from_ns: u64, to_ns: u64) -> Annotation {
    Annotation::new(Topic::Stopped, Some(member.into()), from_ns..to_ns, "stopped".to_owned())
}

impl Transcript {
    pub(crate) fn of(model: &Model) -> Arc<Transcript> {
        model.shared(Transcript::default)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the parts that are activations of an action.
    pub(crate) fn parts(&self) -> Vec<FaultSpan> {
        let mut parts = self.state().parts.clone();
        parts.retain(|it| Declaration::named(&it.name).is_some());
        parts
    }

    /// Returns the time of the last thing that happened (ns), or 0.
    pub(crate) fn end_ns(&self) -> u64 {
        let state = self.state();
        let part = state.parts.last().map(|it| it.end_ns.unwrap_or(it.start_ns));
        part.max(state.entries.back().map(|it| it.0)).unwrap_or(0)
    }

    /// Returns the machines on which a drill has started a member.
    pub(crate) fn machines(&self) -> Vec<Member> {
        self.state().machines.keys().copied().collect()
    }

    pub(crate) fn annotations(&self) -> Vec<Annotation> {
        let state = self.state();
        let entries = state.entries.iter().map(|(at_ns, entry)| {
            let topic = if let Entry::Message(_) = entry { Topic::Call } else { Topic::Step };
            Annotation::new(topic, entry.member().map(u32::from), *at_ns..*at_ns, entry.text())
        });
        let stopped = state
            .machines
            .iter()
            .filter_map(|(member, since_ns)| Some(downtime(*member, (*since_ns)?, u64::MAX)));
        entries.chain(stopped).chain(state.downtimes.iter().cloned()).collect()
    }

    /// Returns the latest steps, requests and responses before a violation, and the latest steps on the member that
    /// it names. Empty unless it happened during a part.
    pub(crate) fn course(&self, at_ns: u64, named: Option<Member>) -> Vec<TimelineEvent> {
        let state = self.state();
        // The next part begins at the very time at which a violation ends this one.
        let part = state.parts.iter().rfind(|it| it.start_ns < at_ns);
        let Some(part) = part.filter(|it| it.end_ns.is_none_or(|end_ns| at_ns <= end_ns)) else {
            return Vec::new();
        };
        // A drill polls its members, so its steps say more than its calls.
        let (requests, responses) = if part.name == RECOVERY_DRILL.name { (1, 1) } else { (4, 2) };
        let (mut room, mut events) = ([2, 3, requests, responses], Vec::new());
        for (entry_ns, entry) in state.entries.iter().rev().filter(|it| it.0 <= at_ns) {
            let kind = match entry {
                Entry::Step(..) if room[0] > 0 && named.is_some() && entry.member() == named => 0,
                _ if *entry_ns < part.start_ns => continue,
                Entry::Step(..) => 1,
                Entry::Message(it) if !it.is_from_proxy() => 2 + usize::from(!it.is_request()),
                Entry::Message(_) | Entry::Remark(..) => continue,
            };
            if room[kind] > 0 {
                room[kind] -= 1;
                events.push(TimelineEvent { at_ns: *entry_ns, words: entry.text(), record: None });
            }
        }
        events.reverse();
        events
    }
}

/// Adds to a run's transcript, and to its event listing. This does not affect the run or its event hash.
#[derive(Clone)]
pub(crate) struct Writer {
    pub(crate) transcript: Arc<Transcript>,
    pub(crate) trace: Trace,
    pub(crate) now_ns: Arc<dyn Fn() -> u64 + Send + Sync>,
}

impl Writer {
    /// Ends the current part, and begins the part `name` of the action or phase `kind`, with this fault id.
    pub(crate) fn begin(&self, id: u32, kind: &str, name: String) {
        self.end();
        let start_ns = (self.now_ns)();
        self.trace.tell(start_ns, None, trace::Topic::Fault, format_args!("{kind}: {name} begins"));
        let part = FaultSpan {
            id,
            name: kind.to_owned(),
            target: name,
            members: Vec::new(),
            sides: None,
            start_ns,
            end_ns: None,
        };
        self.transcript.state().parts.push(part);
    }

    pub(crate) fn end(&self) {
        if let Some(part) = self.transcript.state().parts.last_mut() {
            part.end_ns.get_or_insert((self.now_ns)());
        }
    }

    pub(crate) fn step(&self, member: impl Into<Option<Member>>, text: String) {
        self.add(Entry::Step(member.into(), text));
    }

    pub(crate) fn remark(&self, member: impl Into<Option<Member>>, text: String) {
        self.add(Entry::Remark(member.into(), text));
    }

    /// Records that a member of a drill has started or stopped.
    pub(crate) fn set_running(&self, member: Member, is_running: bool) {
        let (mut state, now_ns) = (self.transcript.state(), (self.now_ns)());
        if let Some(Some(since_ns)) = state.machines.insert(member, (!is_running).then_some(now_ns))
        {
            state.downtimes.push(downtime(member, since_ns, now_ns));
        }
    }

    fn add(&self, entry: Entry) {
        let now_ns = (self.now_ns)();
        if self.trace.is_listed() {
            let (topic, text) = match &entry {
                Entry::Message(message) => (trace::Topic::Rpc, message.to_string()),
                Entry::Step(_, text) | Entry::Remark(_, text) => {
                    (trace::Topic::Fault, text.clone())
                }
            };
            self.trace.tell(now_ns, entry.member(), topic, format_args!("{text}"));
        }
        let entries = &mut self.transcript.state().entries;
        if entries.len() == ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back((now_ns, entry));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use mettle_world::trace::Keep;

    use super::*;

    /// Returns a writer whose clock advances whenever it is read.
    pub(super) fn writer() -> Writer {
        let clock = AtomicU64::new(1);
        let now_ns = Arc::new(move || clock.fetch_add(1, Ordering::Relaxed));
        Writer { transcript: Arc::default(), trace: Trace::new(Keep::Nothing), now_ns }
    }

    #[test]
    fn a_course_has_the_start_of_the_member_that_fails() {
        let writer = writer();
        writer.begin(1, "recovery_drill", "found".to_owned());
        writer.step(Member::new(33), "start m33".to_owned());
        writer.step(Member::new(32), "start m32".to_owned());
        writer.begin(1, "recovery_drill", "damage@9".to_owned());
        (1..=5).for_each(|it| writer.step(Member::new(31), format!("write {it} at m31")));
        writer.remark(Member::new(33), "m33 exited".to_owned());
        let course = writer.transcript.course(u64::MAX, Some(Member::new(33)));
        let course: Vec<_> = course.iter().map(|it| &it.words).collect();
        assert_eq!(course, ["start m33", "write 3 at m31", "write 4 at m31", "write 5 at m31"]);
        assert_eq!(writer.transcript.course(0, None), []);
    }

    #[test]
    fn a_member_is_stopped_until_its_next_start() {
        let writer = writer();
        for is_running in [true, false, true, false] {
            writer.set_running(Member::new(31), is_running);
        }
        let annotations = writer.transcript.annotations();
        let periods: Vec<_> = annotations.iter().map(|it| (it.from_ns, it.to_ns)).collect();
        assert_eq!(periods, [(4, u64::MAX), (2, 3)]);
    }
}
