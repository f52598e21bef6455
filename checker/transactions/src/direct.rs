//! Finds the anomalies that single reads and transactions show.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{History, NONE, State};
use crate::level::AnomalyKind;
use crate::report::{Anomaly, Findings, listing};
use crate::{Assumption, Model, Outcome};

/// Returns the number of values that are taken to be older than the history.
pub(crate) fn check(history: &History, assumptions: &[Assumption], findings: &mut Findings) -> u64 {
    let mut check = Check { history, findings };
    check.repeated_values();
    check.aborted_writes();
    check.incompatible_orders();
    check.transactions();
    let mut unwritten: Vec<&State> =
        history.states.iter().filter(|state| history.is_unwritten(state)).collect();
    let all = unwritten.len();
    if history.model == Model::RwRegister && !assumptions.contains(&Assumption::EmptyStart) {
        // A key has one initial state.
        let reads = history.steps.iter().filter(|step| !step.is_write);
        let of_nil = reads.filter(|step| step.target == history.keys[step.key as usize].root);
        let mut started: BTreeSet<u32> = of_nil.map(|step| step.key).collect();
        unwritten.retain(|state| !started.insert(history.versions[state.version as usize].key));
    }
    if let Some(first) = unwritten.first() {
        let values = listing(unwritten.iter().map(|state| history.describe_version(state.version)));
        check.report(AnomalyKind::GarbageRead, [first.witness], |[reader]| {
            format!("T{reader} read a value that nobody wrote; never written: {values}")
        });
    }
    (all - unwritten.len()) as u64
}

struct Check<'a> {
    history: &'a History,
    findings: &'a mut Findings,
}

/// What a transaction has done to one key so far.
#[derive(Default)]
struct View {
    /// The state of its latest read.
    read: Option<u32>,
    /// The versions that it has written since.
    written: Vec<u32>,
    has_written: bool,
}

impl Check<'_> {
    fn report<const N: usize>(
        &mut self,
        kind: AnomalyKind,
        transactions: [u32; N],
        summary: impl FnOnce([u64; N]) -> String,
    ) {
        let ids = transactions.map(|index| self.history.head(index).id);
        self.findings.add_direct(kind, || Anomaly::new(summary(ids), ids.into()));
    }

    fn repeated_values(&mut self) {
        let history = self.history;
        if let Some(&(reader, _)) = history.duplicates.first() {
            let mut versions: Vec<u32> = history.duplicates.iter().map(|found| found.1).collect();
            versions.sort_unstable();
            versions.dedup();
            let values = listing(versions.iter().map(|version| history.describe_version(*version)));
            self.report(AnomalyKind::DuplicateElements, [reader], |[reader]| {
                format!("T{reader} read a list that has a value twice; duplicated: {values}")
            });
        }
        if let Some(&(reader, version)) = history.future_reads.first() {
            self.report(AnomalyKind::FutureRead, [reader], |[reader]| {
                format!("T{reader} read {} before it wrote that", history.describe_version(version))
            });
        }
    }

    fn aborted_writes(&mut self) {
        let history = self.history;
        let ended = |state: &State, outcome| {
            let writer = history.versions.get(state.version as usize)?.writer;
            (writer != NONE && history.head(writer).outcome == outcome).then_some(writer)
        };
        // For each state, the latest one in its ancestry that an aborted transaction wrote.
        let mut dirty: Vec<Option<(u32, u32)>> = Vec::with_capacity(history.states.len());
        for state in &history.states {
            let inherited = dirty.get(state.parent as usize).copied().flatten();
            let own = ended(state, Outcome::Aborted).map(|writer| (writer, state.version));
            dirty.push(own.or(inherited));
            if let Some((writer, version)) = own {
                self.report(AnomalyKind::G1a, [state.witness, writer], |[reader, writer]| {
                    let write = history.describe_write(version);
                    format!("T{reader} saw T{writer}'s {write}, although T{writer} aborted")
                });
            }
            if let Some(((aborted, version), writer)) =
                inherited.zip(ended(state, Outcome::Committed))
            {
                self.report(AnomalyKind::DirtyUpdate, [writer, aborted, state.witness], |ids| {
                    let [writer, aborted, _] = ids;
                    let write = history.describe_write(version);
                    format!("T{writer} appended after T{aborted}'s {write}, although that aborted")
                });
            }
        }
    }

    fn incompatible_orders(&mut self) {
        let history = self.history;
        if history.model != Model::ListAppend {
            return;
        }
        let mut children = vec![NONE; history.states.len()];
        for (index, state) in (0..).zip(&history.states) {
            let Some(child) = children.get_mut(state.parent as usize) else { continue };
            let rival = std::mem::replace(child, index);
            let Some(other) = history.states.get(rival as usize) else { continue };
            self.report(AnomalyKind::IncompatibleOrder, [state.witness, other.witness], |[second, first]| {
                format!(
                    "T{first} read key {} as a list that starts with {}, and T{second} as one that starts with {}; \
                     reordered or lost: {}, {}",
                    history.key_text(history.versions[state.version as usize].key),
                    history.state_text(rival),
                    history.state_text(index),
                    history.value_text(other.version),
                    history.value_text(state.version)
                )
            });
        }
    }

    fn transactions(&mut self) {
        let history = self.history;
        // For each state, the first transaction that read it and then wrote its key.
        let mut updaters = vec![NONE; history.states.len()];
        for (index, _) in history.committed() {
            let mut views: BTreeMap<u32, View> = BTreeMap::new();
            for (_, step) in history.steps_of(index) {
                let view = views.entry(step.key).or_default();
                if step.is_write {
                    if let Some(state) = view.read.filter(|_| !view.has_written) {
                        self.update(&mut updaters[state as usize], index, step.key, state);
                    }
                    view.written.push(step.target);
                    view.has_written = true;
                } else {
                    self.read(index, view, step.key, step.target);
                    view.read = Some(step.target);
                    view.written.clear();
                }
            }
        }
    }

    fn update(&mut self, first: &mut u32, updater: u32, key: u32, state: u32) {
        let history = self.history;
        if *first == NONE {
            *first = updater;
            return;
        }
        self.report(AnomalyKind::LostUpdate, [updater, *first], |[second, first]| {
            format!(
                "T{first} and T{second} both read {} from key {}, then wrote that key, and committed",
                history.state_text(state),
                history.key_text(key)
            )
        });
    }

    fn read(&mut self, reader: u32, view: &View, key: u32, state: u32) {
        let history = self.history;
        let version = history.states[state as usize].version;
        if let Some(found) = history.versions.get(version as usize)
            && found.is_intermediate
            && found.writer != reader
        {
            self.report(AnomalyKind::G1b, [reader, found.writer], |[reader, writer]| {
                let write = history.describe_write(version);
                format!("T{reader} saw T{writer}'s {write}, but not its next write to that key")
            });
        }
        if !agrees(history, view, state) {
            self.report(AnomalyKind::Internal, [reader], |[reader]| {
                let read = view.read.map(|state| format!("read {}", history.state_text(state)));
                let values = view.written.iter().map(|version| history.value_text(*version));
                let written = (values.len() > 0).then(|| format!("written {}", listing(values)));
                format!(
                    "T{reader} read {} from key {}, although it had {}",
                    history.state_text(state),
                    history.key_text(key),
                    read.into_iter().chain(written).collect::<Vec<_>>().join(" and then ")
                )
            });
        }
    }
}

/// Returns whether a read shows the transaction's previous read, and its own writes since.
fn agrees(history: &History, view: &View, mut state: u32) -> bool {
    if let (Model::RwRegister, Some(last)) = (history.model, view.written.last()) {
        return history.states[state as usize].version == *last;
    }
    for own in view.written.iter().rev() {
        let State { parent, version, .. } = history.states[state as usize];
        if version != *own {
            return false;
        }
        state = parent;
    }
    view.read.is_none_or(|earlier| earlier == state)
}
