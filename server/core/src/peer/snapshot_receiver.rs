//! Receives a snapshot, over one stream or over several if a connection breaks.
//!
//! Chunks are numbered so that duplicates can be skipped.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::Shared;
use mettle_api::peer::Frame;
use tokio::sync::{self, mpsc, oneshot};
use tonic::Status;

use super::inbox::Snapshot;
use crate::consensus::types::Message;
use crate::probe;

/// Maximum number of received chunks waiting to be written.
const CHUNKS_MAX: usize = 4;

/// The current or most recent incoming snapshot.
#[derive(Clone, Default)]
pub(super) struct SnapshotReceiver(Arc<Mutex<Option<IncomingSnapshot>>>);

/// An incoming snapshot transfer. Every stream that carries the same transfer holds a clone.
#[derive(Clone)]
pub(super) struct IncomingSnapshot {
    message: Message,
    /// The transfer id. The sender may send the same snapshot again with different chunk boundaries.
    sending: u64,
    chunks: Arc<sync::Mutex<Chunks>>,
    installed: Shared<oneshot::Receiver<bool>>,
}

struct Chunks {
    /// Number of chunks accepted so far.
    count: u64,
    /// The channel to the snapshot's consumer; `None` after the last chunk.
    taker: Option<mpsc::Sender<Bytes>>,
}

impl SnapshotReceiver {
    /// Starts or resumes a transfer. For a new transfer, also returns the [`Snapshot`] to deliver to the inbox.
    pub(super) fn begin(
        &self,
        message: Message,
        sending: u64,
    ) -> (IncomingSnapshot, Option<Snapshot>) {
        let mut last = self.0.lock().expect("lock poisoned");
        if let Some(coming) = &*last
            && (coming.sending, &coming.message) == (sending, &message)
        {
            probe!("snapshot resumes on another connection");
            return (coming.clone(), None);
        }
        let (taker, chunks) = mpsc::channel(CHUNKS_MAX);
        let (reply, installed) = oneshot::channel();
        let coming = IncomingSnapshot {
            message: message.clone(),
            sending,
            chunks: Arc::new(sync::Mutex::new(Chunks { count: 0, taker: Some(taker) })),
            installed: installed.shared(),
        };
        *last = Some(coming.clone());
        (coming, Some(Snapshot { message, chunks, reply }))
    }
}

impl IncomingSnapshot {
    /// Forwards a chunk unless it is a duplicate. Returns `false` if the consumer wants no more chunks.
    pub(super) async fn take(&self, frame: Frame) -> Result<bool, Status> {
        let Frame { number, payload, .. } = frame;
        let mut chunks = self.chunks.lock().await;
        let next = chunks.count + 1;
        if number > next {
            let gap = format!("received snapshot chunk {number}, but chunk {next} is missing");
            return Err(Status::invalid_argument(gap));
        }
        if number < next {
            probe!("snapshot chunk came twice");
        }
        let Some(taker) = chunks.taker.as_ref().filter(|_| number == next) else { return Ok(true) };
        let is_taken = taker.send(payload).await.is_ok();
        chunks.count += u64::from(is_taken);
        Ok(is_taken)
    }

    /// Ends the transfer and returns whether the snapshot was installed.
    pub(super) async fn end(self) -> Result<bool, Status> {
        self.chunks.lock().await.taker = None;
        self.installed.await.map_err(|_| Status::unavailable("the member is stopping"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::types::{MessageBody, SnapshotMark};

    fn take(
        coming: &IncomingSnapshot,
        numbers: std::ops::RangeInclusive<u8>,
    ) -> Result<bool, Status> {
        let frame = |number: u8| Frame {
            number: number.into(),
            payload: vec![number].into(),
            ..Frame::default()
        };
        numbers
            .map(|number| {
                coming.take(frame(number)).now_or_never().expect("the chunk channel is not full")
            })
            .collect::<Result<Vec<_>, _>>()
            .map(|taken| !taken.contains(&false))
    }

    #[test]
    fn a_transfer_resumes_on_a_new_stream() {
        let body =
            MessageBody::Snapshot { mark: SnapshotMark { index: 7, ..SnapshotMark::default() } };
        let message = Message { from: 1, to: 2, term: 3, body };
        let arrivals = SnapshotReceiver::default();
        let (first, snapshot) = arrivals.begin(message.clone(), 9);
        let Snapshot { mut chunks, reply, .. } =
            snapshot.expect("the first stream starts a new transfer");
        assert!(take(&first, 1..=2).unwrap());
        // The first stream has not ended yet.
        let (second, snapshot) = arrivals.begin(message.clone(), 9);
        assert!(snapshot.is_none());
        assert!(take(&second, 2..=3).unwrap() && take(&first, 1..=3).unwrap());
        assert!(take(&second, 5..=5).is_err(), "chunk 4 is missing");
        let came: Vec<Bytes> = std::iter::from_fn(|| chunks.try_recv().ok()).collect();
        assert_eq!(came.concat(), [1, 2, 3]);
        reply.send(true).unwrap();
        assert!(second.end().now_or_never().unwrap().unwrap());
        assert!(arrivals.begin(message, 10).1.is_some(), "a new transfer id starts a new transfer");
    }

    #[test]
    fn chunks_are_rejected_once_the_consumer_is_gone() {
        let message = Message {
            from: 1,
            to: 2,
            term: 3,
            body: MessageBody::Vote { last_index: 0, last_term: 0, transfer: false },
        };
        let (coming, snapshot) = SnapshotReceiver::default().begin(message, 9);
        drop(snapshot);
        assert!(!take(&coming, 1..=1).unwrap());
        assert!(coming.end().now_or_never().unwrap().is_err());
    }
}
