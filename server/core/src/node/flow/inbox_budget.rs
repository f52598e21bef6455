//! Limits the bytes of proposals and entries queued in the event loop's inbox.
//!
//! The limits inside the loop count only events that it has dequeued. So client proposals and the leader's appends
//! acquire a permit (`BytePermit`) before they enter the inbox, and hold it until they are handled. Acquiring never
//! blocks: a proposal is rejected, and an append is dropped for the leader to resend. The two have separate budgets, so
//! clients cannot starve replication. A proposal forwarded by a peer already holds a permit from the log's budget.

use tokio::sync::mpsc;

use crate::consensus::types::{Entry, Message, MessageBody};
use crate::node::event::{Event, NodeError, Proposal};
use crate::peer::{ByteBudget, Closed, Inbox, Received};

/// Wraps a client's proposal in an event, or rejects it if the inbox's budget for proposals is exhausted.
pub(crate) fn proposed(allowance: &ByteBudget, proposal: Proposal) -> Result<Event, NodeError> {
    crate::at_limit!(
        "bound-inbox-bytes",
        allowance.taken_bytes() + proposal.draft.size() > allowance.bytes_max()
    );
    let share = allowance.take(proposal.draft.size()).ok_or(NodeError::TooManyRequests)?;
    Ok(Event::Propose(proposal, share))
}

/// Delivers peer messages to the event loop's inbox, dropping appends that exceed the byte budget.
#[derive(Clone)]
pub struct BudgetedInbox {
    inbox: mpsc::Sender<Event>,
    entries: ByteBudget,
}

impl BudgetedInbox {
    /// Wraps `inbox` with a budget of `bytes_max` for queued entries.
    pub fn new(inbox: mpsc::Sender<Event>, bytes_max: usize) -> BudgetedInbox {
        BudgetedInbox { inbox, entries: ByteBudget::new(bytes_max) }
    }
}

impl Inbox for BudgetedInbox {
    async fn give(&self, received: Received) -> Result<(), Closed> {
        let share = match &received {
            Received::Message(Message { body: MessageBody::Append { entries, .. }, .. })
                if !entries.is_empty() =>
            {
                let bytes = entries.iter().map(Entry::size).sum();
                let Some(share) = self.entries.take(bytes) else { return Ok(()) };
                Some(share)
            }
            _ => None,
        };
        self.inbox.send(Event::Peer(received, share)).await.map_err(|_| Closed)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;
    use crate::command::{Body, DeleteRangeRequest, Draft, Header, KeyRange, ProposalId};
    use crate::consensus::types::Payload;

    fn proposal(bytes: usize) -> Proposal {
        let range = KeyRange { key: vec![0; bytes].into(), range_end: Bytes::new() };
        let body = Body::DeleteRange(DeleteRangeRequest { range, prev_kv: false });
        let (reply, _) = oneshot::channel();
        Proposal { draft: Draft::new(Header::of(ProposalId::default()), &body), reply }
    }

    /// Returns an append with one entry of each size.
    fn append(sizes: &[usize]) -> Received {
        let entry = |(index, bytes): (u64, &usize)| Entry {
            term: 1,
            index,
            payload: Payload::Command(vec![0; *bytes].into()),
        };
        let entries = (1..).zip(sizes).map(entry).collect();
        let body = MessageBody::Append { prev_index: 0, prev_term: 0, entries, commit: 0 };
        Received::Message(Message { from: 1, to: 2, term: 1, body })
    }

    #[test]
    fn a_proposal_is_refused_until_the_loop_has_taken_those_before() {
        let allowance = ByteBudget::new(1000);
        let waits = proposed(&allowance, proposal(600)).unwrap();
        assert_eq!(proposed(&allowance, proposal(600)).err(), Some(NodeError::TooManyRequests));
        drop(waits);
        assert!(proposed(&allowance, proposal(600)).is_ok());
    }

    #[test]
    fn appends_are_dropped_until_earlier_ones_are_handled() {
        let (sender, mut inbox) = mpsc::channel(8);
        let entrance = BudgetedInbox::new(sender, 1000);
        let give = |sizes: &[usize]| {
            assert_eq!(entrance.give(append(sizes)).now_or_never(), Some(Ok(())));
        };
        give(&[600, 600]);
        assert_eq!(inbox.len(), 1, "an append larger than the budget is admitted alone");
        give(&[1]);
        assert_eq!(inbox.len(), 1);
        give(&[]);
        assert_eq!(inbox.len(), 2, "an empty append carries the commit index");
        assert!(inbox.try_recv().is_ok());
        give(&[1]);
        assert_eq!(inbox.len(), 2);
    }
}
