//! Builds a snapshot change by change from foreign data, such as an etcd backup or an older storage format.

use bytes::Bytes;

use super::export::ChunkWriter;
use super::{Frame, SNAPSHOT_VERSION, Section, SnapshotHeader};
use crate::auth::AuthState;
use crate::command::{KeyValue, ProposalId};
use crate::mvcc::memory::State;
use crate::mvcc::proposals::Proposals;
use crate::mvcc::record::{Record, Revision};
use crate::mvcc::{Cluster, Lease, StorePosition};

/// The chunk size in bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// A snapshot builder.
pub struct SnapshotBuilder(ChunkWriter);

impl SnapshotBuilder {
    /// Starts a snapshot for a new cluster, with the given position and leases but no members or applied proposals.
    pub fn begin(
        cluster_id: u64,
        standing: StorePosition,
        leases: impl IntoIterator<Item = (i64, Lease)>,
    ) -> SnapshotBuilder {
        let no_proposal = ProposalId::default();
        let mut build =
            SnapshotBuilder::resume(cluster_id, standing, &Cluster::default(), no_proposal);
        for lease in leases {
            build.0.frame(Section::Lease, &lease);
        }
        build
    }

    /// Starts a snapshot for an existing cluster that has no leases and keeps its log. Exactly the proposals from
    /// sequence 1 up to `last_proposal` count as applied.
    pub fn resume(
        cluster_id: u64,
        standing: StorePosition,
        cluster: &Cluster,
        last_proposal: ProposalId,
    ) -> SnapshotBuilder {
        let StorePosition { applied, revision, compact_revision } = standing;
        let mut writer = ChunkWriter::new(crate::threshold!(CHUNK_BYTES, 256));
        writer.head(&SnapshotHeader { format: SNAPSHOT_VERSION, cluster_id });
        let installed = applied.index;
        writer.frame(Section::State, &State { applied, revision, compact_revision, installed });
        writer.frame(Section::Cluster, cluster);
        writer.frame(Section::Proposals, &Proposals::up_to(last_proposal));
        SnapshotBuilder(writer)
    }

    /// Adds users and roles. Call it before the first change.
    pub fn auth(&mut self, auth: &AuthState) {
        self.0.auth(auth);
    }

    /// Adds the next change in revision order; a deletion has version 0. Returns the chunks that are now complete.
    pub fn add(&mut self, revision: Revision, kv: &KeyValue) -> impl Iterator<Item = Bytes> {
        let record =
            if kv.version == 0 { Record::tombstone(kv.key.clone()) } else { Record::of(kv) };
        let sealed = record.seal(revision);
        self.0.frame(Section::Record, &Frame { revision, sealed: &sealed });
        std::iter::from_fn(|| self.0.next())
    }

    /// Finishes the snapshot and returns its last chunk. If no change was added, that has all leases, users and roles,
    /// and may have any size.
    pub fn end(self) -> Bytes {
        self.0.end_unbounded()
    }
}
