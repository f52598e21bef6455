//! Batches the keep-alive requests of one stream, and responds to them in order.
//!
//! Each renewal waits for a quorum, and etcd's clients renew all their leases on one stream. Without batching, a client
//! could renew only one lease per Raft round trip. Requests that have already arrived are therefore run concurrently.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;

use futures_util::future::{FutureExt as _, join_all};
use futures_util::stream::{self, Stream, StreamExt as _};
use mettle_core::limits::{PILE_MAX, PILED_MAX};
use tokio::sync::Semaphore;

use crate::planted;

/// A limit on batched renewals across all streams, so that a few streams cannot fill the lessor's queue. The first
/// renewal of each batch is exempt.
#[derive(Clone)]
pub(super) struct KeepAliveBatcher(Arc<Semaphore>);

impl KeepAliveBatcher {
    pub(super) fn new() -> KeepAliveBatcher {
        KeepAliveBatcher(Arc::new(Semaphore::new(PILED_MAX)))
    }

    /// Applies `answer` to each request in `asked`, in concurrent batches, and yields the responses in order.
    pub(super) fn answers<T, E, F: Future>(
        self,
        asked: impl Stream<Item = Result<T, E>> + Unpin,
        answer: impl Fn(Result<T, E>) -> F,
    ) -> impl Stream<Item = F::Output> {
        // Boxed because `unfold` moves its state for every item, and tonic's decoder is large.
        let start = Box::new((self, asked.fuse(), answer, VecDeque::new()));
        stream::unfold(start, |mut state| async move {
            let (KeepAliveBatcher(budget), asked, answer, answered) = &mut *state;
            if answered.is_empty() {
                let (first, has_waited) = next(asked).await?;
                // Most renewals arrive alone, and checking for more would needlessly poll the whole transport.
                if has_waited {
                    return Some((answer(first).await, state));
                }
                // Yield before starting the batch. tonic flushes on a yield, then stops polling the stream until the
                // client can take the responses. A renewal started earlier would hold its lessor queue slot that long.
                tokio::task::yield_now().await;
                let (mut batch, mut shares) = (vec![first], Vec::new());
                // Stop at an error: nothing after it is a valid message.
                while batch.len() < PILE_MAX
                    && batch.last().is_some_and(Result::is_ok)
                    && let Ok(share) = budget.try_acquire()
                    && let Some(Some(next)) = asked.next().now_or_never()
                {
                    batch.push(next);
                    shares.push(share);
                }
                mettle_core::at_limit!("PILE_MAX", batch.len() == PILE_MAX);
                let all = join_all(batch.into_iter().map(&*answer));
                *answered = all.await.into();
            }
            Some((answered.pop_front()?, state))
        })
    }
}

/// Returns the next request, and whether it had to be awaited rather than being buffered already.
async fn next<S: Stream + Unpin>(asked: &mut S) -> Option<(S::Item, bool)> {
    let mut has_waited = false;
    let next = poll_fn(|cx| {
        let polled = asked.poll_next_unpin(cx);
        has_waited |= polled.is_pending();
        polled
    });
    let item = next.await?;
    // Planted bug: disables batching.
    let has_waited = if planted!("keep_alives_serialized") { true } else { has_waited };
    Some((item, has_waited))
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

    /// Collects items from a stream until it is pending or ends.
    fn until_a_pause<S: Stream + Unpin>(answers: &mut S) -> Vec<S::Item> {
        std::iter::from_fn(|| answers.next().now_or_never().flatten()).collect()
    }

    #[test]
    fn the_stream_yields_between_batches() {
        let begun = Cell::new(0);
        let mut answers = pin!(KeepAliveBatcher::new().answers(renewals(PILE_MAX + 1), |asked| {
            begun.set(begun.get() + 1);
            ready(asked.unwrap())
        }));
        assert!(until_a_pause(&mut answers).is_empty());
        assert_eq!(until_a_pause(&mut answers), (0..PILE_MAX).collect::<Vec<_>>());
        assert_eq!(begun.get(), PILE_MAX);
        assert_eq!(until_a_pause(&mut answers), [PILE_MAX]);
    }

    #[test]
    fn renewals_are_not_batched_above_the_shared_limit() {
        let (piles, begun) = (KeepAliveBatcher::new(), Cell::new(0));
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
        assert_eq!(begun.get(), PILE_MAX, "the batch permits were released");
    }

    #[test]
    fn an_error_ends_a_batch() {
        let (client, asked) = mpsc::unbounded_channel();
        let mut answers =
            pin!(KeepAliveBatcher::new().answers(UnboundedReceiverStream::new(asked), ready));
        assert_eq!(until_a_pause(&mut answers), []);
        for asked in [Ok(1), Ok(2), Err(()), Ok(3)] {
            client.send(asked).unwrap();
        }
        assert_eq!(until_a_pause(&mut answers), [Ok(1)], "an awaited request is not batched");
        assert_eq!(until_a_pause(&mut answers), [Ok(2), Err(())]);
    }
}
