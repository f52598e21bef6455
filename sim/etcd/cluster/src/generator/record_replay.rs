//! Records a generated workload (the *tape*), or replays a recorded one instead of generating it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use mettle_scenarios::tape::{SkippedStart, Step, StepName, StepPurpose, Tape, Watch};
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use serde::Deserialize as _;

use super::reference::{read, written};
use super::{
    CallTimeout, ClientView, Generator, LaneNumber, Operation, Own, RangeRpc, WatchPlan, Watcher,
    When,
};

/// Records the workload, if recording is enabled. Clones write to the same recording.
#[derive(Clone, Debug)]
pub struct WorkloadRecorder(Option<Arc<Mutex<Recording>>>);

/// The workload so far, and what the clients are about to do.
///
/// A panic ends a run while clients wait. Their replay must wait too: a task that ends instead changes the schedule.
#[derive(Debug, Default)]
struct Recording {
    tape: Tape,
    /// The steps that closed-loop lanes wait to send, by client and lane.
    planned: BTreeMap<(u16, u16), Step>,
    /// The starts (ns) that open-loop clients wait for, by client.
    scheduled: BTreeMap<u16, u64>,
    /// The starts (ns) that open-loop lanes have yet to draw an operation for, by client and lane.
    assigned: BTreeMap<(u16, u16), u64>,
}

impl Recording {
    fn finish(self) -> Tape {
        let Recording { mut tape, planned, scheduled, assigned } = self;
        for ((client, lane), at_ns) in assigned {
            let is_own = |it: &&Step| it.name.client == client && it.name.lane == lane;
            let ordinal = tape.steps.iter().rfind(is_own).map_or(1, |it| it.name.ordinal + 1);
            tape.steps.push(placeholder(StepName { client, lane, ordinal }, at_ns));
        }
        let sent = tape.steps.len();
        tape.steps.extend(planned.into_values());
        tape.steps[sent..].sort_by_key(|step| step.at_ns);
        tape.skipped
            .extend(scheduled.into_iter().map(|(client, at_ns)| SkippedStart { client, at_ns }));
        tape
    }
}

/// Returns a read that only serves to wake its lane, because the run ends before it is sent.
fn placeholder(name: StepName, at_ns: u64) -> Step {
    Step {
        name,
        member: 1,
        at_ns,
        deadline_ns: SECOND,
        hurried: false,
        abandoned_ns: None,
        aim: StepPurpose::Answer,
        op: "range".to_owned(),
        request: serde_json::json!({ "key": "k" }),
    }
}

impl WorkloadRecorder {
    /// Creates a workload recorder, which does nothing unless `wanted` is true.
    pub fn new(wanted: bool) -> WorkloadRecorder {
        WorkloadRecorder(wanted.then(Arc::default))
    }

    /// Converts `operation` to its recorded form, or returns `None` if recording is disabled.
    /// [`WorkloadRecorder::called`] sets the member later.
    pub fn step(&self, operation: &Operation, seen: &ClientView, at_ns: u64) -> Option<Step> {
        self.0.as_ref()?;
        let Operation { name, patience, aim, .. } = *operation;
        let CallTimeout { deadline_ns, hurried, abandoned_ns } = patience;
        let (op, request) = written(&operation.request, seen);
        Some(Step { name, member: 0, at_ns, deadline_ns, hurried, abandoned_ns, aim, op, request })
    }

    /// Records that a closed-loop lane waits to send `step`, for now to `member`.
    pub(crate) fn planned(&self, step: &Step, member: Member) {
        self.write(|recording| {
            let step = Step { member: member.into(), ..step.clone() };
            recording.planned.insert((step.name.client, step.name.lane), step);
        });
    }

    /// Records that an open-loop client waits for its start at `at_ns`.
    pub(crate) fn scheduled(&self, client: ClientNumber, at_ns: u64) {
        self.write(|recording| {
            recording.scheduled.insert(client.get(), at_ns);
        });
    }

    /// Records that an open-loop client passed its start at `at_ns` to `lane`.
    pub(crate) fn assigned(&self, client: ClientNumber, lane: u16, at_ns: u64) {
        self.write(|recording| {
            recording.scheduled.remove(&client.get());
            recording.assigned.insert((client.get(), lane), at_ns);
        });
    }

    /// Records that `step` was sent to `member`.
    pub fn called(&self, step: Option<Step>, member: Member) {
        if let Some(step) = step {
            self.write(|recording| {
                let lane = (step.name.client, step.name.lane);
                recording.planned.remove(&lane);
                recording.assigned.remove(&lane);
                recording.tape.steps.push(Step { member: member.into(), ..step });
            });
        }
    }

    /// Records that an open-loop client skipped its scheduled call at `at_ns`.
    pub fn skipped(&self, client: ClientNumber, at_ns: u64) {
        let client = client.get();
        self.write(|recording| {
            recording.scheduled.remove(&client);
            recording.tape.skipped.push(SkippedStart { client, at_ns });
        });
    }

    fn watch(&self, watcher: &Watcher, at_ns: u64, plan: &WatchPlan) {
        self.write(|recording| {
            let watch = serde_json::to_value(plan).expect("a watch plan serializes to JSON");
            let (number, ordinal, member) =
                (watcher.number as u16, watcher.ordinal, plan.member.into());
            recording.tape.watches.push(Watch { watcher: number, ordinal, member, at_ns, watch });
        });
    }

    fn write(&self, write: impl FnOnce(&mut Recording)) {
        if let Some(recording) = &self.0 {
            write(&mut recording.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }

    /// Takes the recorded workload.
    pub fn take(&self) -> Option<Tape> {
        let mut recording = self.0.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner);
        let mut tape = std::mem::take(&mut *recording).finish();
        // These steps are all recorded at the start.
        if !tape.steps.iter().all(Step::is_of_keys) {
            tape.steps.sort_by_key(|step| step.at_ns);
        }
        Some(tape)
    }
}

/// The source of the operations of one sequential client process (a lane).
#[derive(Debug)]
pub enum Source {
    /// The random workload generator.
    Drawn(Box<Generator>),
    /// A custom workload supplied by a test.
    Own(Own),
    /// A recorded workload.
    Taped(std::vec::IntoIter<Step>),
}

impl Source {
    /// Returns a source that replays the recorded steps of `lane`.
    pub fn taped(tape: &Tape, lane: LaneNumber) -> Source {
        let own = |step: &&Step| step.is_of_keys() && lane.step(step.name.ordinal) == step.name;
        let mut steps: Vec<Step> = tape.steps.iter().filter(own).cloned().collect();
        steps.sort_by_key(|step| step.name);
        Source::Taped(steps.into_iter())
    }

    /// Returns the next operation, or `None` when a recorded workload is exhausted.
    pub fn next_operation(&mut self, seen: &ClientView) -> Option<Operation> {
        match self {
            Source::Drawn(generator) => Some(generator.next_operation(seen)),
            Source::Own(own) => Some(own.next_operation()),
            Source::Taped(steps) => {
                Some(operation(&steps.next()?, seen).expect("the recorded workload was validated"))
            }
        }
    }

    /// Returns the RPC that the next operation must use, if it is a recorded range that names one.
    pub(crate) fn next_rpc(&self) -> Option<RangeRpc> {
        let Source::Taped(steps) = self else { return None };
        rpc(steps.as_slice().first()?).expect("the recorded workload was validated")
    }

    /// Passes the response to an operation back to its source.
    pub fn hear(&mut self, operation: &Operation, answer: &mettle_checker::history::Response) {
        match self {
            Source::Drawn(generator) => generator.hear(operation, answer),
            Source::Own(own) => own.hear(operation, answer),
            Source::Taped(_) => {}
        }
    }
}

fn operation(step: &Step, seen: &ClientView) -> Result<Operation, String> {
    let Step { deadline_ns, hurried, abandoned_ns, .. } = *step;
    let mut request = step.request.clone();
    if let Some((fields, _)) = request.as_object_mut().zip(rpc(step)?) {
        fields.remove(RangeRpc::KEY);
    }
    Ok(Operation {
        name: step.name,
        when: When::At(step.at_ns),
        member: Some(Member::of(step.member)),
        request: read(&step.op, request, seen)?,
        patience: CallTimeout { deadline_ns, hurried, abandoned_ns },
        aim: step.aim,
    })
}

/// Returns the RPC that a recorded range names.
fn rpc(step: &Step) -> Result<Option<RangeRpc>, String> {
    let name = step.request.get(RangeRpc::KEY).filter(|_| step.op == "range");
    name.map(RangeRpc::deserialize).transpose().map_err(|error| format!("`rpc`: {error}"))
}

/// The source of a watch client's streams.
#[derive(Debug)]
pub enum Watches {
    /// Randomly generated streams, which are recorded if recording is enabled.
    Drawn(Box<Watcher>, WorkloadRecorder),
    /// A recorded workload.
    Taped(std::vec::IntoIter<Watch>),
}

impl Watches {
    /// Returns a source that replays the recorded streams of watch client `watcher`.
    pub fn taped(tape: &Tape, watcher: u16) -> Watches {
        let own = tape.watches.iter().filter(|watch| watch.watcher == watcher);
        let mut watches: Vec<Watch> = own.cloned().collect();
        watches.sort_by_key(|watch| watch.ordinal);
        Watches::Taped(watches.into_iter())
    }

    /// Returns the start time of the next stream, no earlier than `now_ns`, or `None` if there are no more.
    pub fn next_ns(&self, now_ns: u64) -> Option<u64> {
        match self {
            Watches::Drawn(..) => Some(now_ns),
            Watches::Taped(watches) => Some(watches.as_slice().first()?.at_ns.max(now_ns)),
        }
    }

    /// Returns the plan for the next stream, or `None` if there are no more.
    pub fn next_watch(&mut self, now_ns: u64) -> Option<WatchPlan> {
        match self {
            Watches::Drawn(watcher, workload_recorder) => {
                let plan = watcher.next_watch();
                workload_recorder.watch(watcher, now_ns, &plan);
                Some(plan)
            }
            Watches::Taped(watches) => {
                Some(watch_plan(&watches.next()?).expect("the recorded workload was validated"))
            }
        }
    }
}

fn watch_plan(watch: &Watch) -> Result<WatchPlan, serde_json::Error> {
    let plan = WatchPlan::deserialize(&watch.watch)?;
    Ok(WatchPlan { member: Member::of(watch.member), ..plan })
}

/// Validates a recorded workload. The error names the first invalid step or watch and the reason.
pub fn check(tape: &Tape) -> Result<(), String> {
    let nothing = ClientView::default();
    let mut names = std::collections::BTreeSet::new();
    for step in &tape.steps {
        let wrong = |why: String| format!("step {}: {why}", step.name);
        if step.name.client == 0 || !names.insert(step.name) {
            return Err(wrong("the step name is a duplicate, or its client number is 0".into()));
        }
        if step.is_access() {
            super::access::Operation::of(step).map_err(wrong)?;
        } else if step.is_cache() {
            super::cache::Operation::of(step).map_err(wrong)?;
        } else if step.is_rpc() {
            super::rpc::Call::of(step).map_err(wrong)?;
        } else {
            operation(step, &nothing).map_err(wrong)?;
        }
    }
    for watch in &tape.watches {
        let Watch { watcher, ordinal, .. } = watch;
        watch_plan(watch).map_err(|why| format!("watch {ordinal} of watcher {watcher}: {why}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::watch::Start;
    use super::*;

    #[test]
    fn a_recording_includes_what_clients_wait_for() {
        let recorder = WorkloadRecorder::new(true);
        let step = |name: &str, at_ns| placeholder(name.parse().unwrap(), at_ns);
        let (member, open) = (Member::first(), ClientNumber::traffic(2));
        recorder.planned(&step("1.1", 1), member);
        recorder.called(Some(step("1.1", 1)), member);
        recorder.planned(&step("1l1.1", 9), member);
        recorder.assigned(open, 0, 2);
        recorder.called(Some(step("2.1", 2)), member);
        recorder.assigned(open, 0, 3);
        recorder.scheduled(open, 8);
        let tape = recorder.take().unwrap();
        assert_eq!(tape.steps, [step("1.1", 1), step("2.1", 2), step("2.2", 3), step("1l1.1", 9)]);
        assert_eq!(tape.skipped, [SkippedStart { client: 2, at_ns: 8 }]);
        assert_eq!(check(&tape), Ok(()));
    }

    #[test]
    fn a_range_may_name_its_rpc() {
        let read = |name: &str| {
            let request = serde_json::json!({ "key": "k", "rpc": name });
            let step = Step { request, ..placeholder("1.1".parse().unwrap(), 0) };
            operation(&step, &ClientView::default()).and_then(|_| rpc(&step))
        };
        assert_eq!(read("RangeStream"), Ok(Some(RangeRpc::RangeStream)));
        assert!(read("Stream").unwrap_err().contains("expected `Range` or `RangeStream`"));
    }

    #[test]
    fn a_watch_needs_only_its_request() {
        let watch = serde_json::json!({ "request": { "key": "a" } });
        let watch = Watch { watcher: 0, ordinal: 1, member: 1, at_ns: 0, watch };
        let plan = watch_plan(&watch).unwrap();
        assert_eq!((plan.start, plan.listen_ns), (Start::Now, 5_000_000_000));
    }
}
