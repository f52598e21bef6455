//! Notices a node that keeps its data outside its disk. A restart then loses the data, and the system is not to blame.

use std::collections::{BTreeMap, BTreeSet};

use mettle_libc::DATA_DIR;
use mettle_reports::verdict::Finding;
use mettle_scenarios::system::overlap_with_memory;

use super::State;
use crate::history::quote;

/// The most directories that are followed for one node.
const DIRECTORIES_MAX: usize = 16;
/// A process syncs a lock file or its configuration at most this often, and its data more often.
const INCIDENTAL_SYNCS: u32 = 4;

/// Where a node has synced files.
#[derive(Default)]
pub(super) struct Syncs {
    pub(super) has_synced_disk: bool,
    outside: BTreeMap<String, Directory>,
}

/// A directory outside the disk.
#[derive(Default)]
struct Directory {
    /// The syncs of the node's latest process.
    syncs: u32,
    has_data: bool,
    /// When its files were first discarded (ns).
    discarded_ns: Option<u64>,
}

/// Such a directory, as `/tmp`, keeps its files until a power loss, and cannot be on the disk.
fn is_temporary(directory: &str) -> bool {
    !directory.is_empty()
        && overlap_with_memory(directory).is_some_and(|it| directory.starts_with(it))
}

impl Syncs {
    pub(super) fn record_outside(&mut self, path: &str) {
        let name = quote(path.rsplit_once('/').map_or(path, |(directory, _)| directory));
        if self.outside.len() < DIRECTORIES_MAX || self.outside.contains_key(&name) {
            let directory = self.outside.entry(name).or_default();
            directory.syncs += 1;
            directory.has_data |= directory.syncs > INCIDENTAL_SYNCS;
        }
    }

    pub(super) fn record_crash(&mut self, now_ns: u64, is_power_loss: bool) {
        for (name, directory) in &mut self.outside {
            directory.syncs = 0;
            if is_power_loss || !is_temporary(name) {
                directory.discarded_ns.get_or_insert(now_ns);
            }
        }
    }
}

impl State {
    /// Returns the mistake in the setup, if a crash has discarded a node's data before the run's finding, or the data
    /// of a node that keeps nothing on its disk.
    pub(crate) fn misplaced_data(&self, finding: Option<&Finding>) -> Option<String> {
        let mut all = self.nodes.iter().flat_map(|(member, node)| {
            node.syncs.outside.iter().map(move |directory| (member, &node.syncs, directory))
        });
        all.find_map(|(member, syncs, (name, directory))| {
            let at_ns = directory.discarded_ns.filter(|_| directory.has_data)?;
            let later = finding.filter(|it| it.at_ns.is_none_or(|found_ns| at_ns <= found_ns));
            let effect = match later {
                Some(finding) => format!(", and `{}` has failed afterwards", finding.checker),
                None if syncs.has_synced_disk => return None,
                None => String::new(),
            };
            Some(format!(
                "{member} syncs its files in {name}/, which is not on its disk: a crash has discarded them{effect}\n  \
                 remedy   {}",
                remedy(name)
            ))
        })
    }

    /// Describes the files that nodes have synced in vain.
    pub(crate) fn synced_outside(&self) -> BTreeSet<String> {
        let all = self.nodes.values().flat_map(|node| &node.syncs.outside);
        let notable = all.filter(|(name, directory)| directory.has_data || !is_temporary(name));
        let describe = |name: &String| {
            format!(
                "the files that a node synced in {name}/, which is not on its disk: {}",
                remedy(name)
            )
        };
        notable.map(|(name, _)| describe(name)).collect()
    }
}

fn remedy(directory: &str) -> String {
    let key = if is_temporary(directory) { "" } else { "add the directory to `disk`, or " };
    format!("{key}keep the files under {DATA_DIR}")
}
