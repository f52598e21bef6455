//! Recovers an etcd member's ids, term, membership and unapplied requests from its WAL and `snap/*.snap` files.
//!
//! # Source
//! etcd 3.4 and 3.5, `wal/wal.go`, `snap/snapshotter.go`, `raft/raftpb/raft.proto`, `membership/cluster.go`.

use std::collections::BTreeMap;

use bytes::Bytes;
use mettle_core::identity::Identity;
use prost::Message as _;
use serde::Deserialize;

use super::log::{ENTRY, Entry, Pending, damaged, records};
use crate::bolt::ReadError;

/// Record types of the WAL, besides [`ENTRY`].
const METADATA: i64 = 1;
const HARD_STATE: i64 = 3;
const CRC: i64 = 4;

/// Entry types. etcd does not propose the third type, `ConfChangeV2`.
const NORMAL: i32 = 0;
const CONF_CHANGE: i32 = 1;

/// Types of a [`ConfChange`]. Any other type adds or promotes a member.
const REMOVE: i32 = 1;
const UPDATE: i32 = 2;
const ADD_LEARNER: i32 = 3;

#[derive(Clone, PartialEq, prost::Message)]
struct Metadata {
    #[prost(uint64, tag = "1")]
    member_id: u64,
    #[prost(uint64, tag = "2")]
    cluster_id: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct HardState {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "3")]
    commit: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ConfChange {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    member_id: u64,
    #[prost(bytes = "bytes", tag = "4")]
    context: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SnapshotFile {
    #[prost(uint32, tag = "1")]
    crc: u32,
    #[prost(bytes = "bytes", tag = "2")]
    data: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Snapshot {
    #[prost(message, optional, tag = "2")]
    metadata: Option<SnapshotMetadata>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SnapshotMetadata {
    #[prost(message, optional, tag = "1")]
    conf_state: Option<ConfState>,
    #[prost(uint64, tag = "2")]
    index: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ConfState {
    #[prost(uint64, repeated, tag = "1")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    learners: Vec<u64>,
}

/// A member as JSON, in the context of a [`ConfChange`] or in the bucket `members`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MemberJson {
    id: u64,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "isPromote")]
    is_promotion: bool,
}

/// A member of an etcd cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The member's name; empty if the member never started.
    pub name: String,
    /// The member's peer URLs; empty if none of the files records them.
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner.
    pub is_learner: bool,
}

/// Parses a value of the bucket `members`.
pub(super) fn stored_member(value: &[u8]) -> Option<(u64, Member)> {
    let MemberJson { id, name, peer_urls, .. } = serde_json::from_slice(value).ok()?;
    Some((id, Member { name, peer_urls: peer_urls.unwrap_or_default(), is_learner: false }))
}

/// The state of an etcd member at the time it stopped.
#[derive(Debug)]
pub struct LastState {
    /// The ids of the member and its cluster.
    pub identity: Identity,
    /// The term of the last hard state.
    pub term: u64,
    /// The index of the last entry.
    pub last_index: u64,
    /// The members by id.
    pub members: BTreeMap<u64, Member>,
    /// Whether `snapshot restore` wrote the files and no etcd has run on them.
    pub is_restored: bool,
    /// The requests after the database's consistent index that can change keys or leases.
    pub pending: Vec<Pending>,
}

/// Accumulates the WAL segments of a member, and then its snapshot files.
#[derive(Default)]
pub struct History {
    consistent_index: u64,
    crc: u32,
    identity: Option<Identity>,
    hard_state: HardState,
    snapshot: SnapshotMetadata,
    /// The WAL contains every entry after this index.
    start: u64,
    last_index: u64,
    /// Configuration changes, and all entries after the consistent index.
    entries: BTreeMap<u64, Entry>,
}

impl History {
    /// Creates an empty history for a database with this [consistent index](super::Reader::consistent_index).
    pub fn new(consistent_index: u64) -> History {
        History { consistent_index, ..History::default() }
    }

    /// Adds the next segment of the WAL.
    pub fn add_segment(&mut self, segment: &[u8]) -> Result<(), ReadError> {
        for record in records(segment) {
            let record = record?;
            // The checksum chains across segments. Seed it from the first one, whose predecessors may be purged.
            self.crc = match record.kind {
                CRC if self.crc == 0 => record.crc,
                CRC => self.crc,
                _ => crc32c::crc32c_append(self.crc, &record.data),
            };
            if self.crc != record.crc {
                let index = self.last_index;
                return Err(refused(format!("has a checksum mismatch after log entry {index}")));
            }
            match record.kind {
                METADATA => {
                    let Metadata { member_id, cluster_id } =
                        Metadata::decode(record.data).map_err(damaged)?;
                    self.identity = Some(Identity { cluster_id, member_id });
                }
                HARD_STATE => self.hard_state = HardState::decode(record.data).map_err(damaged)?,
                ENTRY => self.add_entry(Entry::decode(record.data).map_err(damaged)?),
                _ => {}
            }
        }
        Ok(())
    }

    fn add_entry(&mut self, entry: Entry) {
        let before = entry.index.saturating_sub(1);
        if before > self.last_index {
            self.start = before;
        } else if before < self.last_index {
            // A new leader has overwritten the end of the log.
            self.entries.split_off(&entry.index);
        }
        self.last_index = entry.index;
        if entry.kind != NORMAL || entry.index > self.consistent_index {
            self.entries.insert(entry.index, entry);
        }
    }

    /// Adds a `.snap` file; call after all segments. As in etcd, the newest intact and committed snapshot wins.
    pub fn add_snapshot(&mut self, file: &[u8]) {
        let file = SnapshotFile::decode(file).ok();
        let file = file.filter(|file| crc32c::crc32c(&file.data) == file.crc);
        let metadata = file.and_then(|file| Snapshot::decode(file.data).ok()?.metadata);
        if let Some(metadata) = metadata
            && metadata.index > self.snapshot.index
            && metadata.index <= self.hard_state.commit
        {
            self.snapshot = metadata;
        }
    }

    /// Computes the member's final state. `stored` is the database's [member list](super::Reader::members).
    pub fn finish(self, stored: &BTreeMap<u64, Member>) -> Result<LastState, ReadError> {
        let identity = self
            .identity
            .ok_or_else(|| refused("has a WAL without member and cluster ids".to_owned()))?;
        let (applied, snapshot) = (self.consistent_index, self.snapshot.index);
        let (term, last_index) = (self.hard_state.term, self.last_index.max(snapshot));
        let start = if snapshot > self.last_index { snapshot } else { self.start };
        if start > snapshot {
            return Err(refused(format!("lacks a snapshot file for log entries up to {start}")));
        }
        // A restore writes term 1 and any election raises it, so term 1 means that etcd has not run since.
        let is_restored = term == 1 && snapshot > 0 && last_index == snapshot;
        if !is_restored && !(start..=last_index).contains(&applied) {
            return Err(refused(format!(
                "has a database at entry {applied}, but a log from entry {start} to entry {last_index}"
            )));
        }
        let mut pending = Vec::new();
        for entry in self.entries.values().filter(|entry| entry.kind == NORMAL) {
            pending.extend(Pending::decode(&entry.data)?);
        }
        let members = self.members(stored)?;
        Ok(LastState { identity, term, last_index, members, is_restored, pending })
    }

    /// Derives the membership from the snapshot and the WAL. The `members` bucket is stale after a restore by etcd 3.4.
    fn members(&self, stored: &BTreeMap<u64, Member>) -> Result<BTreeMap<u64, Member>, ReadError> {
        let known = |id: u64, is_learner: bool| Member {
            is_learner,
            ..stored.get(&id).cloned().unwrap_or_default()
        };
        let ConfState { voters, learners } = self.snapshot.conf_state.clone().unwrap_or_default();
        let mut members: BTreeMap<u64, Member> = BTreeMap::new();
        members.extend(voters.into_iter().map(|id| (id, known(id, false))));
        members.extend(learners.into_iter().map(|id| (id, known(id, true))));
        let committed = self.hard_state.commit.max(self.consistent_index);
        for entry in self.entries.values().filter(|entry| entry.kind != NORMAL) {
            if entry.kind != CONF_CHANGE {
                return Err(refused(format!("has log entry {} of an unknown type", entry.index)));
            }
            let ConfChange { kind, member_id: id, context } =
                ConfChange::decode(&entry.data[..]).map_err(damaged)?;
            let json: MemberJson = serde_json::from_slice(&context).unwrap_or_default();
            let urls = json.peer_urls.unwrap_or_default();
            // The snapshot's member ids already reflect older changes, which are read only for their names and URLs.
            let is_new = entry.index > self.snapshot.index;
            let is_committed = entry.index <= committed;
            if is_new && kind == REMOVE && is_committed {
                members.remove(&id);
            } else if is_new && kind != REMOVE && kind != UPDATE && !json.is_promotion {
                let is_learner = kind == ADD_LEARNER;
                // etcd logs an addition before it validates it. A rejected member is never stored in `members`.
                let conflicts = |other: &Member| {
                    (is_learner && other.is_learner)
                        || other.peer_urls.iter().any(|url| urls.contains(url))
                };
                if stored.contains_key(&id) || !members.values().any(conflicts) {
                    members.entry(id).or_insert_with(|| known(id, is_learner));
                }
            }
            let Some(member) = members.get_mut(&id) else { continue };
            member.is_learner &= !(is_new && json.is_promotion);
            if !urls.is_empty() {
                member.peer_urls = urls;
            }
            if !json.name.is_empty() {
                member.name = json.name;
            }
        }
        Ok(members)
    }
}

fn refused(why: String) -> ReadError {
    ReadError::Refused(why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_file::log::Record;

    const ADD: i32 = 0;

    fn history(changes: &[(i32, u64, &str)], commit: u64) -> History {
        let mut history = History::new(0);
        history.identity = Some(Identity { cluster_id: 9, member_id: 1 });
        history.hard_state = HardState { term: 2, commit };
        for (index, &(kind, member_id, url)) in (1..).zip(changes) {
            let context = format!(r#"{{"peerURLs":["{url}"]}}"#).into();
            let data = ConfChange { kind, member_id, context }.encode_to_vec().into();
            history.add_entry(Entry { kind: CONF_CHANGE, index, data });
        }
        history
    }

    fn ids(history: History, stored: &BTreeMap<u64, Member>) -> Vec<u64> {
        history.finish(stored).unwrap().members.into_keys().collect()
    }

    #[test]
    fn a_removal_counts_only_once_it_is_committed() {
        let changes = [(ADD, 1, "a"), (ADD, 2, "b"), (REMOVE, 2, "b")];
        assert_eq!(ids(history(&changes, 1), &BTreeMap::new()), [1, 2]);
        assert_eq!(ids(history(&changes, 3), &BTreeMap::new()), [1]);
    }

    #[test]
    fn an_addition_that_etcd_rejected_does_not_count() {
        let changes = [(ADD, 1, "a"), (ADD, 2, "a")];
        assert_eq!(ids(history(&changes, 2), &BTreeMap::new()), [1]);
        assert_eq!(ids(history(&changes, 2), &BTreeMap::from([(2, Member::default())])), [1, 2]);
    }

    #[test]
    fn members_that_only_the_bucket_has_do_not_count() {
        let stale = BTreeMap::from([(7, Member::default())]);
        assert_eq!(ids(history(&[(ADD, 1, "a")], 1), &stale), [1]);
    }

    /// Encodes a segment with one entry, whose index is also the term. Continues the checksum `crc`.
    fn segment(crc: &mut u32, index: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (kind, data) in [
            (CRC, Vec::new()),
            (METADATA, Metadata { member_id: 1, cluster_id: 9 }.encode_to_vec()),
            (ENTRY, Entry { kind: NORMAL, index, data: Bytes::new() }.encode_to_vec()),
            (HARD_STATE, HardState { term: index, commit: index }.encode_to_vec()),
        ] {
            *crc = crc32c::crc32c_append(*crc, &data);
            let record = Record { kind, crc: *crc, data: data.into() }.encode_to_vec();
            bytes.extend((record.len() as u64).to_le_bytes());
            bytes.extend(record);
        }
        bytes
    }

    #[test]
    fn the_checksum_chains_from_the_first_segment_that_remains() {
        let mut crc = 0;
        let [first, second, third] = [1, 2, 3].map(|index| segment(&mut crc, index));
        let mut corrupt = second.clone();
        *corrupt.last_mut().unwrap() ^= 1;
        for (segments, expected) in [
            ([&first, &second], Ok((2, 2))),
            ([&second, &third], Ok((3, 3))),
            ([&first, &third], Err("has a checksum mismatch after log entry 1")),
            ([&first, &corrupt], Err("has a checksum mismatch after log entry 2")),
        ] {
            let mut history = History::new(0);
            let added = segments.into_iter().try_for_each(|bytes| history.add_segment(bytes));
            let found = added.map(|()| (history.last_index, history.hard_state.term));
            assert_eq!(found.map_err(|error| error.to_string()), expected.map_err(str::to_owned));
            assert_eq!(history.identity, Some(Identity { cluster_id: 9, member_id: 1 }));
        }
    }

    #[test]
    fn the_log_must_connect_to_the_snapshot_and_the_database() {
        // The log has the entries 5 to 8. A success has the last index, and whether the files are freshly restored.
        for (snapshot, applied, term, expected) in [
            (4, 4, 2, Ok((8, false))),
            (4, 8, 1, Ok((8, false))),
            (8, 4, 2, Ok((8, false))),
            (9, 9, 2, Ok((9, false))),
            (8, 99, 1, Ok((8, true))),
            (3, 8, 2, Err("lacks a snapshot file for log entries up to 4")),
            (4, 3, 2, Err("has a database at entry 3, but a log from entry 4 to entry 8")),
            (4, 9, 2, Err("has a database at entry 9, but a log from entry 4 to entry 8")),
            (9, 8, 2, Err("has a database at entry 8, but a log from entry 9 to entry 9")),
        ] {
            let log = History {
                consistent_index: applied,
                hard_state: HardState { term, commit: 8 },
                snapshot: SnapshotMetadata { conf_state: None, index: snapshot },
                start: 4,
                last_index: 8,
                ..history(&[], 0)
            };
            let found = log.finish(&BTreeMap::new()).map(|it| (it.last_index, it.is_restored));
            assert_eq!(found.map_err(|error| error.to_string()), expected.map_err(str::to_owned));
        }
        let error = History::new(0).finish(&BTreeMap::new()).unwrap_err();
        assert_eq!(error.to_string(), "has a WAL without member and cluster ids");
    }
}
