//! Checks that the final reads show every acknowledged write.
//!
//! Without real-time edges, a write that a crash has destroyed would merely be one that nobody read.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{History, NONE, Version};
use crate::level::AnomalyKind;
use crate::report::{Anomaly, Findings, listing};
use crate::{Model, Outcome, Transaction};

/// Returns the number of acknowledged writes that no read showed.
pub(crate) fn check(history: &History, findings: &mut Findings) -> u64 {
    let mut final_reads = BTreeMap::new();
    for (index, _) in history.committed().filter(|(_, entry)| entry.head.is_final) {
        let reads = history.steps_of(index).filter(|(_, step)| !step.is_write);
        final_reads.extend(reads.map(|(_, step)| (step.key, (index, step.target))));
    }
    let mut lost = Vec::new();
    for (key, (reader, state)) in final_reads {
        lost.extend(missing(history, key, reader, state).map(|version| (version, reader)));
    }
    lost.sort_unstable();
    if let Some(&(first, reader)) = lost.first() {
        findings.add_direct(AnomalyKind::LostWrite, || {
            let reader = history.head(reader).id;
            let writer = history.head(history.versions[first as usize].writer).id;
            let summary = format!(
                "T{reader} read after the recovery, and did not see T{writer}'s {}; lost: {}",
                history.describe_write(first),
                listing(lost.iter().map(|(version, _)| history.describe_version(*version)))
            );
            Anomaly::new(summary, vec![reader, writer])
        });
    }
    let unread = history.versions.iter().filter(|version| version.last_read == NONE);
    unread.filter(|version| acknowledged(history, version).is_some()).count() as u64
}

/// Returns the committed transaction that left this version behind.
fn acknowledged<'h>(history: &'h History, version: &Version) -> Option<&'h Transaction> {
    let writer = &history.entries.get(version.writer as usize)?.head;
    let is_overwritten = version.is_intermediate && history.model == Model::RwRegister;
    (writer.outcome == Outcome::Committed && !is_overwritten).then_some(writer)
}

/// Returns the versions of a key that a final read should have shown or overwritten.
fn missing(history: &History, key: u32, reader: u32, state: u32) -> impl Iterator<Item = u32> {
    let shown: BTreeSet<u32> = history.ancestry(state).map(|(_, state)| state.version).collect();
    // The value of a register replaces every write that did not begin after its own had ended.
    let replaced_until = shown.first().filter(|_| history.model == Model::RwRegister).map(|last| {
        let writer = history.versions[*last as usize].writer;
        match history.entries.get(writer as usize).map(|entry| entry.head) {
            Some(Transaction { outcome: Outcome::Committed, end, .. }) => end,
            _ => u64::MAX,
        }
    });
    let began = history.head(reader).call;
    history.keys[key as usize].versions.values().copied().filter(move |version| {
        acknowledged(history, &history.versions[*version as usize]).is_some_and(|writer| {
            Some(writer.end) < began
                && !shown.contains(version)
                && replaced_until.is_none_or(|end| Some(end) < writer.call)
        })
    })
}
