//! Directed tests: short scripts that run after the traffic and create situations that random faults rarely reach.
//!
//! A plan lists its directed tests next to its faults, so the HTML report shows them and `shrink` can remove them one
//! by one. This module defines each test's name and the chance that a seed selects it. The scripts are in the harness.

mod table;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::LoadError;
use crate::reader::Section;
use crate::settings::Random;

pub use table::DirectedTest;

/// The scenario file key that selects the directed tests.
pub(crate) const KEY: &str = "directed_tests";

/// The first fault id reserved for directed tests. A scenario's own faults always have lower ids.
const FIRST_ID: u32 = u32::MAX - 1000;

/// The directed tests that a scenario asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Selection {
    /// No test.
    #[default]
    None,
    /// Each seed draws from the basic tests, which work with any timeouts and limits.
    Basic,
    /// Each seed draws from all tests.
    All,
    /// Exactly the listed tests.
    Named(Vec<DirectedTest>),
}

impl Selection {
    pub(crate) const WORDS: [&str; 3] = ["none", "basic", "all"];

    pub(crate) fn read(root: &Section<'_>) -> Result<Selection, LoadError> {
        if !root.is_list(KEY) {
            let [none, basic, all] = Selection::WORDS;
            let words =
                [(none, &Selection::None), (basic, &Selection::Basic), (all, &Selection::All)];
            return Ok(root.word(KEY, &words)?.cloned().unwrap_or_default());
        }
        let names = root.strings(KEY)?.unwrap_or_default();
        let tests = names.iter().map(|name| {
            DirectedTest::named(name.value)
                .ok_or_else(|| root.unknown_word("directed test", name, DirectedTest::NAMES))
        });
        Ok(Selection::Named(tests.collect::<Result<_, _>>()?))
    }
}

/// Whether a test is in both [`Selection::Basic`] and [`Selection::All`], or only in the latter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Group {
    Basic,
    Full,
}

/// The chance that a seed selects a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Odds {
    Always,
    OneIn(u64),
    /// One run in N, but every run with five members: only then can a minority hold both the leader and a follower.
    OneInUnlessFive(u64),
    /// `Variant(i, n)` is selected if a draw from `0..n` gives `i`. The variants of a test share a random stream, so a
    /// run has at most one of them.
    Variant(u64, u64),
}

/// A precondition that a plan must meet for a directed test to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// At least three voters.
    ThreeMembers,
    /// Lease traffic.
    Leases,
    /// No fault that damages a disk.
    IntactDisks,
    /// A `bit_rot` fault that may hit the WAL.
    WalBitRot,
    /// A `disk_full` fault.
    DiskFull,
    /// A short Raft log: `snapshot_count` plus `catch_up_entries` is at most 392.
    ShortLog,
    /// `response_bytes` of at most 12 KiB.
    SmallResponses,
    /// `outbox_bytes` below 34 KiB.
    SmallOutbox,
}

impl Need {
    /// Describes the precondition in terms of scenario keys.
    pub fn description(self) -> &'static str {
        match self {
            Need::ThreeMembers => "at least 3 voters",
            Need::Leases => "lease traffic",
            Need::IntactDisks => "disks without unrepaired damage",
            Need::WalBitRot => "a `bit_rot` fault in the WAL",
            Need::DiskFull => "a `disk_full` fault",
            Need::ShortLog => "`snapshot_count` + `catch_up_entries` ≤ 392",
            Need::SmallResponses => "`response_bytes` ≤ 12 KiB",
            Need::SmallOutbox => "`outbox_bytes` < 34 KiB",
        }
    }
}

struct Row {
    description: &'static str,
    group: Group,
    odds: Odds,
    stream: &'static str,
    needs: &'static [Need],
}

impl DirectedTest {
    /// Returns the test's name in scenarios and plans.
    pub fn name(self) -> &'static str {
        DirectedTest::NAMES[self as usize]
    }

    /// Returns the test with this name.
    pub fn named(name: &str) -> Option<DirectedTest> {
        DirectedTest::ALL.iter().copied().find(|test| test.name() == name)
    }

    /// Returns the fault id for the faults that the test injects. The following id is also reserved for this test.
    pub const fn id(self) -> u32 {
        FIRST_ID + 2 * self as u32
    }

    /// Returns the test with this id.
    pub fn with_id(id: u32) -> Option<DirectedTest> {
        DirectedTest::ALL.iter().copied().find(|test| test.id() == id)
    }

    /// Returns a description of what the test does and what it checks.
    pub fn description(self) -> &'static str {
        self.row().description
    }

    /// Returns whether [`Selection::Basic`] includes the test.
    pub fn is_basic(self) -> bool {
        self.row().group == Group::Basic
    }

    /// Returns whether a plan that has no list of directed tests may draw this one. Later tests must be listed.
    pub fn is_implied_by_old_plans(self) -> bool {
        self.id() <= DirectedTest::BriefLeaderLoss.id()
    }

    /// Returns the test's preconditions. The test is skipped if the plan does not meet them.
    pub fn needs(self) -> &'static [Need] {
        self.row().needs
    }

    /// Returns the name of the random stream that decides whether a seed selects the test.
    pub fn stream(self) -> &'static str {
        self.row().stream
    }

    /// Decides at random whether a run with `members` members includes the test. `random` is the test's stream.
    pub fn is_drawn(self, members: u32, random: &mut impl Random) -> bool {
        match self.row().odds {
            Odds::Always => true,
            Odds::OneIn(runs) => random.between(0, runs - 1) == 0,
            Odds::OneInUnlessFive(runs) => random.between(0, runs - 1) == 0 || members >= 5,
            Odds::Variant(variant, of) => random.between(0, of - 1) == variant,
        }
    }

    fn row(self) -> &'static Row {
        &table::ROWS[self as usize]
    }
}

impl Serialize for DirectedTest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for DirectedTest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<DirectedTest, D::Error> {
        let name = String::deserialize(deserializer)?;
        DirectedTest::named(&name)
            .ok_or_else(|| serde::de::Error::unknown_variant(&name, DirectedTest::NAMES))
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    const HEAD: &str = "\
# Directed tests

<!-- Generated from scenarios/src/directed/table.rs: UPDATE_EXPECT=1 cargo test -p mettle-scenarios -->

A directed test is a short script that runs after the traffic. A scenario has none unless it
[asks](../scenarios.md#directed-tests). They run in this order, except that `isolated_member` comes first if all
members are running. One whose needs are not met is skipped, with the reason. The need for a `bit_rot` or a `disk_full`
fault only narrows the draw: a named `corrupt_wal_tail` runs after any damage, and a named `freed_disk` always.

| name | what it does | drawn by | in | needs |
|---|---|---|---|---|
";

    fn selection(value: &str) -> Result<Selection, LoadError> {
        let text = format!("title = 't'\nwhy = 'w'\n{value}\n[cluster]\n");
        crate::parse("x.toml", "x", &text, &[]).map(|scenario| scenario.directed_tests)
    }

    #[test]
    fn a_scenario_has_the_tests_that_it_asks_for() {
        assert_eq!(selection(""), Ok(Selection::None));
        assert_eq!(selection("directed_tests = 'basic'"), Ok(Selection::Basic));
        let named = Selection::Named(vec![DirectedTest::LongRead]);
        assert_eq!(selection("directed_tests = ['long_read']"), Ok(named));
        let error = selection("directed_tests = ['long_raed']").unwrap_err().to_string();
        assert!(error.contains("did you mean `long_read`?"), "{error}");
    }

    #[test]
    fn the_page_is_current() {
        let mut page = HEAD.to_owned();
        for test in DirectedTest::ALL {
            let odds = match test.row().odds {
                Odds::Always => "every run".to_owned(),
                Odds::OneIn(runs) | Odds::Variant(_, runs) => format!("1 of {runs}"),
                Odds::OneInUnlessFive(runs) => format!("1 of {runs}; every run of five members"),
            };
            let needs = test.needs().iter().map(|need| need.description());
            let (name, what, needs) =
                (test.name(), test.description(), needs.collect::<Vec<_>>().join(", "));
            let group = if test.is_basic() { "basic, all" } else { "all" };
            writeln!(page, "| `{name}` | {what} | {group} | {odds} | {needs} |").unwrap();
        }
        expect_test::expect_file!["../../docs/reference/directed-tests.md"].assert_eq(&page);
    }
}
