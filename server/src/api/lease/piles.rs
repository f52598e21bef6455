//! Answers the renewals of one stream in their order. A *pile* is the renewals that have come before their turn; they
//! are answered together.
//!
//! Each renewal waits for a quorum, and etcd's clients renew all their leases on one stream. One after another, a
//! client could renew only one lease in a round trip between members.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;

use futures_util::future::{FutureExt as _, join_all};
use futures_util::stream::{self, Stream, StreamExt as _};
use tokio::sync::Semaphore;

use crate::limits::{PILE_MAX, PILED_MAX};
use crate::planted;

/// Room for the piles of all streams, so that a few streams cannot fill the lessor's queue. The first renewal of a pile
/// needs no room.
#[derive(Clone)]
pub(super) struct Piles(Arc<Semaphore>);

impl Piles {
    pub(super) fn new() -> Piles {
        Piles(Arc::new(Semaphore::new(PILED_MAX)))
    }

    /// The answers to what is `asked`.
    pub(super) fn answers<T, E, F: Future>(
        self,
        asked: impl Stream<Item = Result<T, E>> + Unpin,
        answer: impl Fn(Result<T, E>) -> F,
    ) -> impl Stream<Item = F::Output> {
        // The stream moves its state for each renewal, and tonic's decoder is large.
        let start = Box::new((self, asked.fuse(), answer, VecDeque::new()));
        stream::unfold(start, async |mut state| {
            let (Piles(room), asked, answer, answered) = &mut *state;
            if answered.is_empty() {
                let (first, has_waited) = next(asked).await?;
                // Most renewals come alone. A look for more would poll the whole transport in vain.
                if has_waited || planted!("S51") {
                    return Some((answer(first).await, state));
                }
                // tonic sends the answers so far when the stream pauses, and the stream then rests until the client has
                // room for them. A renewal that had begun before would hold its place in the lessor's queue for so long.
                tokio::task::yield_now().await;
                let (mut pile, mut shares) = (vec![first], Vec::new());
                // What follows an error is no message.
                while pile.len() < PILE_MAX
                    && pile.last().is_some_and(Result::is_ok)
                    && let Ok(share) = room.try_acquire()
                    && let Some(Some(next)) = asked.next().now_or_never()
                {
                    pile.push(next);
                    shares.push(share);
                }
                let all = join_all(pile.into_iter().map(&*answer));
                *answered = all.await.into();
            }
            Some((answered.pop_front()?, state))
        })
    }
}

/// The next renewal, and whether it had to be waited for.
async fn next<S: Stream + Unpin>(asked: &mut S) -> Option<(S::Item, bool)> {
    let mut has_waited = false;
    let next = poll_fn(|cx| {
        let polled = asked.poll_next_unpin(cx);
        has_waited |= polled.is_pending();
        polled
    });
    Some((next.await?, has_waited))
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};
    use std::pin::pin;

    use tokio::sync::mpsc;
    use tokio_stream::wrappers::UnboundedReceiverStream;

    use super::*;

    fn renewals(count: usize) -> impl Stream<Item = Result<usize, ()>> + Unpin {
        stream::iter((0..count).map(Ok))
    }

    /// What a stream gives until it pauses or ends.
    fn until_a_pause<S: Stream + Unpin>(answers: &mut S) -> Vec<S::Item> {
        std::iter::from_fn(|| answers.next().now_or_never().flatten()).collect()
    }

    #[test]
    fn the_next_pile_begins_only_after_a_pause_in_which_the_answers_go() {
        let begun = Cell::new(0);
        let mut answers = pin!(Piles::new().answers(renewals(PILE_MAX + 1), |asked| {
            begun.set(begun.get() + 1);
            ready(asked.unwrap())
        }));
        assert!(until_a_pause(&mut answers).is_empty());
        assert_eq!(until_a_pause(&mut answers), (0..PILE_MAX).collect::<Vec<_>>());
        assert_eq!(begun.get(), PILE_MAX);
        assert_eq!(until_a_pause(&mut answers), [PILE_MAX]);
    }

    #[test]
    fn beyond_the_room_of_all_piles_a_renewal_goes_alone() {
        let (piles, begun) = (Piles::new(), Cell::new(0));
        let open = || {
            let mut answers = Box::pin(piles.clone().answers(renewals(PILE_MAX), |_| {
                begun.set(begun.get() + 1);
                pending::<()>()
            }));
            until_a_pause(&mut answers);
            until_a_pause(&mut answers);
            answers
        };
        let streams: Vec<_> = (0..100).map(|_| open()).collect();
        assert_eq!(begun.replace(0), streams.len() + PILED_MAX);
        drop(streams);
        drop(open());
        assert_eq!(begun.get(), PILE_MAX, "the room is free again");
    }

    #[test]
    fn a_pile_ends_with_an_error() {
        let (client, asked) = mpsc::unbounded_channel();
        let mut answers = pin!(Piles::new().answers(UnboundedReceiverStream::new(asked), ready));
        assert_eq!(until_a_pause(&mut answers), []);
        for asked in [Ok(1), Ok(2), Err(()), Ok(3)] {
            client.send(asked).unwrap();
        }
        assert_eq!(until_a_pause(&mut answers), [Ok(1)], "who was waited for goes alone");
        assert_eq!(until_a_pause(&mut answers), [Ok(2), Err(())]);
    }
}
