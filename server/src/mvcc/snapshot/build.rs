//! Makes a snapshot of what another program has stored, change by change.

use bytes::Bytes;

use super::export::Cutter;
use super::{Frame, SNAPSHOT_VERSION, Section, SnapshotHead};
use crate::command::{KeyValue, ProposalId};
use crate::mvcc::memory::State;
use crate::mvcc::proposals::Proposals;
use crate::mvcc::record::{Record, Revision};
use crate::mvcc::{Cluster, Lease, Standing};

/// Bytes of a chunk.
const CHUNK_BYTES: usize = 256 << 10;

/// A snapshot that is being made.
pub struct Build(Cutter);

impl Build {
    /// For a cluster in which nothing has been applied beyond `standing`.
    pub fn begin(
        cluster_id: u64,
        standing: Standing,
        leases: impl IntoIterator<Item = (i64, Lease)>,
    ) -> Build {
        let no_proposal = ProposalId::default();
        let mut build = Build::resume(cluster_id, standing, &Cluster::default(), no_proposal);
        for lease in leases {
            build.0.frame(Section::Lease, &lease);
        }
        build
    }

    /// For a cluster without leases that continues its log. It has applied the proposals from sequence 1 up to
    /// `last_proposal`, and no others.
    pub fn resume(
        cluster_id: u64,
        standing: Standing,
        cluster: &Cluster,
        last_proposal: ProposalId,
    ) -> Build {
        let Standing { applied, revision, compact_revision } = standing;
        let mut cutter = Cutter::new(CHUNK_BYTES);
        cutter.head(&SnapshotHead { format: SNAPSHOT_VERSION, cluster_id });
        let installed = applied.index;
        cutter.frame(Section::State, &State { applied, revision, compact_revision, installed });
        cutter.frame(Section::Cluster, cluster);
        cutter.frame(Section::Proposals, &Proposals::up_to(last_proposal));
        Build(cutter)
    }

    /// The next change, in the order of revisions; a deletion has version 0. Answers with the chunks that are
    /// full.
    pub fn add(&mut self, revision: Revision, kv: &KeyValue) -> impl Iterator<Item = Bytes> {
        let record =
            if kv.version == 0 { Record::tombstone(kv.key.clone()) } else { Record::of(kv) };
        let sealed = record.seal(revision);
        self.0.frame(Section::Record, &Frame { revision, sealed: &sealed });
        std::iter::from_fn(|| self.0.next())
    }

    /// The last chunk.
    pub fn end(mut self) -> Bytes {
        self.0.end()
    }
}
