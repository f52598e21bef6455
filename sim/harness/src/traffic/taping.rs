//! The tape of a run: written while operations are drawn, or read instead of drawing any.

use std::sync::{Arc, Mutex, PoisonError};

use mettle_scenarios::tape::{SkippedStart, Step, StepName, Tape, Watch};
use serde::Deserialize as _;

use super::reference::{read, written};
use super::{Generator, LaneNumber, Operation, Own, Patience, Seen, WatchPlan, Watcher, When};
use crate::host::ClientNumber;
use crate::member::Member;

/// Takes down what clients do, if anybody wants to know; clones write to the same tape.
#[derive(Clone, Debug)]
pub struct Taping(Option<Arc<Mutex<Tape>>>);

impl Taping {
    /// With a tape, or without.
    pub fn new(wanted: bool) -> Taping {
        Taping(wanted.then(Arc::default))
    }

    /// An operation as the tape has it, for a client that has seen this and calls at a time. Whom it
    /// calls is still to come.
    pub fn step(&self, operation: &Operation, seen: &Seen, at_ns: u64) -> Option<Step> {
        self.0.as_ref()?;
        let Operation { name, request, patience, aim, .. } = operation;
        let Patience { deadline_ns, hurried, abandoned_ns } = *patience;
        let (op, request) = written(request, seen);
        Some(Step {
            name: *name,
            member: 0,
            at_ns,
            deadline_ns,
            hurried,
            abandoned_ns,
            aim: *aim,
            op,
            request,
        })
    }

    /// A step is called at this member now.
    pub fn called(&self, step: Option<Step>, member: Member) {
        if let Some(step) = step {
            self.write(|tape| tape.steps.push(Step { member: member.into(), ..step }));
        }
    }

    /// Nothing is called at a start of an open loop.
    pub fn skipped(&self, client: ClientNumber, at_ns: u64) {
        let client = client.get();
        self.write(|tape| tape.skipped.push(SkippedStart { client, at_ns }));
    }

    fn watch(&self, watcher: &Watcher, at_ns: u64, plan: &WatchPlan) {
        self.write(|tape| {
            let watch = serde_json::to_value(plan).expect("a watch is JSON");
            let (number, ordinal, member) =
                (watcher.number as u16, watcher.ordinal, plan.member.into());
            tape.watches.push(Watch { watcher: number, ordinal, member, at_ns, watch });
        });
    }

    fn write(&self, write: impl FnOnce(&mut Tape)) {
        if let Some(tape) = &self.0 {
            write(&mut tape.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }

    /// Hands the tape over.
    pub fn take(&self) -> Option<Tape> {
        let tape = self.0.as_ref()?;
        Some(std::mem::take(&mut tape.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

/// Where a lane's operations come from.
#[derive(Debug)]
pub enum Source {
    /// They are drawn.
    Drawn(Box<Generator>),
    /// A test brings them.
    Own(Own),
    /// They stand on a tape.
    Taped(std::vec::IntoIter<Step>),
}

impl Source {
    /// The steps of a lane.
    pub fn taped(tape: &Tape, lane: LaneNumber) -> Source {
        let own = |step: &&Step| lane.step(step.name.ordinal) == step.name;
        let mut steps: Vec<Step> = tape.steps.iter().filter(own).cloned().collect();
        steps.sort_by_key(|step| step.name);
        Source::Taped(steps.into_iter())
    }

    /// The next operation of a client that has seen this; nothing when the tape has no more.
    pub fn next_operation(&mut self, seen: &Seen) -> Option<Operation> {
        match self {
            Source::Drawn(generator) => Some(generator.next_operation(seen)),
            Source::Own(own) => Some(own.next_operation()),
            Source::Taped(steps) => {
                Some(operation(&steps.next()?, seen).expect("the tape was checked"))
            }
        }
    }

    /// Takes in the answer to an operation of this lane.
    pub fn hear(&mut self, operation: &Operation, answer: &mettle_checker::history::Response) {
        match self {
            Source::Drawn(generator) => generator.hear(operation, answer),
            Source::Own(own) => own.hear(operation, answer),
            Source::Taped(_) => {}
        }
    }
}

fn operation(step: &Step, seen: &Seen) -> Result<Operation, String> {
    let Step { deadline_ns, hurried, abandoned_ns, .. } = *step;
    Ok(Operation {
        name: step.name,
        when: When::At(step.at_ns),
        member: Some(Member::of(step.member)),
        request: read(&step.op, &step.request, seen)?,
        patience: Patience { deadline_ns, hurried, abandoned_ns },
        aim: step.aim,
    })
}

/// Where a watcher's streams come from.
#[derive(Debug)]
pub enum Watches {
    /// They are drawn, and taken down.
    Drawn(Box<Watcher>, Taping),
    /// They stand on a tape.
    Taped(std::vec::IntoIter<Watch>),
}

impl Watches {
    /// The streams of a watcher.
    pub fn taped(tape: &Tape, watcher: u16) -> Watches {
        let own = tape.watches.iter().filter(|watch| watch.watcher == watcher);
        let mut watches: Vec<Watch> = own.cloned().collect();
        watches.sort_by_key(|watch| watch.ordinal);
        Watches::Taped(watches.into_iter())
    }

    /// When the next stream begins, now being this time; nothing when the tape has no more.
    pub fn next_ns(&self, now_ns: u64) -> Option<u64> {
        match self {
            Watches::Drawn(..) => Some(now_ns),
            Watches::Taped(watches) => Some(watches.as_slice().first()?.at_ns.max(now_ns)),
        }
    }

    /// The stream that begins now; nothing when the tape has no more.
    pub fn next_watch(&mut self, now_ns: u64) -> Option<WatchPlan> {
        match self {
            Watches::Drawn(watcher, taping) => {
                let plan = watcher.next_watch();
                taping.watch(watcher, now_ns, &plan);
                Some(plan)
            }
            Watches::Taped(watches) => {
                Some(watch_plan(&watches.next()?).expect("the tape was checked"))
            }
        }
    }
}

fn watch_plan(watch: &Watch) -> Result<WatchPlan, serde_json::Error> {
    let plan = WatchPlan::deserialize(&watch.watch)?;
    Ok(WatchPlan { member: Member::of(watch.member), ..plan })
}

/// Whether a run can do what stands on a tape; otherwise the first place that it cannot read, and
/// why.
pub fn check(tape: &Tape) -> Result<(), String> {
    let nothing = Seen::default();
    let mut names = std::collections::BTreeSet::new();
    for step in &tape.steps {
        let StepName { client, .. } = step.name;
        let wrong = |why: String| format!("step {}: {why}", step.name);
        if client == 0 || !names.insert(step.name) {
            return Err(wrong("another step has this name, or no client has".to_owned()));
        }
        operation(step, &nothing).map_err(wrong)?;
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
    fn a_watch_needs_only_its_request() {
        let watch = serde_json::json!({ "request": { "key": "a" } });
        let watch = Watch { watcher: 0, ordinal: 1, member: 1, at_ns: 0, watch };
        let plan = watch_plan(&watch).unwrap();
        assert_eq!((plan.start, plan.listen_ns), (Start::Now, 5_000_000_000));
    }
}
