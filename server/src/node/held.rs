//! Proposals of peers that have come to the leader and cannot go into its log yet.
//!
//! A change of members may wait for two election timeouts, while other proposals pass. So a change waits without its
//! share of the allowance. A large proposal may need the whole allowance, and shares are given in order: a few bytes
//! held here would stop every write. The log takes one change at a time, so changes need no share there either.

use crate::consensus::types::Message;
use crate::limits::CHANGES_BYTES_MAX;
use crate::peer::Share;
use crate::planted;

/// See the head of the file.
#[derive(Default)]
pub(super) struct Held {
    proposals: Vec<(Message, Share)>,
    /// Bytes of the changes of members among the proposals.
    changes_bytes: usize,
}

impl Held {
    /// Holds a proposal with its share. That is for a handover, in which the log takes nothing anyhow.
    pub(super) fn push(&mut self, message: Message, share: Share) {
        self.proposals.push((message, share));
    }

    /// Holds a change of members of so many bytes.
    pub(super) fn push_change(&mut self, message: Message, mut share: Share, bytes: usize) {
        self.changes_bytes += bytes;
        if self.changes_bytes <= CHANGES_BYTES_MAX && !planted!("S37") {
            share.shrink_to(0);
        }
        self.push(message, share);
    }

    /// Everything that is held, oldest first.
    pub(super) fn take(&mut self) -> Vec<(Message, Share)> {
        std::mem::take(self).proposals
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::FutureExt as _;

    use super::*;
    use crate::consensus::types::MessageBody;
    use crate::peer::Allowance;

    fn proposal() -> Message {
        Message { from: 1, to: 2, term: 1, body: MessageBody::Propose { command: Bytes::new() } }
    }

    #[test]
    fn a_change_that_waits_leaves_the_whole_allowance_to_a_large_proposal() {
        let (allowance, mut held) = (Allowance::new(1000), Held::default());
        held.push_change(proposal(), allowance.take(244).expect("there is enough"), 244);
        assert!(allowance.wait(5000).now_or_never().is_some());
        assert_eq!(held.take().len(), 1);
    }

    #[test]
    fn what_waits_without_a_share_is_bounded() {
        let (allowance, mut held) = (Allowance::new(4 * CHANGES_BYTES_MAX), Held::default());
        let share = |bytes| allowance.take(bytes).expect("there is enough");
        held.push(proposal(), share(3));
        held.push_change(proposal(), share(CHANGES_BYTES_MAX), CHANGES_BYTES_MAX);
        held.push_change(proposal(), share(5), 5);
        assert_eq!(allowance.taken_bytes(), 3 + 5);
        assert_eq!(held.take().len(), 3);
        held.push_change(proposal(), share(5), 5);
        assert_eq!(allowance.taken_bytes(), 0, "the earlier changes are gone");
    }
}
