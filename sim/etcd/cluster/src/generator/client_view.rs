//! One client's view of the store, from which it builds compares and historical reads.

use std::collections::BTreeMap;

use mettle_checker::history::{
    Blob, Compare, KeyValue, Operand, PlainResponse, Response, TxnResponse,
};
use mettle_scenarios::tape::{Reference, StepName};
use mettle_world::stream::Stream;

use super::build;

/// The store as one client has seen it.
#[derive(Debug, Default)]
pub struct ClientView {
    keys: BTreeMap<Blob, KeyValue>,
    revision: i64,
    compacted: i64,
    /// The header revision of each operation's response. `first` maps each revision to the first operation with it.
    returned: BTreeMap<StepName, i64>,
    first: BTreeMap<i64, StepName>,
    /// The leases most recently granted to this client.
    leases: Vec<i64>,
}

/// Number of leases that a client remembers.
const LEASES_MAX: usize = 4;

impl ClientView {
    /// Updates the view with the response to operation `step`.
    pub fn hear(&mut self, step: StepName, response: &Response) {
        match response {
            Response::Range(answer) => self.keys(&answer.kvs),
            Response::Put(answer) => self.keys(answer.prev_kv.as_slice()),
            Response::DeleteRange(answer) => {
                for kv in &answer.prev_kvs {
                    self.keys.remove(&kv.key);
                }
            }
            Response::Txn(answer) => self.txn(answer),
            Response::LeaseGrant(answer) => {
                if self.leases.len() == LEASES_MAX {
                    self.leases.remove(0);
                }
                self.leases.push(answer.id);
            }
            Response::Watch(_) | Response::Error(_) => return,
            _ => {}
        }
        if let Some(header) = response.header() {
            self.revision = self.revision.max(header.revision);
            self.returned.insert(step, header.revision);
            self.first.entry(header.revision).or_insert(step);
        }
    }

    /// Records that revisions below `revision` may be compacted.
    pub fn hear_compacted(&mut self, revision: i64) {
        self.compacted = self.compacted.max(revision);
    }

    /// Returns the leases most recently granted to this client. Some may have expired or been revoked.
    pub fn leases(&self) -> &[i64] {
        &self.leases
    }

    /// Returns the key at index `place` among those that had a lease when this client last saw them.
    pub fn leased(&self, place: usize) -> Option<&Blob> {
        // Other workloads rely on nobody else writing their keys.
        let is_reserved = |key: &Blob| matches!(key.as_slice(), [b'!', _, b'/', ..]);
        let mut leased = self.keys.values().filter(|kv| kv.lease != 0 && !is_reserved(&kv.key));
        leased.nth(place).map(|kv| &kv.key)
    }

    /// Returns the highest revision seen.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the highest revision that may have been compacted.
    pub fn compacted(&self) -> i64 {
        self.compacted
    }

    /// Draws a revision that is probably still readable, favouring recent ones. It is at least 1.
    pub fn a_revision(&self, stream: &mut Stream) -> i64 {
        let high = self.revision.max(1);
        let low = self.compacted.clamp(1, high);
        let back = stream.below((high - low + 1) as u64);
        let back = stream.below(back + 1);
        high - back as i64
    }

    /// Expresses `revision` as an offset from one that the client has seen. Returns `None` for revisions up to 1.
    pub fn named(&self, revision: i64) -> Option<Reference> {
        if revision <= 1 {
            return None;
        }
        let (newest, compacted) = (self.revision, self.compacted);
        if revision > newest {
            return Some(Reference::Newest(revision - newest));
        }
        if compacted > 1 && (compacted - 1..=compacted).contains(&revision) {
            return Some(Reference::Compacted(revision - compacted));
        }
        let before = self.first.range(..=revision).next_back();
        let (returned, step) = before.or_else(|| self.first.first_key_value())?;
        Some(Reference::After(*step, revision - returned))
    }

    /// Resolves `reference` to a revision of at least 1, or returns `None` if it does not denote a revision.
    pub fn meaning(&self, reference: &Reference) -> Option<i64> {
        let revision = match *reference {
            Reference::After(step, more) => {
                let lane = StepName { ordinal: 0, ..step }..=step;
                let returned = self.returned.range(lane).next_back();
                (returned.map_or(self.revision, |(_, revision)| *revision) + more)
                    .min(self.revision)
            }
            Reference::Newest(more) => self.revision + more,
            Reference::Compacted(more) => self.compacted + more,
            Reference::LastSeen(_) | Reference::Long(..) => return None,
        };
        Some(revision.max(1))
    }

    /// Returns a compare that succeeds if `key` is unchanged since this client last saw it.
    pub fn unchanged(&self, key: &Blob) -> Compare {
        let operand = match self.keys.get(key) {
            Some(kv) => Operand::ModRevision(kv.mod_revision),
            None => Operand::CreateRevision(0),
        };
        build::equals(key.clone(), operand)
    }

    /// Returns the latest version of `key` that this client has seen.
    pub fn key(&self, key: &Blob) -> Option<&KeyValue> {
        self.keys.get(key)
    }

    fn keys(&mut self, kvs: &[KeyValue]) {
        for kv in kvs {
            let newer = self.keys.get(&kv.key).is_none_or(|old| old.mod_revision < kv.mod_revision);
            if newer {
                self.keys.insert(kv.key.clone(), kv.clone());
            }
        }
    }

    fn txn(&mut self, answer: &TxnResponse) {
        for operation in answer.answers() {
            match operation {
                PlainResponse::Range(answer) => self.keys(&answer.kvs),
                PlainResponse::Put(answer) => self.keys(answer.prev_kv.as_slice()),
                PlainResponse::DeleteRange(answer) => self.keys(&answer.prev_kvs),
            }
        }
    }
}
