//! Incoming snapshots: each is streamed into a temporary state file, which then replaces the store.
//!
//! There is only one temporary file, and a stalled sender goes undetected for seconds. So a snapshot preempts the one
//! in progress if it comes from a later term, or from the same sender.
//!
//! Defragmentation into a new file uses the same temporary file.

use tokio::sync::oneshot;

use super::Storage;
use crate::consensus::types::{Message, MessageBody, Status};
use crate::node::context::Context;
use crate::node::event::{Defragmented, NodeError, ReceivedSnapshot};
use crate::node::storage::applier;
use crate::peer::Snapshot;
use crate::{planted, probe};

/// Tracks which operation is using the temporary state file.
#[derive(Default)]
pub(crate) struct TempStateFile {
    /// Whether the file is in use.
    pub(crate) is_busy: bool,
    /// The snapshot being received. Dropping the sender cancels the transfer.
    incoming: Option<(Message, oneshot::Sender<()>)>,
    /// The snapshot to receive once the canceled transfer has released the file.
    next: Option<Snapshot>,
    /// A defragmentation that starts as soon as no leadership transfer is in progress.
    defragmented: Option<Defragmented>,
}

impl TempStateFile {
    /// Returns whether the snapshot in `message` preempts the one being received.
    fn is_preempted_by(&self, message: &Message) -> bool {
        if planted!("old_snapshot_blocks_new_leader") {
            return false;
        }
        let Some((incoming, _)) = &self.incoming else { return false };
        message.term > incoming.term
            || message.term == incoming.term && message.from == incoming.from
    }
}

impl Storage {
    pub(crate) fn on_snapshot(&mut self, node: &mut Context, snapshot: Snapshot) {
        let is_busy = self.temp_file.is_busy;
        if planted!("second_snapshot_removes_first") {
            assert!(!is_busy, "the previous snapshot's file was removed while in use");
        }
        let preempts = self.temp_file.is_preempted_by(&snapshot.message);
        if !node.wants(&snapshot.message) || is_busy && !preempts {
            probe!("snapshot not wanted");
            let _ = snapshot.reply.send(false);
        } else if is_busy {
            probe!("snapshot preempted by a later one");
            self.temp_file.incoming = None;
            if let Some(before) = self.temp_file.next.replace(snapshot) {
                let _ = before.reply.send(false);
            }
        } else {
            let (keeps, given_up) = oneshot::channel();
            self.temp_file.is_busy = true;
            self.temp_file.incoming = Some((snapshot.message.clone(), keeps));
            let _ = node.applier.send(applier::Job::Write { snapshot, given_up });
        }
    }

    /// Cancels the incoming snapshot if the log or a later term has made it obsolete. Its sender may be dead.
    pub(crate) fn cancel_obsolete_snapshot(&mut self, node: &mut Context) {
        if planted!(
            "superseded_snapshot_keeps_slot",
            "old_snapshot_blocks_new_leader",
            "second_snapshot_removes_first"
        ) {
            return;
        }
        let Some((incoming, _)) = &self.temp_file.incoming else { return };
        if !node.wants(incoming) {
            probe!("snapshot obsolete during its transfer");
            self.temp_file.incoming = None;
        }
    }

    pub(crate) fn on_written(&mut self, node: &mut Context, written: Box<ReceivedSnapshot>) {
        if node.wants(&written.message) {
            self.temp_file.incoming = None;
            let _ = node.applier.send(applier::Job::Install(written));
            return;
        }
        probe!("snapshot overtaken by the log");
        let ReceivedSnapshot { store, reply, .. } = *written;
        let _ = reply.send(false);
        // Closing a file can block on the disk, so the applier does it.
        let _ = node.applier.send(applier::Job::Close(Box::new(store)));
        self.free_file(node);
    }

    pub(crate) fn on_snapshot_refused(&mut self, node: &mut Context, reply: oneshot::Sender<bool>) {
        node.shared.metrics.snapshots_refused.add(1);
        let _ = reply.send(false);
        if planted!("aborted_snapshot_keeps_slot") {
            return;
        }
        self.free_file(node);
    }

    /// Starts a defragmentation. A store that cannot shrink in place is rewritten, which blocks the applier, so a
    /// leader first transfers leadership. That takes at most an election timeout.
    pub(crate) fn on_defragment(&mut self, node: &mut Context, reply: Defragmented) {
        if node.shared.store().shrinks_in_place() {
            let _ = node.applier.send(applier::Job::Shrink(reply));
            return;
        }
        if self.temp_file.is_busy {
            probe!("defragmentation refused while the file is busy");
            let _ = reply.send(Err(NodeError::TooManyRequests));
            return;
        }
        self.temp_file.is_busy = true;
        self.temp_file.defragmented = Some(reply);
        node.core.step_aside();
    }

    pub(crate) fn begin_defragmentation(&mut self, node: &mut Context) {
        if let Some(reply) = self.temp_file.defragmented.take() {
            let _ = node.applier.send(applier::Job::Defragment(reply));
        }
    }

    /// Releases the temporary state file, and starts the queued snapshot, if any.
    pub(crate) fn free_file(&mut self, node: &mut Context) {
        self.temp_file.is_busy = false;
        self.temp_file.incoming = None;
        if let Some(next) = self.temp_file.next.take() {
            self.on_snapshot(node, next);
        }
    }
}

impl Context {
    /// Returns whether `message` has a snapshot beyond the local commit index, and is not from a stale term.
    fn wants(&self, message: &Message) -> bool {
        let MessageBody::Snapshot { mark } = &message.body else { return false };
        let Status { term, commit, .. } = self.core.status();
        message.term >= term && mark.index > commit
    }
}
