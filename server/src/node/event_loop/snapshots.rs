//! Snapshots that come: each is written beside the state while it comes, and then takes the state's place.
//!
//! There is one file beside the state. A sender may fall silent in the middle, and nobody says so for seconds; so a
//! leader of a later term does not wait for the snapshot of the one before, nor a sender for its own earlier one.
//!
//! A state that is written anew needs the same file.

use tokio::sync::oneshot;

use super::EventLoop;
use crate::consensus::types::{Message, MessageBody, SnapshotMark, Status};
use crate::node::applier;
use crate::node::event::{Defragmented, NodeError, Written};
use crate::peer::Snapshot;
use crate::{planted, probe};

/// What is being written beside the state.
#[derive(Default)]
pub(super) struct Beside {
    /// The file is in use.
    pub(super) is_busy: bool,
    /// The snapshot that comes. Whoever drops the sender gives the snapshot up.
    coming: Option<(Message, oneshot::Sender<()>)>,
    /// It comes in the place of that one.
    next: Option<Snapshot>,
    /// The state is to be written anew, as soon as leadership is not being handed over.
    defragmented: Option<Defragmented>,
}

impl Beside {
    /// Whether a snapshot takes the place of the one that comes.
    fn gives_way_to(&self, message: &Message) -> bool {
        let Some((coming, _)) = &self.coming else { return false };
        let is_later = message.term > coming.term
            || message.term == coming.term && message.from == coming.from;
        is_later && !planted!("S8")
    }
}

impl EventLoop {
    pub(super) fn on_snapshot(&mut self, snapshot: Snapshot) {
        let is_busy = self.beside.is_busy;
        assert!(!(is_busy && planted!("R11")), "the file of the snapshot before is gone");
        let gives_way = self.beside.gives_way_to(&snapshot.message);
        if !self.wants(&snapshot.message) || is_busy && !gives_way {
            probe!("snapshot not wanted");
            let _ = snapshot.reply.send(false);
        } else if is_busy {
            probe!("snapshot gives way to a later one");
            self.beside.coming = None;
            if let Some(before) = self.beside.next.replace(snapshot) {
                let _ = before.reply.send(false);
            }
        } else {
            let (keeps, given_up) = oneshot::channel();
            self.beside.is_busy = true;
            self.beside.coming = Some((snapshot.message.clone(), keeps));
            let _ = self.applier.send(applier::Job::Write { snapshot, given_up });
        }
    }

    /// Whether the snapshot of this message holds more than what is committed here.
    fn wants(&self, message: &Message) -> bool {
        let MessageBody::Snapshot { mark } = &message.body else { return false };
        let Status { term, commit, .. } = self.core.status();
        message.term >= term && mark.index > commit
    }

    /// Gives up a snapshot that the log or a later term has overtaken. Its sender may be gone, and say nothing more.
    pub(super) fn give_up_overtaken(&mut self) {
        let Some((coming, _)) = &self.beside.coming else { return };
        // Each of these bugs is a way of not minding a snapshot that is in the way.
        let is_kept = [planted!("S44"), planted!("S8"), planted!("R11")].contains(&true);
        if !self.wants(coming) && !is_kept {
            probe!("snapshot overtaken while it comes");
            self.beside.coming = None;
        }
    }

    pub(super) fn on_written(&mut self, written: Box<Written>) {
        if self.wants(&written.message) {
            self.beside.coming = None;
            let _ = self.applier.send(applier::Job::Install(written));
            return;
        }
        probe!("snapshot overtaken by the log");
        let Written { store, reply, .. } = *written;
        let _ = reply.send(false);
        // Closing a file may take as long as the disk likes.
        let _ = self.applier.send(applier::Job::Close(Box::new(store)));
        self.free_file();
    }

    pub(super) fn on_installed(&mut self, message: Message, reply: oneshot::Sender<bool>) {
        let MessageBody::Snapshot { mark: SnapshotMark { index, .. } } = &message.body else {
            return;
        };
        let index = *index;
        let store = self.shared.store();
        self.proposals.jumped(|id| store.is_past(id));
        self.core.step(message);
        self.reset_markers();
        let named = &store.cluster().membership;
        if self.core.last_index() == index && !named.voters.is_empty() {
            let membership = self.core.membership();
            assert_eq!(membership, named, "consensus goes by the members of the snapshot");
        }
        if !planted!("M53") {
            self.follow_members();
        }
        self.note_applied(index);
        let _ = reply.send(true);
        self.free_file();
    }

    /// A state that does not shrink in place is written anew. Nothing is applied meanwhile, so a leader hands over first:
    /// that takes an election timeout at most.
    pub(super) fn on_defragment(&mut self, reply: Defragmented) {
        if self.shared.store().shrinks_in_place() {
            let _ = self.applier.send(applier::Job::Shrink(reply));
            return;
        }
        if self.beside.is_busy {
            probe!("defragmentation refused while the file is busy");
            let _ = reply.send(Err(NodeError::TooManyRequests));
            return;
        }
        self.beside.is_busy = true;
        self.beside.defragmented = Some(reply);
        self.core.step_aside();
    }

    pub(super) fn begin_defragmentation(&mut self) {
        if let Some(reply) = self.beside.defragmented.take() {
            let _ = self.applier.send(applier::Job::Defragment(reply));
        }
    }

    /// Nothing is written beside the state any more.
    pub(super) fn free_file(&mut self) {
        self.beside.is_busy = false;
        self.beside.coming = None;
        if let Some(next) = self.beside.next.take() {
            self.on_snapshot(next);
        }
    }
}
