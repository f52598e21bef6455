//! Lets tasks wait for an event of the run: an election, a probe, a revision, or the start or end of a fault.

use mettle_scenarios::fault::Trigger;
#[cfg(madsim)]
use mettle_server::probe::Fact;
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
}

/// The pending waiters, each with its event.
#[derive(Debug, Default)]
pub(crate) struct Waits(Vec<(RunEvent, oneshot::Sender<()>)>);

impl Waits {
    /// Returns a receiver that completes at the next occurrence of the event.
    pub(crate) fn add(&mut self, happening: RunEvent) -> oneshot::Receiver<()> {
        let (tell, receiver) = oneshot::channel();
        self.0.push((happening, tell));
        receiver
    }

    /// Removes and returns the waiters whose event matches. The caller wakes them after releasing its locks.
    pub(crate) fn due(&mut self, happens: impl Fn(&RunEvent) -> bool) -> Vec<oneshot::Sender<()>> {
        let (due, left): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.0).into_iter().partition(|(waited, _)| happens(waited));
        self.0 = left;
        due.into_iter().map(|(_, tell)| tell).collect()
    }
}

/// Returns whether `fact` is an occurrence of the awaited event.
#[cfg(madsim)]
pub(super) fn is_fact(waited: &RunEvent, fact: &Fact) -> bool {
    match (waited, fact) {
        (RunEvent::Trigger(Trigger::LeaderElected), Fact::BecameLeader { .. }) => true,
        (RunEvent::Trigger(Trigger::Revision(least)), Fact::Applied { revision, .. }) => {
            u64::try_from(*revision).is_ok_and(|revision| revision >= *least)
        }
        _ => false,
    }
}

/// Wakes the waiters, ignoring those that have stopped waiting.
pub(crate) fn tell(due: Vec<oneshot::Sender<()>>) {
    for tell in due {
        let _ = tell.send(());
    }
}
