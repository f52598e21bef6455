//! Forwarded proposals that the leader cannot append yet.
//!
//! A membership change may wait for two election timeouts while other proposals go ahead, so it releases its permit
//! from the log's byte budget. Permits are granted in order and a large proposal may need the whole budget, so holding
//! even a few bytes here could block all writes. Once appended it needs none either: only one is pending at a time.

use crate::consensus::types::Message;
use crate::limits::CHANGES_BYTES_MAX;
use crate::peer::BytePermit;
use crate::planted;

/// A queue of deferred proposals, each with its permit from the log's byte budget.
#[derive(Default)]
pub(crate) struct DeferredProposals {
    proposals: Vec<(Message, BytePermit)>,
    /// Total size of the queued membership changes, in bytes.
    changes_bytes: usize,
}

impl DeferredProposals {
    /// Queues a proposal and keeps its permit. Used during a leadership transfer, when the log accepts nothing anyway.
    pub(crate) fn push(&mut self, message: Message, share: BytePermit) {
        self.proposals.push((message, share));
    }

    /// Queues a membership change of size `bytes`, and releases its permit unless too many changes are queued.
    pub(crate) fn push_change(&mut self, message: Message, mut share: BytePermit, bytes: usize) {
        self.changes_bytes += bytes;
        let is_exempt = self.changes_bytes <= CHANGES_BYTES_MAX;
        let is_exempt = if planted!("waiting_change_holds_budget") { false } else { is_exempt };
        if is_exempt {
            share.shrink_to(0);
        }
        self.push(message, share);
    }

    /// Removes and returns all queued proposals, oldest first.
    pub(crate) fn take(&mut self) -> Vec<(Message, BytePermit)> {
        std::mem::take(self).proposals
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::FutureExt as _;

    use super::*;
    use crate::consensus::types::MessageBody;
    use crate::peer::ByteBudget;

    fn proposal() -> Message {
        Message { from: 1, to: 2, term: 1, body: MessageBody::Propose { command: Bytes::new() } }
    }

    #[test]
    fn a_change_that_waits_leaves_the_whole_allowance_to_a_large_proposal() {
        let (allowance, mut held) = (ByteBudget::new(1000), DeferredProposals::default());
        held.push_change(proposal(), allowance.take(244).expect("the budget suffices"), 244);
        assert!(allowance.wait(5000).now_or_never().is_some());
        assert_eq!(held.take().len(), 1);
    }

    #[test]
    fn changes_without_a_permit_are_limited() {
        let (allowance, mut held) =
            (ByteBudget::new(4 * CHANGES_BYTES_MAX), DeferredProposals::default());
        let share = |bytes| allowance.take(bytes).expect("the budget suffices");
        held.push(proposal(), share(3));
        held.push_change(proposal(), share(CHANGES_BYTES_MAX), CHANGES_BYTES_MAX);
        held.push_change(proposal(), share(5), 5);
        assert_eq!(allowance.taken_bytes(), 3 + 5);
        assert_eq!(held.take().len(), 3);
        held.push_change(proposal(), share(5), 5);
        assert_eq!(allowance.taken_bytes(), 0, "`take` resets the size of the queued changes");
    }
}
