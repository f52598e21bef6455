//! Benchmarks proposals and `ReadIndex` requests on three in-memory Raft cores.

use std::collections::VecDeque;

use bytes::Bytes;
use criterion::{Criterion, Throughput};
use mettle_server::consensus::Core;
use mettle_server::consensus::types::{
    Config, HardState, Membership, Message, NodeId, Ready, Role, SnapshotMark, Stored,
};

const MEMBERS: [NodeId; 3] = [1, 2, 3];
const COMMAND_BYTES: usize = 300;

pub(crate) fn consensus(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("consensus of three");
    for proposals in [1, 64] {
        let mut cluster = Cluster::new();
        group.throughput(Throughput::Elements(proposals));
        group.bench_function(format!("proposals, {proposals} at a time"), |bencher| {
            bencher.iter(|| cluster.commit(proposals));
        });
    }
    group.throughput(Throughput::Elements(1));
    for (name, member) in [("read at the leader", 0), ("read at a follower", 1)] {
        let mut cluster = Cluster::new();
        group.bench_function(name, |bencher| bencher.iter(|| cluster.read(member)));
    }
    group.finish();
}

struct Cluster {
    cores: Vec<Core>,
    wire: VecDeque<Message>,
    /// Entries applied, summed over all members.
    applied: u64,
    reads: u64,
}

impl Cluster {
    /// Creates a cluster in which the first member is the leader.
    fn new() -> Cluster {
        let core = |id| {
            let config = Config {
                id,
                election_timeout_ticks: 10,
                heartbeat_ticks: 1,
                append_bytes_max: 512 << 10,
                inflight_max: 512,
                inflight_bytes_max: mettle_server::consensus::INFLIGHT_BYTES_MAX,
                seed: 1,
            };
            let membership = Membership { voters: MEMBERS.to_vec(), ..Membership::default() };
            let snapshot = SnapshotMark { membership, ..SnapshotMark::default() };
            let hard_state = HardState::default();
            Core::new(config, Stored { hard_state, snapshot, ..Stored::default() })
        };
        let cores = MEMBERS.map(core).into();
        let mut cluster = Cluster { cores, wire: VecDeque::new(), applied: 0, reads: 0 };
        cluster.cores[0].campaign();
        cluster.settle();
        assert_eq!(cluster.cores[0].role(), Role::Leader);
        cluster
    }

    fn commit(&mut self, proposals: u64) {
        let before = self.applied;
        for _ in 0..proposals {
            self.cores[0].propose(Bytes::from_static(&[7; COMMAND_BYTES])).unwrap();
        }
        self.settle();
        assert_eq!(self.applied - before, 3 * proposals);
    }

    fn read(&mut self, member: usize) {
        let before = self.reads;
        self.cores[member].read_index(before.to_le_bytes().to_vec().into());
        self.settle();
        assert_eq!(self.reads - before, 1);
    }

    /// Processes `Ready` batches and delivers messages until the cluster is idle.
    fn settle(&mut self) {
        loop {
            for number in 0..self.cores.len() {
                while self.cores[number].has_ready() {
                    let ready = self.cores[number].ready();
                    self.handle_ready(number, ready);
                }
            }
            let Some(message) = self.wire.pop_front() else { return };
            self.cores[message.to as usize - 1].step(message);
        }
    }

    fn handle_ready(&mut self, number: usize, ready: Ready) {
        let core = &mut self.cores[number];
        if let Some(batch) = ready.append {
            core.persisted(batch.token);
        }
        if let Some(last) = ready.committed.last() {
            self.applied += ready.committed.len() as u64;
            core.applied(last.index);
            core.compact(last.index);
        }
        self.reads += ready.reads.len() as u64;
        self.wire.extend(ready.messages);
    }
}
