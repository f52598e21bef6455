//! Lets tasks wait for an event of the run: an election, a probe, a revision, or the start or end of a fault.

use mettle_plans::inject::waiters::Waiters;
#[cfg(madsim)]
use mettle_platform::hook::Fact;
use mettle_scenarios::fault::Trigger;
use mettle_world::member::Member;
use tokio::sync::oneshot;

/// An event that a task can wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunEvent {
    /// A trigger that a scenario can specify.
    Trigger(Trigger),
    /// The fault with this id starts.
    Began(u32),
    /// The fault with this id ends.
    Ended(u32),
    /// A member has finished its start: its event loop runs.
    Running(Member),
    /// A client of the workload has received the response to a request other than a read.
    Written,
    /// A fault starts or ends, or a member reaches a probe that the run has seldom reached.
    Rare,
}

/// The pending waiters.
#[derive(Debug, Default)]
pub struct Waits(Waiters<RunEvent, oneshot::Sender<()>>);

impl Waits {
    /// Returns a receiver that completes at the next occurrence of the event.
    pub fn add(&mut self, event: RunEvent) -> oneshot::Receiver<()> {
        self.push(event, 0, None)
    }

    /// Returns a receiver that completes when a fault's trigger occurs, after `skip` earlier occurrences.
    pub fn add_trigger(
        &mut self,
        fault: u32,
        trigger: Trigger,
        skip: u64,
    ) -> oneshot::Receiver<()> {
        self.push(RunEvent::Trigger(trigger), skip, Some(fault))
    }

    fn push(&mut self, event: RunEvent, skip: u64, fault: Option<u32>) -> oneshot::Receiver<()> {
        // Every event scans the waiters, so drop those that have timed out.
        self.0.cancel(oneshot::Sender::is_closed);
        let (sender, receiver) = oneshot::channel();
        self.0.push(event, skip, fault, sender);
        receiver
    }

    /// Returns the member that raised a fault's trigger, if one did.
    pub fn raised_by(&self, fault: u32) -> Option<Member> {
        self.0.raised_by(fault)
    }

    /// Removes and returns the waiters that an event of the member `by` completes. The caller wakes them after
    /// releasing its locks.
    pub fn due(
        &mut self,
        by: Option<Member>,
        happens: impl Fn(&RunEvent) -> bool,
    ) -> Vec<oneshot::Sender<()>> {
        self.0.due(by, happens)
    }
}

/// Returns whether `fact` is an occurrence of the awaited event.
#[cfg(madsim)]
pub(crate) fn is_fact(waited: &RunEvent, fact: &Fact) -> bool {
    match (waited, fact) {
        (RunEvent::Trigger(Trigger::LeaderElected), Fact::BecameLeader { .. }) => true,
        (RunEvent::Trigger(Trigger::Revision(least)), Fact::Applied { revision, .. }) => {
            u64::try_from(*revision).is_ok_and(|revision| revision >= *least)
        }
        _ => false,
    }
}

/// Wakes the waiters, ignoring those that have stopped waiting.
pub fn wake_all(due: Vec<oneshot::Sender<()>>) {
    for sender in due {
        let _ = sender.send(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_waits_for_the_nth_occurrence_and_learns_its_member() {
        let mut waits = Waits::default();
        let _receiver = waits.add_trigger(7, Trigger::LeaderElected, 1);
        let mut due = |number, happens| waits.due(Some(Member::new(number)), |_| happens).len();
        assert_eq!([due(1, true), due(2, false), due(3, true), due(1, true)], [0, 0, 1, 0]);
        assert_eq!(waits.raised_by(7), Some(Member::new(3)));
    }
}
