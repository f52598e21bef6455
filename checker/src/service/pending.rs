//! Checks that a write in flight during an election completes or is rejected soon afterwards.

use super::recovery::writes;
use super::windows::Window;
use super::{LeaderChange, PENDING, Run, ServiceCheck, ServiceFinding, connection_resets};
use crate::display;
use crate::history::Record;

/// Checks every write in flight when a leader was elected, if its member, the leader and a quorum had been healthy for
/// the recovery timeout and stayed so. Faults on other members do not exempt the write. Right after a partition heals,
/// data may still await retransmission, so only the recovery check applies then.
pub(super) fn check(run: &Run<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(PENDING);
    let bound_ns = run.settings.pending_ns;
    for (place, change) in run.leaders.iter().enumerate() {
        let due_ns = change.at_ns.saturating_add(bound_ns);
        // Another election before the deadline restarts the timer.
        if run.leaders.get(place + 1).is_some_and(|next| next.at_ns <= due_ns) {
            continue;
        }
        let Some(spell) = WindowSequence::of(windows, change.at_ns, due_ns) else { continue };
        if !spell.keeps(run, change.member, change.at_ns) || !spell.keeps_quorum(run, change.at_ns)
        {
            continue;
        }
        let LeaderChange { at_ns, member, term } = *change;
        let what = format!("m{member} became leader of term {term}");
        Trigger { at_ns, spell, what }.look(run, &mut check);
    }
    connection_resets::check(run, windows, &mut check);
    super::backpressure::check(run, &mut check);
    check
}

/// Consecutive windows that cover an interval without a gap.
#[derive(Clone, Copy)]
pub(super) struct WindowSequence<'w>(&'w [Window]);

impl<'w> WindowSequence<'w> {
    /// Returns the windows that cover the interval; `None` if at some point there is no unique healthy quorum.
    fn of(windows: &'w [Window], from_ns: u64, to_ns: u64) -> Option<Self> {
        let first = windows.partition_point(|window| window.to_ns <= from_ns);
        let behind = windows.partition_point(|window| window.from_ns < to_ns);
        let spell = windows.get(first..behind).filter(|spell| !spell.is_empty())?;
        let is_whole = spell[0].from_ns <= from_ns
            && spell[spell.len() - 1].to_ns >= to_ns
            && spell.windows(2).all(|pair| pair[0].to_ns == pair[1].from_ns);
        is_whole.then_some(WindowSequence(spell))
    }

    /// Creates a sequence of just one window.
    pub(super) fn within(window: &'w Window) -> Self {
        WindowSequence(std::slice::from_ref(window))
    }

    /// Returns whether a member had been healthy for the recovery timeout at `from_ns`, and stayed healthy.
    fn keeps(&self, run: &Run<'_>, member: u64, from_ns: u64) -> bool {
        self.0[0].is_stable(run, member, from_ns) && self.0.iter().all(|window| window.has(member))
    }

    /// Returns whether a quorum satisfies `keeps`. A member that just returned must catch up first, so it is excluded.
    fn keeps_quorum(&self, run: &Run<'_>, from_ns: u64) -> bool {
        let settled = (1..=run.members).filter(|member| self.keeps(run, *member, from_ns));
        self.0.iter().all(|window| window.is_quorum(settled.clone()))
    }
}

/// An election or connection reset, after which writes in flight must complete or be rejected soon.
pub(super) struct Trigger<'w> {
    /// The time of the event (ns).
    pub(super) at_ns: u64,
    /// The windows from the event to the deadline, which determine the members to check.
    pub(super) spell: WindowSequence<'w>,
    /// The event's description in messages.
    pub(super) what: String,
}

impl Trigger<'_> {
    /// Checks every write that was in flight on a stable member at the time of the event.
    pub(super) fn look(&self, run: &Run<'_>, check: &mut ServiceCheck) {
        let due_ns = self.at_ns.saturating_add(run.settings.pending_ns);
        for record in run.records.iter().filter(|record| writes(record)) {
            let Some(ended_ns) = run.ended_ns(record) else { continue };
            let waited = record.call_ns < self.at_ns && self.at_ns < ended_ns;
            if waited
                && self.spell.keeps(run, record.member, self.at_ns)
                && !run.affects_call(record.member, record.call_ns, due_ns)
            {
                check.look((ended_ns > due_ns).then(|| self.finding(run, record, ended_ns)));
            }
        }
    }

    fn finding(&self, run: &Run<'_>, record: &Record, ended_ns: u64) -> ServiceFinding {
        let reason = format!(
            "{} on m{}, called at {}, was still pending until {}, {} after {}; the \
             limit is {}",
            display::describe(record),
            record.member,
            display::time(record.call_ns),
            display::time(ended_ns),
            display::duration(ended_ns - self.at_ns),
            self.what,
            display::duration(run.settings.pending_ns)
        );
        ServiceFinding { reason, evidence: vec![record.id], at_ns: ended_ns }
    }
}
