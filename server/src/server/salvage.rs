//! Recovers the intact data of a stopped member whose WAL or state file is damaged or missing.
//!
//! Nothing in the data directory is modified, and repair marker files are ignored. The intact part of the store is
//! brought up to date with the entries that follow it. A damaged store is instead rebuilt from the WAL, if
//! the WAL starts at index 1 and reaches at least the store's applied index.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use mettle_core::apply;
use mettle_core::command::{Body, Command, CompareTarget, PutRequest, RequestOp, TxnRequest};
use mettle_core::config::{self, Config};
use mettle_core::consensus::types::{Entry, Index, Payload};
use mettle_core::identity::Identity;
use mettle_core::limits::StoreLimits;
use mettle_core::mvcc::salvage::{self as state, Losses};
use mettle_core::mvcc::{Revision, Store, StoreError};
use mettle_core::node::Fatal;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::storage::snapshot::STATE_FILE;
use mettle_core::platform::{Open, Platform, StateFile, blocking};
use mettle_core::wal::salvage::{Log, owner};

/// The data recovered by [`salvage`].
#[derive(Debug)]
pub struct Salvaged {
    /// The recovered store. Changes to it stay in memory. Save it with
    /// [`Writer::omitting`](crate::etcd_file::Writer::omitting): it has empty values in place of damaged ones.
    pub store: Store,
    /// The newest damaged revision of each key that has one.
    pub damaged: BTreeMap<Bytes, Revision>,
    /// The keys of `damaged` whose current value is affected.
    pub lost_keys: BTreeSet<Bytes>,
    /// Number of intact writes in the WAL that were not applied.
    pub writes_left: usize,
    /// Messages about the remaining damage.
    pub warnings: Vec<String>,
}

/// Reads all intact data in a data directory. Only the limits are taken from `config`.
///
/// # Errors
/// When another process is using the directory, or neither the state file nor the WAL yields a store.
pub async fn salvage(config: &Config, platform: &Platform) -> Result<Salvaged, Fatal> {
    let (disk, limits) = (&platform.disk, config.limits.store);
    let refused = |why: String| Fatal::io("salvage anything")(io::Error::other(why));
    disk.lock().await.map_err(Fatal::io("lock the data directory"))?;
    // `state_file` would create a missing file.
    let exists = disk.open(STATE_FILE, Open::Existing).await.map(drop);
    let file: Result<Arc<dyn StateFile>, String> = match exists {
        Ok(()) => disk.state_file(STATE_FILE).map(Arc::from).map_err(|error| error.to_string()),
        Err(error) => Err(format!("{STATE_FILE}: {error}")),
    };
    let probed = file.clone();
    let head = blocking(disk, move || state::owner(&probed.ok()?, limits)).await;
    let kept = MembersFile::read(&**disk).await;
    let identity = match head.or(kept.as_ref().and_then(|kept| kept.identity)) {
        Some(identity) => identity,
        None => owner(&**disk).await.ok_or_else(|| {
            refused(
                "the state file, the WAL and the `members` file are all missing or unreadable"
                    .to_owned(),
            )
        })?,
    };
    let own = identity.member_id;
    let is_only_founder = match kept.filter(|kept| kept.identity.is_none_or(|id| id == identity)) {
        Some(kept) => kept.founders.iter().map(|founder| founder.id).eq([own]),
        None => identity.cluster_id == config::cluster_id(vec![own]),
    };
    let log = Log::read(&**disk, identity).await;
    let replay = Replay { log, identity, limits, is_only_founder };
    blocking(disk, move || replay.recover(file)).await.map_err(refused)
}

/// A salvaged WAL, and the settings needed to replay it.
struct Replay {
    log: Log,
    identity: Identity,
    limits: StoreLimits,
    /// Whether this member was the cluster's only initial member.
    is_only_founder: bool,
}

/// A store after the WAL was replayed into it.
struct Replayed {
    store: Store,
    losses: Losses,
    /// Why the replay stopped before the last committed entry.
    stop: Option<String>,
}

/// Opens the store into which the WAL is replayed.
type Opener<'a> = &'a dyn Fn() -> Result<(Store, Losses), StoreError>;

impl Replay {
    fn recover(&self, file: Result<Arc<dyn StateFile>, String>) -> Result<Salvaged, String> {
        let (identity, limits) = (self.identity, self.limits);
        let from_state = file.and_then(|file| {
            self.run(&|| state::open(&file, identity, limits)).map_err(|error| error.to_string())
        });
        let (damage, reached) = match &from_state {
            Ok(replayed) => {
                (replayed.losses.warnings.first().cloned(), replayed.store.applied().index)
            }
            Err(why) => (Some(why.clone()), 1),
        };
        if let Some(damage) = damage
            && let Ok(mut rebuilt) =
                self.run(&|| Ok((state::empty(identity, limits)?, Losses::default())))
            && rebuilt.store.applied().index >= reached
        {
            rebuilt.losses.warnings.push(format!("the store was rebuilt from the log ({damage})"));
            return self.report(rebuilt).map_err(|error| error.to_string());
        }
        let replayed = from_state.map_err(|why| {
            format!("{why}, and the store cannot be rebuilt because the WAL has no committed entry at index 1")
        })?;
        self.report(replayed).map_err(|error| error.to_string())
    }

    fn run(&self, open: Opener<'_>) -> Result<Replayed, StoreError> {
        let (store, losses) = open()?;
        let error = match self.apply(&store, &losses, Index::MAX) {
            Ok(stop) => return Ok(Replayed { store, losses, stop }),
            Err(error) => error,
        };
        // An error leaves the store unusable, so start over and stop before that entry.
        let failed = store.applied().index + 1;
        drop(store);
        let (store, losses) = open()?;
        self.apply(&store, &losses, failed)?;
        Ok(Replayed {
            store,
            losses,
            stop: Some(format!("applying the next entry fails: {error}")),
        })
    }

    /// Applies the entries below `end`. Returns the reason if damage stops it.
    fn apply(
        &self,
        store: &Store,
        losses: &Losses,
        end: Index,
    ) -> Result<Option<String>, StoreError> {
        let entries = &self.log.entries;
        let reason = loop {
            let applied = store.applied();
            let next = applied.index + 1;
            if next >= end || next > self.log.last_index() {
                return Ok(None);
            }
            let Some(entry) = entries.get(&next) else {
                break "the next entry is damaged or missing";
            };
            let differs = entries.get(&applied.index).is_some_and(|last| last.term != applied.term);
            if differs || entry.term < applied.term {
                break "the WAL's terms do not match the state file's last applied entry";
            }
            // In a damaged WAL, a lost batch may have overwritten an uncommitted entry.
            let is_intact = self.log.warnings.is_empty();
            if !is_intact && !self.log.is_committed(next) && !self.is_only_voter(store) {
                return Ok(None);
            }
            if losses.has_gaps || reads_placeholder(store, losses, entry)? {
                break "the result of the next entry may depend on damaged data";
            }
            apply::replay(store, std::slice::from_ref(entry))?;
        };
        Ok(Some(reason.to_owned()))
    }

    /// Returns whether this member is the only voter, in which case every entry in its WAL is committed.
    fn is_only_voter(&self, store: &Store) -> bool {
        let cluster = store.cluster();
        let voters = &cluster.membership.voters;
        if voters.is_empty() { self.is_only_founder } else { *voters == [self.identity.member_id] }
    }

    fn report(&self, replayed: Replayed) -> Result<Salvaged, StoreError> {
        let Replayed { store, losses, stop } = replayed;
        let (applied, last) = (store.applied().index, self.log.last_index());
        let stop =
            stop.map(|why| format!("WAL replay stopped at index {applied} of {last}: {why}"));
        let warnings = stop.into_iter().chain(losses.warnings).chain(self.log.warnings.clone());
        let mut lost_keys = BTreeSet::new();
        for (key, revision) in &losses.placeholders {
            if state::is_current(&store, key, *revision)? {
                lost_keys.insert(key.clone());
            }
        }
        let left = self.log.entries.range(applied + 1..).filter(|(_, entry)| is_write(entry));
        Ok(Salvaged {
            store,
            damaged: losses.placeholders,
            lost_keys,
            writes_left: left.count(),
            warnings: warnings.collect(),
        })
    }
}

/// Returns whether `entry` is a client write.
fn is_write(entry: &Entry) -> bool {
    let Payload::Command(command) = &entry.payload else { return false };
    Command::decode(command).is_ok_and(|command| command.body.is_write())
}

/// Returns whether `entry` depends on a damaged value, through a comparison or `ignore_value`.
fn reads_placeholder(store: &Store, losses: &Losses, entry: &Entry) -> Result<bool, StoreError> {
    if losses.placeholders.is_empty() {
        return Ok(false);
    }
    let Payload::Command(command) = &entry.payload else { return Ok(false) };
    let Ok(Command { body, .. }) = Command::decode(command) else { return Ok(false) };
    for (key, revision) in &losses.placeholders {
        let reads = match &body {
            Body::Put(put) => keeps_value(put, key),
            Body::Txn(txn) => reads_value(txn, key),
            _ => return Ok(false),
        };
        if reads && state::is_current(store, key, *revision)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn keeps_value(put: &PutRequest, key: &[u8]) -> bool {
    put.ignore_value && put.key == key
}

fn reads_value(txn: &TxnRequest, key: &[u8]) -> bool {
    let compares = txn.compare.iter().any(|compare| {
        matches!(compare.target, CompareTarget::Value(_)) && compare.range.contains(key)
    });
    compares
        || txn.success.iter().chain(&txn.failure).any(|op| match op {
            RequestOp::Put(put) => keeps_value(put, key),
            RequestOp::Txn(nested) => reads_value(nested, key),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => false,
        })
}

#[cfg(test)]
mod tests {
    use mettle_core::command::{
        Compare, CompareResult, DeleteRangeRequest, KeyRange, RangeRequest,
    };

    use super::*;
    use crate::fixtures::put;

    #[test]
    fn a_transaction_depends_on_a_value_that_it_compares_or_keeps() {
        let span = |key: &'static str, end: &'static str| KeyRange {
            key: key.into(),
            range_end: end.into(),
        };
        let txn = |compare, success, failure| TxnRequest { compare, success, failure };
        let compares = |range, target| {
            let compare = Compare { range, result: CompareResult::Equal, target };
            RequestOp::Txn(txn(vec![compare], vec![], vec![]))
        };
        let value = || CompareTarget::Value(Bytes::new());
        let keeps = |key: &str| RequestOp::Put(PutRequest { ignore_value: true, ..put(key, "") });
        let read = RangeRequest { range: span("k", ""), ..RangeRequest::default() };
        let delete = DeleteRangeRequest { range: span("k", ""), prev_kv: true };
        for (op, expected) in [
            (compares(span("k", ""), value()), true),
            (compares(span("a", "l"), value()), true),
            (compares(span("a", "k"), value()), false),
            (compares(span("k", ""), CompareTarget::Version(1)), false),
            (keeps("k"), true),
            (keeps("other"), false),
            (RequestOp::Txn(txn(vec![], vec![], vec![keeps("k")])), true),
            (RequestOp::Put(put("k", "v")), false),
            (RequestOp::Range(read), false),
            (RequestOp::DeleteRange(delete), false),
        ] {
            let ops = vec![keeps("first"), op];
            for request in [txn(vec![], ops.clone(), vec![]), txn(vec![], vec![], ops)] {
                assert_eq!(reads_value(&request, b"k"), expected, "{request:?}");
            }
        }
    }
}
