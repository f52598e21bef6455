//! Checks a history across snapshot restores, `--force-new-cluster` and lost data directories.
//!
//! The workload writes each key once and never deletes, and every response lists all keys, so each response reveals
//! the full sequence of writes. An *epoch* is one such sequence under one cluster id. Responses within an epoch must
//! be linearizable. A new epoch may begin only after a [`Reset`], and each reset allows one new epoch.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::anomaly::{LOST_WRITE, SPLIT_BRAIN};
use crate::history::{Blob, Record, Request, RequestOp, Response, ResponseOp};
use crate::verdict::{Check, Figures, Report, Verdict};
use serde::{Deserialize, Serialize};

/// Check name: an epoch never loses an acknowledged write, and starts with the writes that its reset requires.
pub const DURABLE: &str = "epoch.durable";
/// Check name: no member serves an epoch after a later epoch with the same cluster id has begun.
pub const SINGLE: &str = "epoch.single";

/// An operator action after which a new epoch may begin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reset {
    /// The time of the action, in nanoseconds.
    pub at_ns: u64,
    /// The writes that the new epoch must start with.
    pub start: Start,
    /// If set, this member's first response to a request sent after the reset belongs to the new epoch.
    pub member: Option<u64>,
    /// Whether members of earlier epochs may keep serving, because they cannot detect the new one.
    pub overlaps: bool,
}

/// The writes that a new epoch must start with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Start {
    /// Exactly these writes, in this order.
    Snapshot(Vec<Blob>),
    /// At least these writes of the latest epoch.
    Keeping(BTreeSet<Blob>),
}

/// A response that lists all keys.
struct Observation<'h> {
    record: &'h Record,
    return_ns: u64,
    cluster: u64,
    own: Option<&'h Blob>,
    writes: Vec<&'h Blob>,
}

struct Epoch<'h> {
    cluster: u64,
    /// The longest sequence of writes observed in this epoch.
    writes: Vec<&'h Blob>,
    /// `(return time, new length, record id)` of each response that extended `writes`.
    growth: Vec<(u64, usize, u64)>,
    /// The time of the reset that started this epoch.
    began_ns: u64,
    /// When a later epoch replaced this one, and the id of the record that shows it.
    ended: Option<(u64, u64)>,
}

#[derive(Default)]
struct Epochs<'h> {
    all: Vec<Epoch<'h>>,
    /// The epoch in which each write was both requested and acknowledged.
    made_in: BTreeMap<&'h Blob, usize>,
    first_seen_ns: BTreeMap<&'h Blob, u64>,
}

/// Checks the records against the epoch rules. `resets` must be sorted by time.
pub fn check(records: &[Record], resets: &[Reset]) -> Report {
    let mut observations: Vec<_> = records.iter().filter_map(observation).collect();
    observations.sort_by_key(|seen| (seen.return_ns, seen.record.id));
    let (mut epochs, mut unused) = (Epochs::default(), Vec::from_iter(resets));
    let broken = observations.iter().find_map(|seen| epochs.add(seen, &mut unused).err());
    let examined = observations.len() as u64;
    let check = |name| {
        let own = broken.iter().find(|it| matches!(it, Verdict::Broken(it) if it.checker == name));
        Check { name, verdict: own.cloned().unwrap_or(Verdict::Legal), examined }
    };
    Report {
        checks: vec![check(DURABLE), check(SINGLE)],
        verdict: broken.unwrap_or(Verdict::Legal),
        figures: Figures { ok: examined, ..Figures::default() },
        placed: Vec::new(),
    }
}

fn observation(record: &Record) -> Option<Observation<'_>> {
    let response = record.response.as_ref()?;
    let (own, listed) = match (&record.request, response) {
        (Request::Range(range), Response::Range(listed)) if !range.serializable => (None, listed),
        (Request::Txn(txn), Response::Txn(done)) => {
            match (txn.success.first()?, done.responses.last()?) {
                (RequestOp::Put(put), ResponseOp::Range(listed)) => (Some(&put.key), listed),
                _ => return None,
            }
        }
        _ => return None,
    };
    let mut kvs = Vec::from_iter(&listed.kvs);
    kvs.sort_by_key(|kv| kv.mod_revision);
    let writes = kvs.into_iter().map(|kv| &kv.key).collect();
    let (return_ns, cluster) = (record.return_ns?, response.header()?.cluster_id);
    Some(Observation { record, return_ns, cluster, own, writes })
}

impl<'h> Epoch<'h> {
    /// Returns the first write that `seen` should contain but does not, and the id of a record that contains it.
    fn missing(&self, seen: &Observation<'h>) -> Option<(&'h Blob, u64)> {
        let common = self.writes.iter().zip(&seen.writes).take_while(|(a, b)| a == b).count();
        let &(return_ns, _, record) = self.growth.iter().find(|(_, length, _)| *length > common)?;
        let is_concurrent = common == seen.writes.len() && return_ns >= seen.record.call_ns;
        (!is_concurrent).then(|| (self.writes[common], record))
    }
}

impl<'h> Epochs<'h> {
    fn add(&mut self, seen: &Observation<'h>, unused: &mut Vec<&Reset>) -> Result<(), Verdict> {
        let Record { id, member, call_ns, .. } = *seen.record;
        if let Some(own) = seen.own.filter(|own| seen.writes.last() != Some(own)) {
            let reason = format!(
                "m{member} acknowledged {own} with a response that belongs to another request"
            );
            return Err(Verdict::anomaly(DURABLE, LOST_WRITE, reason, vec![id]));
        }
        // The original epoch needs no reset, even if a reset precedes its first response.
        if self.all.is_empty() {
            self.begin(seen, None);
        }
        let is_due = |reset: &&Reset| reset.member == Some(member) && reset.at_ns <= call_ns;
        let due = unused.iter().position(is_due);
        let fitting = || (0..self.all.len()).rev().filter(|place| self.fits(*place, seen));
        let is_live =
            |place: &usize| self.all[*place].ended.is_none_or(|(at_ns, _)| call_ns <= at_ns);
        let admits = |reset: &&Reset| reset.at_ns <= seen.return_ns && self.admits(reset, seen);
        // Use the strictest matching reset first, to leave the looser ones for later epochs.
        let is_exact = |reset: &&Reset| matches!(reset.start, Start::Snapshot(_)) && admits(reset);
        let reset = unused.iter().position(is_exact).or_else(|| unused.iter().position(admits));
        // Any response extends an epoch that is still empty, so prefer the one that explains most of it.
        let unexplained =
            |place: &usize| seen.writes.len().saturating_sub(self.all[*place].writes.len());
        let live = fitting().filter(is_live).min_by_key(unexplained);
        let place = match (due.filter(|due| admits(&unused[*due])), live, reset) {
            (Some(reset), ..) | (None, None, Some(reset)) => {
                self.begin(seen, Some(unused.remove(reset)))
            }
            (None, Some(place), _) => place,
            (None, None, None) => return Err(self.violation(seen, fitting().next())),
        };
        let epoch = &mut self.all[place];
        if let Some(own) = seen.own.filter(|_| call_ns >= epoch.began_ns) {
            self.made_in.insert(own, place);
        }
        if let Some(new) = seen.writes.get(epoch.writes.len()..).filter(|new| !new.is_empty()) {
            for write in new {
                self.first_seen_ns.entry(write).or_insert(seen.return_ns);
            }
            epoch.writes.extend(new);
            epoch.growth.push((seen.return_ns, epoch.writes.len(), id));
        }
        Ok(())
    }

    fn fits(&self, place: usize, seen: &Observation<'h>) -> bool {
        let epoch = &self.all[place];
        let mut new = seen.writes.iter().skip(epoch.writes.len());
        epoch.cluster == seen.cluster
            && epoch.missing(seen).is_none()
            && new.all(|write| self.made_in.get(write).is_none_or(|made_in| *made_in <= place))
    }

    /// Returns the latest epoch with this cluster id or, if there is none, the latest epoch overall.
    fn latest(&self, cluster: u64) -> Option<&Epoch<'h>> {
        self.all.iter().rfind(|epoch| epoch.cluster == cluster).or(self.all.last())
    }

    fn admits(&self, reset: &Reset, seen: &Observation<'h>) -> bool {
        match &reset.start {
            Start::Snapshot(saved) => {
                let is_new =
                    |write| self.first_seen_ns.get(write).is_none_or(|ns| *ns > reset.at_ns);
                seen.writes.iter().copied().take(saved.len()).eq(saved)
                    && seen.writes[saved.len()..].iter().all(is_new)
            }
            Start::Keeping(kept) => {
                let has: BTreeSet<_> = seen.writes.iter().collect();
                let mut before =
                    self.latest(seen.cluster).into_iter().flat_map(|epoch| &epoch.writes);
                before.all(|write| has.contains(write) || !kept.contains(*write))
            }
        }
    }

    fn begin(&mut self, seen: &Observation<'h>, reset: Option<&Reset>) -> usize {
        if reset.is_some_and(|reset| !reset.overlaps) {
            for epoch in self.all.iter_mut().filter(|epoch| epoch.cluster == seen.cluster) {
                epoch.ended.get_or_insert((seen.return_ns, seen.record.id));
            }
        }
        let began_ns = reset.map_or(0, |reset| reset.at_ns);
        let (writes, growth) = (Vec::new(), Vec::new());
        self.all.push(Epoch { cluster: seen.cluster, writes, growth, began_ns, ended: None });
        self.all.len() - 1
    }

    /// Builds the violation for a response that fits no active epoch. `ended` is a replaced epoch that it fits.
    fn violation(&self, seen: &Observation<'h>, ended: Option<usize>) -> Verdict {
        let (Record { id, member, .. }, cluster) = (seen.record, seen.cluster);
        if let Some((_, later)) = ended.and_then(|place| self.all[place].ended) {
            let reason = format!(
                "m{member} still serves the state of cluster {cluster:x} from before an operator reset"
            );
            return Verdict::anomaly(SINGLE, SPLIT_BRAIN, reason, vec![*id, later]);
        }
        let Some((write, record)) = self.latest(cluster).and_then(|epoch| epoch.missing(seen))
        else {
            let reason =
                format!("m{member} serves cluster {cluster:x}, which no operator action created");
            return Verdict::anomaly(SINGLE, SPLIT_BRAIN, reason, vec![*id]);
        };
        let count = seen.writes.len();
        let reason = format!(
            "m{member} returned {count} keys without {write}, and no operator action removed that key"
        );
        Verdict::anomaly(DURABLE, LOST_WRITE, reason, vec![*id, record])
    }
}
