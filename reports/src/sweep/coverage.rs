//! Counts the cases of many runs by feature, fault family and check family.

use mettle_page::verdict::Row;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use mettle_checker::display::count;
use mettle_scenarios::{checks, fault};
use serde::{Deserialize, Serialize};

use super::dimensions::{self, ANY, FEATURES, RUNS};
use crate::checks::{AVAILABILITY, OTHER_FAMILY};
use crate::verdict::{HISTORY_SKIPS, Operations, SINGLE_MEMBER, Verdict};

/// The number of gaps that the terminal names.
const GAPS_SHOWN: usize = 4;

/// Each check's id by its long name. A search for each check of each run would slow a long sweep's merge.
static IDS: LazyLock<BTreeMap<String, &str>> =
    LazyLock::new(|| checks::all().map(|it| (checks::long_name(it.rule), it.id)).collect());

/// What a set of runs checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    pub(super) runs: u64,
    pub(super) runs_with_several_members: u64,
    /// The runs with a "not checked" note other than the history checker's skip counts.
    pub(super) runs_not_fully_checked: u64,
    /// The runs with each kind of such a note.
    not_checked: BTreeMap<String, u64>,
    /// Client operations of any outcome.
    pub(super) operations: u64,
    pub(super) checks: BTreeMap<String, CheckTotals>,
    /// How often each excuse was used.
    pub(super) excuses: BTreeMap<String, u64>,
    /// How often each kind of fault was armed, fired, had an effect and was skipped.
    pub(super) faults: BTreeMap<String, [u64; 4]>,
    /// The runs whose disks differed from those of today's Linux, by how they did.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    unusual_disks: BTreeMap<String, u64>,
    /// Cases by feature, then by fault family or second feature, then by check family.
    matrix: BTreeMap<String, BTreeMap<String, BTreeMap<String, u64>>>,
}

/// The cases of one check, and the runs that had any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CheckTotals {
    pub(super) runs: u64,
    pub(super) runs_with_several_members: u64,
    pub(super) cases: u64,
}

impl Coverage {
    /// Counts one run.
    pub fn add(&mut self, verdict: &Verdict) {
        let features: BTreeSet<&str> = verdict.features().collect();
        let several = u64::from(!features.contains(SINGLE_MEMBER) && verdict.nodes.len() != 1);
        let Operations { ok, fail, unknown } = verdict.operations;
        self.runs += 1;
        self.runs_with_several_members += several;
        let notes = verdict.not_checked().filter(|it| !it.starts_with(HISTORY_SKIPS));
        let subjects: BTreeSet<&str> = // Only the harness for etcd's API puts times and members into its notes.
            notes.map(|note| if verdict.is_of_etcd() { subject(note) } else { note }).collect();
        self.runs_not_fully_checked += u64::from(!subjects.is_empty());
        for subject in subjects {
            *self.not_checked.entry(subject.to_owned()).or_default() += 1;
        }
        if let Some(disk) = verdict.unusual_disk() {
            *self.unusual_disks.entry(disk.to_owned()).or_default() += 1;
        }
        self.operations += ok + fail + unknown;
        verdict.excuses().into_iter().for_each(|(name, uses)| self.add_excuse(name, uses));
        for it in &verdict.faults {
            self.add_fault(&it.name, [it.armed, it.fired, it.effect, it.skipped]);
        }
        let mut columns = BTreeMap::from([(RUNS, 1)]);
        for (name, &cases) in &verdict.examined {
            let (id, runs) = (IDS.get(name).copied().unwrap_or(name), u64::from(cases > 0));
            self.add_check(
                id,
                CheckTotals { runs, runs_with_several_members: runs * several, cases },
            );
            *columns.entry(crate::checks::family(id)).or_default() += cases;
        }
        if verdict.availability_requests() == Some(0) {
            columns.remove(AVAILABILITY);
        }
        let fired =
            verdict.faults.iter().filter(|it| it.fired > 0).filter_map(|it| fault::named(&it.name));
        let faults: BTreeSet<String> =
            fired.map(|(family, _)| dimensions::fault_family(family)).collect();
        for feature in features.iter().copied().chain([ANY]) {
            for fault in faults.iter().map(String::as_str).chain([ANY]) {
                self.add_row(feature, fault, columns.iter().map(|(name, cases)| (*name, *cases)));
            }
        }
        for feature in &features {
            for other in &features {
                self.add_row(feature, other, [(RUNS, 1)]);
            }
        }
    }

    /// Adds the counts of other runs.
    pub fn merge(&mut self, other: &Coverage) {
        self.runs += other.runs;
        self.runs_with_several_members += other.runs_with_several_members;
        self.runs_not_fully_checked += other.runs_not_fully_checked;
        for (subject, runs) in &other.not_checked {
            *self.not_checked.entry(subject.clone()).or_default() += runs;
        }
        for (disk, runs) in &other.unusual_disks {
            *self.unusual_disks.entry(disk.clone()).or_default() += runs;
        }
        self.operations += other.operations;
        other.excuses.iter().for_each(|(name, uses)| self.add_excuse(name, *uses));
        other.faults.iter().for_each(|(name, counts)| self.add_fault(name, *counts));
        for (id, totals) in &other.checks {
            self.add_check(id, *totals);
        }
        for (feature, rows) in &other.matrix {
            for (with, row) in rows {
                self.add_row(
                    feature,
                    with,
                    row.iter().map(|(name, cases)| (name.as_str(), *cases)),
                );
            }
        }
    }

    /// Returns how often each excuse was used.
    pub fn excuses(&self) -> impl Iterator<Item = (&str, u64)> {
        self.excuses.iter().map(|(name, uses)| (name.as_str(), *uses))
    }

    fn add_fault(&mut self, name: &str, counts: [u64; 4]) {
        let sums = self.faults.entry(name.to_owned()).or_default();
        sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
    }

    /// Sums up the faults in one line, unless there were none.
    pub fn faults_line(&self) -> Option<String> {
        let [armed, fired, effect, skipped] =
            [0, 1, 2, 3].map(|at| self.faults.values().map(|it| it[at]).sum::<u64>());
        (!self.faults.is_empty()).then(|| {
            let kinds = count(self.faults.len(), "kind");
            format!("faults of {kinds}: armed {armed}, fired {fired}, effect {effect}, skipped {skipped}")
        })
    }

    fn add_excuse(&mut self, name: &str, uses: u64) {
        *self.excuses.entry(name.to_owned()).or_default() += uses;
    }

    fn add_check(&mut self, id: &str, more: CheckTotals) {
        let totals = self.checks.entry(id.to_owned()).or_default();
        totals.runs += more.runs;
        totals.runs_with_several_members += more.runs_with_several_members;
        totals.cases += more.cases;
    }

    fn add_row<'a>(
        &mut self,
        feature: &str,
        with: &str,
        counts: impl IntoIterator<Item = (&'a str, u64)>,
    ) {
        let row =
            self.matrix.entry(feature.to_owned()).or_default().entry(with.to_owned()).or_default();
        for (column, count) in counts {
            *row.entry(column.to_owned()).or_default() += count;
        }
    }

    pub(super) fn cell(&self, [feature, with, column]: [&str; 3]) -> u64 {
        self.matrix.get(feature).and_then(|rows| rows.get(with)?.get(column)).copied().unwrap_or(0)
    }

    /// Returns `any`, the expected features, and any others that a run reported.
    pub(super) fn feature_rows(&self) -> Vec<&str> {
        let others = self
            .matrix
            .keys()
            .map(String::as_str)
            .filter(|it| *it != ANY && !FEATURES.contains(it));
        [ANY].into_iter().chain(FEATURES).chain(others).collect()
    }

    /// Describes the empty cells that no declared need explains, the widest first. A gap within a wider one is omitted.
    pub fn gaps(&self) -> Vec<String> {
        let (features, faults, columns) =
            (self.feature_rows(), dimensions::fault_rows(), dimensions::columns());
        let mut cells = Vec::new();
        for (at, &feature) in features.iter().enumerate() {
            for fault in &faults {
                cells.extend(columns.iter().map(|column| [feature, fault, column]));
            }
            cells.extend(features[..at].iter().skip(1).map(|other| [other, feature, RUNS]));
        }
        cells.retain(|cell| self.cell(*cell) == 0 && dimensions::need(*cell).is_none());
        let is_open = |part: &&str| [ANY, RUNS].contains(part);
        cells.sort_by_key(|cell| cell.iter().filter(|part| !is_open(part)).count());
        let mut gaps: Vec<[&str; 3]> = Vec::new();
        for cell in cells {
            if !gaps.iter().any(|wider| wider.iter().all(|it| is_open(it) || cell.contains(it))) {
                gaps.push(cell);
            }
        }
        gaps.into_iter().map(describe).collect()
    }

    /// Returns the families of checks that no run has tested.
    pub fn untested_families(&self) -> Vec<&'static str> {
        let families = crate::checks::FAMILIES.iter().map(|(name, _)| *name);
        families.filter(|it| *it != OTHER_FAMILY && self.cell([ANY, ANY, it]) == 0).collect()
    }

    /// Returns the rows of a verdict: what was not checked in how many runs, unusual disks, and the excuses.
    pub fn rows(&self) -> Vec<Row> {
        let runs = |number: &u64| count(*number as usize, "run");
        let mut subjects = Vec::from_iter(&self.not_checked);
        subjects.sort_by_key(|(_, runs)| std::cmp::Reverse(**runs));
        let more = subjects.len().saturating_sub(GAPS_SHOWN);
        let largest = subjects
            .into_iter()
            .take(GAPS_SHOWN)
            .map(|(what, number)| format!("in {}: {what}", runs(number)));
        let gaps = largest
            .chain((more > 0).then(|| format!("and {more} more, in the reports of the runs")));
        let disks = self
            .unusual_disks
            .iter()
            .map(|(disk, number)| ("disk", format!("in {}: {disk}", runs(number))));
        let excuses = mettle_excuses::listed(&self.excuses).map(|text| ("excused", text));
        gaps.map(|text| ("not checked", text)).chain(disks).chain(excuses).collect()
    }

    /// Names the first gaps in the matrix, if it has any.
    pub fn gaps_line(&self) -> Option<String> {
        let gaps = self.gaps();
        let first = gaps[..gaps.len().min(GAPS_SHOWN)].join("; ");
        let more = if gaps.len() > GAPS_SHOWN { "; more on the page" } else { "" };
        (!gaps.is_empty())
            .then(|| format!("{} in the matrix: {first}{more}", count(gaps.len(), "gap")))
    }
}

/// Returns what a note says was not checked, without its times, members and reasons.
fn subject(note: &str) -> &str {
    if let Some((setting, _)) = note.strip_prefix('`').and_then(|it| it.split_once(" = ")) {
        return setting;
    }
    let Some(end) = note.find(|it: char| it.is_ascii_digit() || it == ':') else { return note };
    let endings = [", from ", " of m", " m", " "];
    endings.iter().find_map(|it| note[..end].strip_suffix(it)).unwrap_or(&note[..end])
}

fn describe([feature, with, column]: [&str; 3]) -> String {
    let what = if column == RUNS { "no run".to_owned() } else { format!("no case for {column}") };
    match (feature, with) {
        (ANY, ANY) => what,
        (ANY, one) | (one, ANY) => format!("{what} with {one}"),
        _ => format!("{what} with {feature} and {with}"),
    }
}
