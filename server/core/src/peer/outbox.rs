//! The send queue of one peer connection, limited by message count and bytes. A full queue rejects messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tokio::sync::mpsc;

/// The producer end of the queue.
pub(super) struct Outbox {
    messages: mpsc::Sender<Bytes>,
    waiting: Arc<AtomicUsize>,
    bytes_max: usize,
}

/// The consumer end of the queue.
pub(super) struct OutboxReceiver {
    /// A message that was peeked but not yet consumed.
    first: Option<Bytes>,
    messages: mpsc::Receiver<Bytes>,
    waiting: Arc<AtomicUsize>,
}

/// Creates a queue of at most `messages_max` messages and `bytes_max` bytes. A single message may be larger.
pub(super) fn outbox(messages_max: usize, bytes_max: usize) -> (Outbox, OutboxReceiver) {
    let (sender, receiver) = mpsc::channel(messages_max);
    let waiting = Arc::new(AtomicUsize::new(0));
    let consumer = OutboxReceiver { first: None, messages: receiver, waiting: waiting.clone() };
    (Outbox { messages: sender, waiting, bytes_max }, consumer)
}

impl Outbox {
    pub(super) fn waiting_bytes(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Returns whether a message of `bytes` bytes would be accepted.
    pub(super) fn has_capacity(&self, bytes: usize) -> bool {
        let waiting = self.waiting_bytes();
        crate::at_limit!("bound-outbox-messages", self.messages.capacity() == 0);
        crate::at_limit!("bound-outbox-bytes", waiting + bytes > self.bytes_max);
        self.messages.capacity() > 0 && (waiting == 0 || waiting + bytes <= self.bytes_max)
    }

    /// Queues a message. Returns `false` if the queue is full.
    pub(super) fn add(&self, message: Bytes) -> bool {
        let bytes = message.len();
        if !self.has_capacity(bytes) {
            return false;
        }
        // Count before sending: the consumer may dequeue and subtract immediately.
        self.waiting.fetch_add(bytes, Ordering::Relaxed);
        let added = self.messages.try_send(message).is_ok();
        if !added {
            self.waiting.fetch_sub(bytes, Ordering::Relaxed);
        }
        added
    }
}

impl OutboxReceiver {
    /// Waits for a message without consuming it. Returns `false` if the queue is closed.
    pub(super) async fn wait_for_message(&mut self) -> bool {
        if self.first.is_none() {
            self.first = self.messages.recv().await;
        }
        self.first.is_some()
    }

    /// Returns the next message, or `None` if the queue is closed.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        let message = match self.first.take() {
            Some(first) => first,
            None => self.messages.recv().await?,
        };
        self.waiting.fetch_sub(message.len(), Ordering::Relaxed);
        Some(message)
    }

    /// Drops all queued messages and returns their number.
    pub(super) fn clear(&mut self) -> u64 {
        let first = self.first.take().into_iter();
        let mut count = 0;
        for message in first.chain(std::iter::from_fn(|| self.messages.try_recv().ok())) {
            self.waiting.fetch_sub(message.len(), Ordering::Relaxed);
            count += 1;
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const BYTES_MAX: usize = 1000;

    fn bytes(len: usize) -> Bytes {
        vec![0; len].into()
    }

    #[test]
    fn byte_limit_applies_until_a_message_is_consumed() {
        let (outbox, mut consumer) = outbox(4, BYTES_MAX);
        assert!(outbox.add(bytes(BYTES_MAX - 1)));
        assert!(outbox.add(bytes(1)));
        assert!(!outbox.add(bytes(1)));
        assert_eq!(consumer.next().now_or_never().flatten().map(|m| m.len()), Some(BYTES_MAX - 1));
        assert!(outbox.add(bytes(1)));
    }

    #[test]
    fn a_peeked_message_stays_queued() {
        let (outbox, mut consumer) = outbox(4, BYTES_MAX);
        assert!(consumer.wait_for_message().now_or_never().is_none());
        assert!(outbox.add(bytes(BYTES_MAX)) && outbox.has_capacity(0));
        assert_eq!(consumer.wait_for_message().now_or_never(), Some(true));
        assert!(!outbox.has_capacity(1), "a peeked message still counts against the limit");
        assert_eq!(consumer.next().now_or_never().flatten().map(|m| m.len()), Some(BYTES_MAX));
        assert!(outbox.add(bytes(1)));
        assert_eq!(consumer.wait_for_message().now_or_never(), Some(true));
        assert_eq!(consumer.clear(), 1);
        assert!(outbox.has_capacity(BYTES_MAX));
        drop(outbox);
        assert_eq!(consumer.wait_for_message().now_or_never(), Some(false));
    }

    #[test]
    fn an_oversized_message_is_queued_alone() {
        let (outbox, mut consumer) = outbox(4, BYTES_MAX);
        assert!(outbox.add(bytes(BYTES_MAX + 1)));
        assert!(!outbox.add(bytes(0)));
        consumer.clear();
        assert!(outbox.add(bytes(0)));
    }

    #[test]
    fn message_limit_applies() {
        let (outbox, mut consumer) = outbox(4, BYTES_MAX);
        assert!((0..4).all(|_| outbox.add(bytes(0))));
        assert!(!outbox.add(bytes(0)));
        consumer.clear();
        assert!(outbox.add(bytes(0)));
    }
}
