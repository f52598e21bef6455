//! Streams a point-in-time view of the store in etcd's snapshot format, without blocking writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use mettle_api::mvccpb;
use mettle_core::command::KeyValue;
use mettle_core::mvcc::{
    BackupView, Lease, Revision, ScanCursor, Store, StoreError, StorePosition,
};
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::auth::{self, Items};
use super::{EMPTY, KEY, LEASE, LeaseRecord, META, revision_key};
use crate::bolt::{Bucket, Measure, Tree, head};
use crate::planted;

/// The first page after the meta pages, the freelist and the root bucket.
const FIRST_PAGE: u64 = 4;
/// Bytes of records read from the store at a time.
const READ_BYTES: usize = 1 << 20;
/// Maximum size of an output chunk, in bytes; well below the 4 MiB message limit of gRPC clients.
const PIECE_BYTES: usize = 256 << 10;

/// Produces a snapshot file chunk by chunk.
pub struct Writer {
    /// Keeps the store open while the view `whole` is in use.
    _store: Arc<Store>,
    whole: BackupView,
    cursor: Cursor,
    omitted: BTreeMap<Bytes, Revision>,
    /// The tree of the `key` bucket; `None` once it is fully written.
    tree: Option<Tree>,
    /// Encoded bytes that have not been returned yet.
    ready: BytesMut,
    hash: Option<Sha256>,
    left: u64,
}

/// The position of one pass over the store's changes.
#[derive(Default)]
struct Cursor {
    walk: ScanCursor,
    /// The revision of the last change that was returned.
    newest: i64,
}

impl Writer {
    /// Starts a snapshot. Scans the store once to compute the file's layout.
    pub fn begin(store: Arc<Store>) -> Result<Writer, StoreError> {
        Writer::omitting(store, BTreeMap::new())
    }

    /// Like [`Writer::begin`], but leaves out the changes of each key in `omitted` up to the given revision.
    pub fn omitting(
        store: Arc<Store>,
        omitted: BTreeMap<Bytes, Revision>,
    ) -> Result<Writer, StoreError> {
        let whole = store.whole()?;
        let mut buckets: Vec<Bucket> = EMPTY
            .iter()
            .map(|name| Bucket::small(name, &[]).expect("an empty bucket fits inline"))
            .collect();
        buckets
            .push(Bucket::small(META, &meta(whole.standing())).expect("the metadata fits inline"));

        let leases: Vec<_> =
            whole.leases().iter().map(|(&id, &granted)| lease(id, granted)).collect();
        let (mut page, mut behind_head) = (FIRST_PAGE, Vec::new());
        let inline = Bucket::small(LEASE, &leases);
        buckets.push(inline.unwrap_or_else(|| paged(LEASE, leases, &mut page, &mut behind_head)));
        for (name, items) in auth::buckets(whole.policy()) {
            // The root bucket must fit in one page, so only empty buckets are inline.
            let inline = items.is_empty().then(|| Bucket::small(name, &[])).flatten();
            buckets.push(inline.unwrap_or_else(|| paged(name, items, &mut page, &mut behind_head)));
        }
        let (mut measure, mut cursor, mut is_empty) = (Measure::default(), Cursor::default(), true);
        loop {
            let changes = cursor.next_changes(&whole, &omitted)?;
            if changes.is_empty() {
                break;
            }
            is_empty = false;
            for (revision, kv) in changes {
                let (key, value) = change(revision, kv);
                measure.add(&key, value.encoded_len());
            }
        }
        let tree = (!is_empty).then(|| measure.place(page));
        match &tree {
            Some(tree) => {
                buckets.push(tree.bucket(KEY));
                page = tree.end();
            }
            None => buckets.push(Bucket::small(KEY, &[]).expect("an empty bucket fits inline")),
        }
        let mut ready = BytesMut::from(&head(buckets, page)[..]);
        ready.extend(behind_head);
        let left = page * crate::bolt::PAGE_BYTES as u64;
        let hash = Some(Sha256::new());
        Ok(Writer {
            _store: store,
            whole,
            cursor: Cursor::default(),
            omitted,
            tree,
            ready,
            hash,
            left,
        })
    }

    /// Returns the next chunk and the number of bytes remaining, or `None` at the end. The last chunk is the SHA-256,
    /// which, as in etcd, the remaining count excludes.
    pub fn next_piece(&mut self) -> Result<Option<(Bytes, u64)>, StoreError> {
        while self.ready.is_empty() && self.tree.is_some() {
            self.read_on()?;
        }
        let piece = self.ready.split_to(self.ready.len().min(PIECE_BYTES)).freeze();
        let piece = match &mut self.hash {
            Some(hash) if !piece.is_empty() => {
                hash.update(&piece);
                self.left -= piece.len() as u64;
                piece
            }
            hash => match hash.take() {
                Some(hash) => hash.finalize().to_vec().into(),
                None => return Ok(None),
            },
        };
        Ok(Some((piece, self.left)))
    }

    /// Encodes the next batch of changes, as part of the second pass over the store.
    fn read_on(&mut self) -> Result<(), StoreError> {
        let changes = self.cursor.next_changes(&self.whole, &self.omitted)?;
        if changes.is_empty() {
            self.ready.extend(self.tree.take().map(Tree::finish).unwrap_or_default());
            return Ok(());
        }
        let tree = self.tree.as_mut().expect("the tree exists while changes remain");
        for (revision, kv) in changes {
            let (key, value) = change(revision, kv);
            self.ready.extend(tree.write(key, value.encode_to_vec()).unwrap_or_default());
        }
        Ok(())
    }
}

fn meta(standing: StorePosition) -> Vec<(Vec<u8>, Vec<u8>)> {
    let StorePosition { applied, compact_revision, .. } = standing;
    let mut meta = vec![(&b"consistent_index"[..], applied.index.to_be_bytes().to_vec())];
    if compact_revision > 0 {
        let compacted = revision_key(Revision { main: compact_revision, sub: 0 }, false);
        meta.push((b"finishedCompactRev", compacted.clone()));
        meta.push((b"scheduledCompactRev", compacted));
    }
    meta.push((b"term", applied.term.to_be_bytes().to_vec()));
    meta.into_iter().map(|(key, value)| (key.to_vec(), value)).collect()
}

/// Appends the tree of a bucket to `out`, starting at `page`, and advances `page` past it.
fn paged(name: &str, items: Items, page: &mut u64, out: &mut Vec<u8>) -> Bucket {
    let mut measure = Measure::default();
    for (key, value) in &items {
        measure.add(key, value.len());
    }
    let mut tree = measure.place(*page);
    *page = tree.end();
    let bucket = tree.bucket(name);
    for (key, value) in items {
        out.extend(tree.write(key, value).unwrap_or_default());
    }
    out.extend(tree.finish());
    bucket
}

fn lease(id: i64, lease: Lease) -> (Vec<u8>, Vec<u8>) {
    let Lease { ttl, remaining, .. } = lease;
    let record = LeaseRecord { id, ttl, remaining_ttl: remaining };
    (id.to_be_bytes().to_vec(), record.encode_to_vec())
}

impl Cursor {
    /// Returns the next batch of changes; empty at the end.
    fn next_changes(
        &mut self,
        whole: &BackupView,
        omitted: &BTreeMap<Bytes, Revision>,
    ) -> Result<Vec<(Revision, KeyValue)>, StoreError> {
        loop {
            let mut changes = whole.changes(&mut self.walk, READ_BYTES)?;
            if changes.is_empty() {
                // A reader derives the store's revision from the last item. If salvaging a corrupt store dropped that
                // change, write a keyless item to keep the revision, like etcdutl's --bump-revision.
                let StorePosition { revision, compact_revision, .. } = whole.standing();
                if revision > self.newest.max(compact_revision).max(1) {
                    self.newest = revision;
                    changes.push((Revision { main: revision, sub: 0 }, KeyValue::default()));
                }
                return Ok(changes);
            }
            changes
                .retain(|(revision, kv)| omitted.get(&kv.key).is_none_or(|last| revision > last));
            if planted!("backup_omits_tombstones") {
                changes.retain(|(_, kv)| kv.version > 0);
            }
            if let Some((revision, _)) = changes.last() {
                self.newest = revision.main;
                return Ok(changes);
            }
        }
    }
}

/// Converts a change to an item of the `key` bucket. As in etcd, a tombstone stores only the key.
fn change(revision: Revision, kv: KeyValue) -> (Vec<u8>, mvccpb::KeyValue) {
    let is_deletion = kv.version == 0;
    let value = if is_deletion {
        mvccpb::KeyValue { key: kv.key, ..Default::default() }
    } else {
        kv.into()
    };
    (revision_key(revision, is_deletion), value)
}
