//! Applies the observer's checks to the Raft core alone, whose members all run in the calling task.
#![cfg_attr(
    not(madsim),
    allow(dead_code, unused_imports, reason = "only the simulator plays cases")
)]

use std::cell::RefCell;
use std::collections::BTreeMap;

use mettle_platform::hook::{Fact, RaftEvent};
use mettle_scenarios::checks;
use mettle_scenarios::declare_checks;
use mettle_world::member::Member;

use crate::rules::Rules;
use crate::violation::Violation;
use crate::wal::{Segment, WalSource};

declare_checks! {
    /// In a `raft_core` case, Raft's safety properties hold, and a healthy quorum elects one leader, keeps it and commits.
    CHECK: "raft.core_cases", Protocol, "the raft core alone is safe and makes progress";
}

/// The check that a case makes itself.
pub const CORE_CASES: &str = CHECK;

/// The most members of a case.
const MEMBERS: u32 = 7;

/// This check reads the WALs, which a case does not have. The case checks the same on its own disks.
const NEEDS_DISKS: &str = checks::OWN_TERM_COMMITS;

struct Case {
    rules: Rules,
    acting: Member,
}

thread_local! {
    static CASE: RefCell<Option<Case>> = const { RefCell::new(None) };
}

struct NoDisks;

impl WalSource for NoDisks {
    fn log_version(&self, _: Member) -> u64 {
        1
    }

    fn log(&self, _: Member, _: &mut dyn FnMut(&[Segment<'_>])) {}

    fn readable_log(&self, _: Member, _: &mut dyn FnMut(&[Segment<'_>])) {}
}

/// Checks all that `play` reports. Returns the first violation, and adds each check's cases to `examined`.
pub fn observe(
    play: impl FnOnce(),
    examined: &mut BTreeMap<&'static str, u64>,
) -> Option<Violation> {
    CASE.set(Some(Case { rules: Rules::new(MEMBERS, None), acting: Member::first() }));
    play();
    let mut rules = CASE.take()?.rules;
    for (rule, cases) in rules.examined().into_iter().filter(|(rule, _)| *rule != NEEDS_DISKS) {
        *examined.entry(rule).or_default() += cases;
    }
    rules.take().1.into_iter().find(|violation| violation.rule != NEEDS_DISKS)
}

/// Returns whether a case is being played.
pub fn is_playing() -> bool {
    // A panic in a check leaves the case borrowed.
    CASE.with(|case| case.try_borrow().map_or(true, |case| case.is_some()))
}

#[cfg(madsim)]
pub(crate) fn hear(fact: Fact) {
    CASE.with_borrow_mut(|case| {
        let Some(Case { rules, acting }) = case else { return };
        match fact {
            Fact::Other { what: "acts", number } => *acting = Member::new(number as u8),
            Fact::Other { what: "starts", number } => {
                *acting = Member::new(number as u8);
                rules.starts(*acting, &NoDisks);
            }
            _ => rules.hear(0, *acting, fact, &NoDisks),
        }
    });
}

#[cfg(madsim)]
pub(crate) fn raft_event(event: &RaftEvent<'_>) {
    CASE.with_borrow_mut(|case| {
        if let Some(Case { rules, acting }) = case {
            rules.raft_event(0, *acting, event, &NoDisks);
        }
    });
}
