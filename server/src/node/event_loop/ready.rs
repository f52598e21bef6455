//! Dispatches the Raft core's `Ready` to the peers, the WAL writer, the applier and the pending reads.

use super::EventLoop;
use super::standing::trace_message;
use crate::consensus::types::Ready;
use crate::node::{Fatal, applier, writer};

impl EventLoop {
    /// Submits pending proposals and reads, and dispatches `Ready`s until the core has none left.
    pub(super) fn process_all(&mut self) -> Result<(), Fatal> {
        if !self.core.hands_over() {
            for (message, share) in self.held.take() {
                self.on_proposal(message, share);
            }
            self.begin_defragmentation();
        }
        if self.stopping.is_due(&self.core) {
            let _ = self.applier.send(applier::Job::Stop);
        }
        loop {
            self.submit_proposals();
            if let Some(context) = self.reads.start(self.core.status().leader) {
                self.core.read_index(context);
            }
            if !self.core.has_ready() {
                break;
            }
            let ready = self.core.ready();
            if let Some(broken) = ready.broken {
                return Err(broken.into());
            }
            self.process_ready(ready);
        }
        self.end_first_repair();
        self.cancel_obsolete_snapshot();
        self.reads.release(self.applied);
        self.publish();
        self.ending.take().map_or(Ok(()), Err)
    }

    fn process_ready(&mut self, ready: Ready) {
        self.publish_history();
        for message in ready.messages {
            if self.is_unelectable(&message) {
                continue;
            }
            let to = message.to;
            trace_message(&message, true);
            if !self.peers.send(message) {
                self.core.unreachable(to);
                self.call_back(to);
            }
        }
        if let Some(batch) = ready.append {
            self.backlog.writes(batch.token, &batch.entries);
            let _ = self.writer.send(writer::Job::Append(batch));
        }
        if !ready.committed.is_empty() {
            self.backlog.applies(&ready.committed);
            let _ = self.applier.send(applier::Job::Apply(ready.committed));
        }
        for read in ready.reads {
            self.reads.confirm(&read.context, read.index);
        }
        for context in ready.dropped_reads {
            self.reads.dropped(&context, self.core.status().leader);
        }
        for to in ready.snapshots_to {
            let term = self.core.status().term;
            let peers = self.peers.clone();
            self.cutting.snapshot_begun(self.shared.store().size_in_use());
            let wanted = applier::Export { to, term, peers };
            let _ = self.applier.send(applier::Job::Export(wanted));
        }
    }
}
