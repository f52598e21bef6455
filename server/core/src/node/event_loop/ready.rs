//! Dispatches the Raft core's `Ready` to the peers, the WAL writer, the applier and the pending reads.

use super::EventLoop;
use super::status::trace_message;
use crate::consensus::types::Ready;
use crate::node::integrity::latest_write_in;
use crate::node::{Fatal, storage::applier, storage::sim_report, storage::wal_writer};

impl EventLoop {
    /// Submits pending proposals and reads, and dispatches `Ready`s until the core has none left.
    pub(super) fn process_all(&mut self) -> Result<(), Fatal> {
        if !self.node.core.hands_over() {
            for (message, share) in self.flow.deferred.take() {
                self.flow.on_proposal(&mut self.node, &mut self.membership, message, share);
            }
            self.storage.begin_defragmentation(&mut self.node);
        }
        if self.node.stopping.is_due(&self.node.core) {
            let _ = self.node.applier.send(applier::Job::Stop);
        }
        loop {
            self.flow.submit_proposals(&mut self.node, &mut self.membership);
            if let Some(context) = self.reads.start(self.node.core.status().leader) {
                self.node.core.read_index(context);
            }
            if !self.node.core.has_ready() {
                break;
            }
            let ready = self.node.core.ready();
            if let Some(broken) = ready.broken {
                return Err(broken.into());
            }
            self.process_ready(ready);
        }
        self.integrity.end_first_repair(&mut self.node);
        self.storage.cancel_obsolete_snapshot(&mut self.node);
        self.reads.release(self.node.applied);
        self.publish();
        self.node.ending.take().map_or(Ok(()), Err)
    }

    fn process_ready(&mut self, ready: Ready) {
        self.integrity.publish_history(&mut self.node);
        for message in ready.messages {
            if self.integrity.withholds(&self.node, &message) {
                continue;
            }
            let to = message.to;
            trace_message(&message, true);
            if !self.node.peers.send(message) {
                self.node.core.unreachable(to);
                self.node.call_back(to);
            }
        }
        if let Some(batch) = ready.append {
            sim_report::submitted(&batch);
            if let Some(index) = latest_write_in(&batch.entries) {
                self.node.shared.register.own().note_write(index);
            }
            self.flow.backlog.writes(batch.token, &batch.entries);
            let _ = self.node.writer.send(wal_writer::Job::Append(batch));
        }
        if !ready.committed.is_empty() {
            self.flow.backlog.applies(&ready.committed);
            let _ = self.node.applier.send(applier::Job::Apply(ready.committed));
        }
        for read in ready.reads {
            self.reads.confirm(&read.context, read.index);
        }
        if let Some(status) = ready.status {
            self.reads.retry_above(status.commit);
        }
        for context in ready.dropped_reads {
            self.reads.dropped(&context, self.node.core.status().leader);
        }
        for to in ready.snapshots_to {
            let term = self.node.core.status().term;
            let peers = self.node.peers.clone();
            self.storage.truncation.snapshot_begun(self.node.shared.store().size_in_use());
            let wanted = applier::Export { to, term, peers };
            let _ = self.node.applier.send(applier::Job::Export(wanted));
        }
    }
}
