//! A write that waits while a leader is elected is answered or refused soon afterwards.

use super::recovery::writes;
use super::windows::Window;
use super::{LeaderChange, PENDING, ServedRun, ServiceCheck, ServiceFinding, broken_links};
use crate::history::Record;
use crate::words;

/// Looks at every write that was under way when a leader was elected, at a member that had been able to
/// serve for long and stayed so, as did the leader. What strikes others meanwhile excuses nobody, unless
/// too few had settled to be a quorum. Just after a healing bytes still wait to be sent again: then the rule
/// of recovery is the one that holds.
pub(super) fn check(run: &ServedRun<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(PENDING);
    let bound_ns = run.settings.pending_ns;
    for (place, change) in run.leaders.iter().enumerate() {
        let due_ns = change.at_ns.saturating_add(bound_ns);
        // The next election begins the wait anew.
        if run.leaders.get(place + 1).is_some_and(|next| next.at_ns <= due_ns) {
            continue;
        }
        let Some(spell) = Spell::of(windows, change.at_ns, due_ns) else { continue };
        if !spell.keeps(run, change.member, change.at_ns) || !spell.keeps_quorum(run, change.at_ns)
        {
            continue;
        }
        let LeaderChange { at_ns, member, term } = *change;
        let what = format!("m{member} became leader of term {term}");
        Moment { at_ns, spell, what }.look(run, &mut check);
    }
    broken_links::check(run, windows, &mut check);
    super::crowd::check(run, &mut check);
    check
}

/// The windows from one moment to another, without a gap.
#[derive(Clone, Copy)]
pub(super) struct Spell<'w>(&'w [Window]);

impl<'w> Spell<'w> {
    /// `None` if there is a gap: a time in which nobody can say who serves.
    fn of(windows: &'w [Window], from_ns: u64, to_ns: u64) -> Option<Self> {
        let first = windows.partition_point(|window| window.to_ns <= from_ns);
        let behind = windows.partition_point(|window| window.from_ns < to_ns);
        let spell = windows.get(first..behind).filter(|spell| !spell.is_empty())?;
        let is_whole = spell[0].from_ns <= from_ns
            && spell[spell.len() - 1].to_ns >= to_ns
            && spell.windows(2).all(|pair| pair[0].to_ns == pair[1].from_ns);
        is_whole.then_some(Spell(spell))
    }

    /// Where the answer is due by one and the same window.
    pub(super) fn within(window: &'w Window) -> Self {
        Spell(std::slice::from_ref(window))
    }

    /// Whether a member had been able for long at the begin, and was able to the end.
    fn keeps(&self, run: &ServedRun<'_>, member: u64, from_ns: u64) -> bool {
        self.0[0].had_settled(run, member, from_ns)
            && self.0.iter().all(|window| window.has(member))
    }

    /// Whether such members are a quorum. One that has just come back first gets what it missed.
    fn keeps_quorum(&self, run: &ServedRun<'_>, from_ns: u64) -> bool {
        let settled = (1..=run.members).filter(|member| self.keeps(run, *member, from_ns));
        settled.count() as u64 > run.members / 2
    }
}

/// Something after which a write that waits is answered or refused soon.
pub(super) struct Moment<'w> {
    /// When it happened (ns).
    pub(super) at_ns: u64,
    /// Knows who had been able to serve for long by then, and still was when an answer was due.
    pub(super) spell: Spell<'w>,
    /// What happened, for sentences.
    pub(super) what: String,
}

impl Moment<'_> {
    /// Looks at every write that was under way at a member that had settled.
    pub(super) fn look(&self, run: &ServedRun<'_>, check: &mut ServiceCheck) {
        let due_ns = self.at_ns.saturating_add(run.settings.pending_ns);
        for record in run.records.iter().filter(|record| writes(record)) {
            let Some(ended_ns) = run.ended_ns(record) else { continue };
            let waited = record.call_ns < self.at_ns && self.at_ns < ended_ns;
            if waited
                && self.spell.keeps(run, record.member, self.at_ns)
                && !run.strikes_call(record.member, record.call_ns, due_ns)
            {
                check.look((ended_ns > due_ns).then(|| self.finding(run, record, ended_ns)));
            }
        }
    }

    fn finding(&self, run: &ServedRun<'_>, record: &Record, ended_ns: u64) -> ServiceFinding {
        let reason = format!(
            "{} at m{}, called at {}, was neither answered nor refused until {}, {} after {}; the \
             bound is {}",
            words::describe(record),
            record.member,
            words::time(record.call_ns),
            words::time(ended_ns),
            words::duration(ended_ns - self.at_ns),
            self.what,
            words::duration(run.settings.pending_ns)
        );
        ServiceFinding { reason, evidence: vec![record.id], at_ns: ended_ns }
    }
}
