//! What the runs of a passing test exercised.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use mettle_checker::display::count;
use mettle_libc::DATA_DIR;
use mettle_page::verdict::Row;
use mettle_probes::hook::{Kind, Site, sites};
use mettle_reports::verdict::{DISK, Finding, LEADER_CHANGES, NOT_CHECKED, Status, Verdict};
use mettle_scenarios::fault;
use mettle_scenarios::kinds::ProcessState;
use mettle_scenarios::plan::Focus;
use mettle_sweep::driver::Objection;
use mettle_sweep::known;
use mettle_workloads::Tolerated;

use super::runner::{Plans, Runner};
use super::{Problem, Test};
use crate::portfolio;
use crate::rules::{GRACEFUL_STOP, OWN_CHECKS};
use crate::run::SUITE_RUNS;
use crate::verdict::{
    ASSERTION, BUGGIFIED, BYTES_SENT, CAUGHT_PANICS, ERRORS, HOLDS, PUBLISHED, REQUESTED, RESTARTS,
    STEADY_CALLS, SYNCS, THREAD_SWITCHES, WAIVED,
};
use crate::{promises, scenario};

/// Maximum number of sites other than `sometimes!` that are listed as never reached.
const SHOWN_SITES: usize = 5;

/// A sweep in which fewer than one of this many operations succeed does not pass.
const CALLS_PER_SUCCESS_MAX: u64 = 10;

/// The totals of a test's runs, all of which passed. It displays as what they proved, and what they did not test.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Summary {
    /// The number of runs.
    pub runs: u64,
    /// The simulated time, in seconds.
    pub seconds: f64,
    /// The operations that succeeded.
    pub operations: u64,
    /// The calls, and the opens of an engine, that ended with an error or a timeout.
    pub errors: u64,
    /// The operations whose outcome is unknown, after an error, a timeout or a crash.
    pub unknown: u64,
    /// The operations that did not happen.
    pub refused: u64,
    /// The starts of a node after its first.
    pub restarts: u64,
    /// The violations that the test's options or a damaged disk allowed.
    pub waived: u64,
    /// The scripts and final checks that succeeded, and the times that a condition or an `always!` held.
    pub checks: u64,
    /// The processes that ended cleanly at a `stop` fault.
    pub stops: u64,
    /// The panics that the system caught, with [`Sim::allow_panics`](crate::Sim::allow_panics).
    pub caught_panics: u64,
    /// The times that a `buggify!` returned true.
    pub buggified: u64,
    /// The faults that fired.
    pub faults: u64,
    /// Those of them that had an effect, such as a power loss that lost data.
    pub effective_faults: u64,
    /// The syncs of files and directories.
    pub syncs: u64,
    /// The bytes sent over the network.
    pub bytes_sent: u64,
    /// The switches between threads.
    pub switches: u64,
    /// A hash of all events of all runs. It is the same for the same program and seeds.
    pub hash: u128,
    /// The summary of the sweep.
    text: String,
    /// Whether the scenario asks for faults.
    names_faults: bool,
    /// How the user gets the families of fault that were not drawn. `None` if the plan is not drawn from a list.
    draws_all: Option<&'static str>,
    holds: u64,
    /// The counts of [`SUITE_RUNS`].
    suite_runs: [u64; 3],
    /// The number of runs of each kind, other than full ones.
    focused: BTreeMap<Focus, u64>,
    /// How often the leader has changed, if a role of several nodes has had one.
    leader_changes: Option<u64>,
    /// How often each action, leader test and written fault has worked.
    requested: BTreeMap<String, u64>,
    /// The calls that no fault would have excused, if the runs have quiet periods for such.
    steady_calls: Option<u64>,
    /// What the system's weaker promises have allowed.
    allowed: Tolerated,
    planned_faults: u64,
    /// How often each planned kind of fault has fired.
    fired: BTreeMap<String, u64>,
    exposure: known::Exposure,
    unreached: BTreeSet<Site>,
    /// How often each assertion of a program has held.
    assertions: BTreeMap<String, u64>,
    published: BTreeSet<String>,
    ignored_keys: Vec<String>,
    /// The remarks on the test itself, and the notes of its runs.
    remarks: Vec<String>,
    pub(super) notes: BTreeSet<String>,
}

impl Summary {
    pub(super) fn new(runner: &Runner) -> Result<Summary, Problem> {
        let test = &runner.test;
        let mut summary = Summary { unreached: sites(), ..Summary::default() };
        if test.system.is_single_process() {
            let note = "single process: statics were shared, and survived each restart";
            summary.remarks.push(note.to_owned());
        }
        let Plans::Drawn(scenario) = &runner.plans else {
            let ignored_keys = test.options.keys().map(ToString::to_string).collect();
            return Ok(Summary { ignored_keys, ..summary });
        };
        let swarm = scenario.swarm.as_ref().filter(|swarm| swarm.faults.most() > 0);
        let is_system_file = test.system.rules.settings.is_some();
        let draws_all = if is_system_file { "`--faults all`" } else { "`.faults(\"all\")`" };
        Ok(Summary {
            names_faults: swarm.is_some() || !scenario.faults.is_empty(),
            draws_all: swarm.map(|swarm| {
                let is_listed = |kind: &str| swarm.only.iter().any(|word| word == kind);
                if fault::list::missing(is_listed).is_empty() { "another seed" } else { draws_all }
            }),
            ignored_keys: scenario::ignored_keys(&test.source).map_err(Problem::Error)?,
            ..summary
        })
    }

    pub(super) fn with_text(self, text: String) -> Summary {
        Summary { text, ..self }
    }

    /// Names the families of fault that no run has drawn.
    fn not_drawn(&self) -> Option<String> {
        let families = fault::list::missing(|kind| self.fired.contains_key(kind));
        let draws_all = self.draws_all.filter(|_| !families.is_empty())?;
        Some(format!("{} ({draws_all} has them)", families.join(", ")))
    }

    /// Names what the test asks for or promises, and no run has examined.
    fn not_tested(&self) -> Option<String> {
        let others = [
            (self.leader_changes, "a failover, because the leader never changed"),
            (self.steady_calls, "errors and timeouts, because the cluster never became steady"),
            (
                (self.runs > 0).then(|| self.full_runs()),
                "the first start, and errors and timeouts of a steady cluster, which only a full run checks, such as seed 0",
            ),
        ];
        let others = others.into_iter().filter(|(count, _)| *count == Some(0));
        let idle = self.never_worked().map(|what| format!("{what}, which never worked"));
        let all = idle.chain(others.map(|(_, what)| what.to_owned())).collect::<Vec<_>>();
        (!all.is_empty()).then(|| all.join("; "))
    }

    fn suite(&self) -> Option<String> {
        let [undisturbed, passed, excused] = self.suite_runs;
        (undisturbed > 0).then(|| {
            format!(
                "{} passed before and after the faults; during them {passed} passed, and {excused} failed with a fault as the excuse",
                count(undisturbed as usize, "run")
            )
        })
    }

    fn full_runs(&self) -> u64 {
        self.runs - self.focused.values().sum::<u64>()
    }

    /// Counts the runs of each kind, unless all were full ones.
    fn portfolio(&self) -> Option<String> {
        let focused =
            self.focused.iter().map(|(focus, runs)| (*runs, portfolio::describe(*focus).0));
        let kinds =
            [(self.full_runs(), "full run")].into_iter().chain(focused).filter(|it| it.0 > 0);
        let kinds: Vec<String> = kinds.map(|(runs, noun)| count(runs as usize, noun)).collect();
        (!self.focused.is_empty()).then(|| kinds.join(", "))
    }

    fn never_worked(&self) -> impl Iterator<Item = &str> {
        self.requested.iter().filter(|(_, count)| **count == 0).map(|(what, _)| what.as_str())
    }

    /// Describes each `sometimes!` and `buggify!` of the program that was true in no run, and each `always!` and
    /// `probe!` that never ran. The assertions of commands that never held come first.
    pub fn unreached(&self) -> Vec<String> {
        self.never_held().cloned().chain(self.unreached.iter().map(Site::to_string)).collect()
    }

    fn never_held(&self) -> impl Iterator<Item = &String> {
        self.assertions.iter().filter(|(_, count)| **count == 0).map(|(name, _)| name)
    }

    /// Returns how many of those are an assertion or a `sometimes!`. They come first.
    fn never_true(&self) -> usize {
        self.never_held().count()
            + self.unreached.iter().filter(|site| site.kind == Kind::Sometimes).count()
    }

    pub(super) fn add(&mut self, verdict: &Verdict) {
        let seen = |name| verdict.seen.get(name).copied().unwrap_or(0);
        self.runs += 1;
        self.seconds += verdict.sim_seconds;
        self.operations += verdict.operations.ok;
        self.holds += seen(HOLDS);
        self.suite_runs.iter_mut().zip(SUITE_RUNS).for_each(|(total, name)| *total += seen(name));
        for focus in [Focus::Short, Focus::LongFaults, Focus::HeldThreads, Focus::Continuation] {
            if seen(portfolio::describe(focus).0) > 0 {
                *self.focused.entry(focus).or_default() += 1;
            }
        }
        promises::add(&mut self.allowed, &verdict.seen);
        self.syncs += seen(SYNCS);
        self.bytes_sent += seen(BYTES_SENT);
        self.switches += seen(THREAD_SWITCHES);
        // With several jobs, the continuations depend on which run ends first.
        if seen(portfolio::describe(Focus::Continuation).0) == 0 {
            self.hash = self.hash.rotate_left(1)
                ^ u128::from_str_radix(&verdict.trace_hash, 16).unwrap_or(0);
        }
        self.errors += seen(ERRORS);
        self.unknown += verdict.operations.unknown;
        self.refused += verdict.operations.fail;
        self.restarts += seen(RESTARTS);
        self.caught_panics += seen(CAUGHT_PANICS);
        self.buggified += seen(BUGGIFIED);
        let examined = |name| verdict.examined.get(name).copied().unwrap_or(0);
        self.checks += OWN_CHECKS.into_iter().map(examined).sum::<u64>();
        self.stops += examined(GRACEFUL_STOP);
        for (name, total) in
            [(STEADY_CALLS, &mut self.steady_calls), (LEADER_CHANGES, &mut self.leader_changes)]
        {
            if let Some(count) = verdict.seen.get(name) {
                *total.get_or_insert(0) += count;
            }
        }
        for (name, count) in &verdict.seen {
            if let Some(what) = name.strip_prefix(REQUESTED) {
                *self.requested.entry(what.to_owned()).or_default() += count;
            }
        }
        self.unreached.retain(|site| !verdict.seen.contains_key(&site.to_string()));
        self.published.extend(
            verdict.seen.keys().filter_map(|name| name.strip_prefix(PUBLISHED)).map(str::to_owned),
        );
        for (name, count) in verdict.seen.iter().filter(|(name, _)| name.starts_with(ASSERTION)) {
            *self.assertions.entry(name.clone()).or_default() += count;
        }
        let waived = verdict.seen.iter().filter(|(name, _)| name.starts_with(WAIVED));
        self.waived += waived.map(|(_, count)| count).sum::<u64>();
        self.exposure.add(verdict);
        // A note that is a violation is that of a known failure.
        let is_remark = |note: &&Finding| {
            note.verdict == Status::Unknown && ![NOT_CHECKED, DISK].contains(&&*note.checker)
        };
        self.notes.extend(verdict.notes.iter().filter(is_remark).map(|note| note.reason.clone()));
        for fault in &verdict.faults {
            self.planned_faults += fault.armed;
            self.faults += fault.fired;
            *self.fired.entry(fault.name.clone()).or_default() += fault.fired;
            self.effective_faults += fault.effect;
        }
    }

    /// Returns why the runs prove too little: their faults or checks never happened, or a known failure hid too much.
    /// A merge does not know the test.
    pub(super) fn objection(&self, test: Option<&Test>) -> Option<Objection> {
        let error = self.error(test).map(Objection::Error);
        error.or_else(|| self.lack_of_evidence().map(Objection::Unknown))
    }

    /// Returns why the faults or the operations have tested nothing, although they happened.
    fn lack_of_evidence(&self) -> Option<String> {
        let calls = self.operations + self.refused + self.unknown;
        if self.names_faults && self.planned_faults == 0 {
            Some("nothing was tested: no run planned a fault, because the named kinds need other nodes or processes".to_owned())
        } else if self.planned_faults > 0 && self.faults == 0 {
            Some(format!(
                "nothing was tested: none of {} fired, because no trigger occurred or no node matched{}",
                count(self.planned_faults as usize, "planned fault"),
                self.idle_clause("; ")
            ))
        } else if self.faults > 0 && self.effective_faults == 0 && !self.has_crashed() {
            let hint = if self.syncs == 0 {
                format!("; no file under {DATA_DIR} was synced")
            } else {
                String::new()
            };
            Some(format!(
                "nothing was tested: {} fired, but none had an effect{hint}{}",
                count(self.faults as usize, "fault"),
                self.idle_clause("; ")
            ))
        } else if self.operations * CALLS_PER_SUCCESS_MAX < calls {
            let Summary { operations, refused, unknown, .. } = self;
            Some(format!(
                "too little was tested: only {operations} of {calls} operations succeeded; {refused} were refused, and {unknown} have an unknown outcome"
            ))
        } else if self.never_worked().next().is_some() {
            Some(format!("too little was tested{}", self.idle_clause(": ")))
        } else if self.steady_calls == Some(0) {
            Some("too little was tested: the cluster never became steady, so a fault or an exit excused every error".to_owned())
        } else {
            None
        }
    }

    /// Returns a clause that names what has never worked, or nothing.
    fn idle_clause(&self, separator: &str) -> String {
        let idle = self.never_worked().collect::<Vec<_>>().join(" and ");
        if idle.is_empty() {
            return idle;
        }
        format!("{separator}{idle} worked in no run")
    }

    /// A crash tests the recovery, even if it loses no data.
    fn has_crashed(&self) -> bool {
        let is_crash = |word: &str| {
            fault::named(word).is_some_and(|(_, kind)| kind.process_state == ProcessState::Down)
        };
        self.fired.iter().any(|(word, times)| *times > 0 && is_crash(word))
    }

    fn error(&self, test: Option<&Test>) -> Option<String> {
        if self.runs == 0 {
            return Some("nothing was tested: no run began within the time limit".to_owned());
        }
        if let Some(excess) = self.exposure.excess() {
            return Some(excess);
        }
        let test = test?;
        if let Some(unused) =
            test.system.conditions.iter().find(|it| !self.published.contains(it.key))
        {
            return Some(format!(
                "the condition at {} was never checked: no node published {:?}; the published keys are {:?}",
                unused.site, unused.key, self.published
            ));
        }
        (test.search.requires_sometimes && self.never_true() > 0)
            .then(|| format!("never reached: {}", self.unreached()[..self.never_true()].join(", ")))
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Summary {
    /// Returns the rows that this harness adds to a pass: what else held, what happened, and what was not tested.
    pub(super) fn rows(&self) -> Vec<Row> {
        let some = |(number, noun): (u64, &str)| count(number as usize, noun);
        let allowed = if self.waived > 0 {
            format!(", apart from {}", some((self.waived, "waived check")))
        } else {
            String::new()
        };
        let optional = [
            (self.holds, "held thread"),
            (self.stops, "graceful stop"),
            (self.caught_panics, "caught panic"),
            (self.buggified, "buggified call"),
        ];
        let counts =
            [(self.errors, "error"), (self.restarts, "restart"), (self.syncs, "sync")].into_iter();
        let counts: Vec<String> =
            counts.chain(optional.into_iter().filter(|it| it.0 > 0)).map(some).collect();
        let unreached = self.unreached();
        let shown = unreached.len().min(self.never_true() + SHOWN_SITES);
        let more = if shown < unreached.len() {
            format!(" and {} more", unreached.len() - shown)
        } else {
            String::new()
        };
        let rows = [
            (
                "health",
                Some(format!(
                    "no panic, no unexplained error, exit or hang, and it recovered{allowed}"
                )),
            ),
            (
                "activity",
                Some(format!("{}, {} KiB sent", counts.join(", "), self.bytes_sent.div_ceil(1024))),
            ),
            ("suite", self.suite()),
            ("portfolio", self.portfolio()),
            ("not tested", self.not_tested()),
            ("not drawn", self.not_drawn()),
            (
                "unreached",
                (shown > 0)
                    .then(|| format!("never reached: {}{more}", unreached[..shown].join(", "))),
            ),
            (
                "note",
                (!self.ignored_keys.is_empty())
                    .then(|| format!("ignored scenario keys: {}", self.ignored_keys.join(", "))),
            ),
        ];
        let rows = rows.into_iter().filter_map(|(label, text)| Some((label, text?)));
        let remarks = self.remarks.iter().map(|remark| ("note", remark.clone()));
        rows.chain(promises::row(self.allowed)).chain(remarks).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenth_of_the_operations_must_succeed() {
        let lack = |refused, unknown| {
            Summary { operations: 10, refused, unknown, ..Summary::default() }.lack_of_evidence()
        };
        assert_eq!(lack(45, 45), None);
        assert!(lack(91, 0).is_some_and(|why| why.contains("91 were refused")));
        assert!(lack(0, 91).is_some());
    }

    #[test]
    fn a_crash_is_evidence_even_if_it_loses_nothing() {
        let lack = |kind: &str| {
            Summary { faults: 1, fired: [(kind.to_owned(), 1)].into(), ..Summary::default() }
                .lack_of_evidence()
        };
        assert_eq!(lack("power_loss"), None);
        assert!(lack("sync_error").is_some());
    }
}
