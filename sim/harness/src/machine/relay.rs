//! Carries the bytes of one connection, as far as the faults of its link let them through.

use std::sync::Arc;
use std::time::Duration;

use mettle_server::platform::{Clock, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::mpsc;

use super::links::Links;
use crate::host::Host;
use crate::net::Reset;

/// Bytes taken at a time.
const CHUNK: usize = 16 << 10;
/// Chunks under way in one direction at most: about a window of TCP.
const CHUNKS: usize = 64;

/// One connection, from host `from`, which made it, to host `to`.
#[derive(Clone)]
pub(super) struct Relay {
    pub(super) links: Links,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) from: Host,
    pub(super) to: Host,
}

/// Bytes that are under way.
struct Chunk {
    arrival_ns: u64,
    bytes: Vec<u8>,
}

impl Relay {
    /// Carries bytes both ways until both ends are done, or until the connection is reset.
    pub(super) async fn run(self, near: impl Stream, far: impl Stream) {
        let (number, reset) = self.links.opened(self.from, self.to);
        let (near_reads, near_writes) = tokio::io::split(near);
        let (far_reads, far_writes) = tokio::io::split(far);
        let there = self.carry(self.from, self.to, near_reads, far_writes);
        let back = self.carry(self.to, self.from, far_reads, near_writes);
        let both = async { tokio::join!(there, back) };
        tokio::pin!(both);
        let how = tokio::select! {
            biased;
            how = reset => how.ok(),
            _ = &mut both => None,
        };
        self.links.closed(number);
        if how == Some(Reset::Silent) {
            // Both ends stay open, and nobody carries anything any more.
            std::future::pending::<()>().await;
        }
    }

    /// Carries bytes one way. The end of the stream is held back as bytes are.
    async fn carry<N: Stream, F: Stream>(
        &self,
        from: Host,
        to: Host,
        mut reads: ReadHalf<N>,
        mut writes: WriteHalf<F>,
    ) {
        let (send, mut arrives) = mpsc::channel::<Chunk>(CHUNKS);
        let reading = async move {
            let mut buffer = vec![0; CHUNK];
            let mut arrival_ns = 0;
            loop {
                // An end that broke is an end.
                let length = reads.read(&mut buffer).await.unwrap_or(0);
                arrival_ns = self.links.arrival_ns(from, to, length, arrival_ns);
                let chunk = Chunk { arrival_ns, bytes: buffer[..length].to_vec() };
                if send.send(chunk).await.is_err() || length == 0 {
                    return;
                }
            }
        };
        let writing = async move {
            while let Some(Chunk { arrival_ns, bytes }) = arrives.recv().await {
                let early_ns = arrival_ns.saturating_sub(self.links.now_ns());
                if early_ns > 0 {
                    self.clock.sleep(Duration::from_nanos(early_ns)).await;
                }
                self.links.pass(from, to, bytes.len()).await;
                if bytes.is_empty() {
                    let _ = writes.shutdown().await;
                    return;
                }
                if writes.write_all(&bytes).await.is_err() {
                    return;
                }
            }
        };
        tokio::join!(reading, writing);
    }
}
