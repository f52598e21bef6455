//! The bytes of proposals and entries that wait in the inbox of the event loop.
//!
//! The bounds behind the inbox count only what the loop has taken. So a client's proposal and a leader's entries take a
//! share before the inbox, and keep the share until the loop has handled the event. Nobody waits for a share: a client is
//! refused, and a leader sends the entries again. Each kind has an allowance, so that clients cannot crowd the leader out.
//! A proposal of a peer brings its share of the log along.

use tokio::sync::mpsc;

use super::event::{Event, NodeError, Proposal};
use crate::consensus::types::{Entry, Message, MessageBody};
use crate::peer::{Allowance, Closed, Inbox, Received};

/// The event of a client's proposal, unless too many bytes of proposals are on their way to the loop.
pub(super) fn proposed(allowance: &Allowance, proposal: Proposal) -> Result<Event, NodeError> {
    let share = allowance.take(proposal.draft.size()).ok_or(NodeError::TooManyRequests)?;
    Ok(Event::Propose(proposal, share))
}

/// The way into the inbox for what peers send.
#[derive(Clone)]
pub(crate) struct Entrance {
    inbox: mpsc::Sender<Event>,
    entries: Allowance,
}

impl Entrance {
    /// Lets entries into `inbox` while no more than `bytes_max` of them wait.
    pub(crate) fn new(inbox: mpsc::Sender<Event>, bytes_max: usize) -> Entrance {
        Entrance { inbox, entries: Allowance::new(bytes_max) }
    }
}

impl Inbox for Entrance {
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

    /// An append with an entry of each size.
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
        let allowance = Allowance::new(1000);
        let waits = proposed(&allowance, proposal(600)).unwrap();
        assert_eq!(proposed(&allowance, proposal(600)).err(), Some(NodeError::TooManyRequests));
        drop(waits);
        assert!(proposed(&allowance, proposal(600)).is_ok());
    }

    #[test]
    fn entries_are_left_out_until_the_loop_has_taken_those_before() {
        let (sender, mut inbox) = mpsc::channel(8);
        let entrance = Entrance::new(sender, 1000);
        let give = |sizes: &[usize]| {
            assert_eq!(entrance.give(append(sizes)).now_or_never(), Some(Ok(())));
        };
        give(&[600, 600]);
        assert_eq!(inbox.len(), 1, "more than all waits alone");
        give(&[1]);
        assert_eq!(inbox.len(), 1);
        give(&[]);
        assert_eq!(inbox.len(), 2, "it says what is committed");
        assert!(inbox.try_recv().is_ok());
        give(&[1]);
        assert_eq!(inbox.len(), 2);
    }
}
