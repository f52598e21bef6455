//! Forwards the bytes of one connection, subject to the faults on its link.

use std::sync::Arc;
use std::time::Duration;

use mettle_platform::{Clock, Stream};
use mettle_world::host::Host;
use mettle_world::net::Reset;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::mpsc;

use super::links::Links;

/// Maximum size of one read, in bytes.
const CHUNK: usize = 16 << 10;
/// Maximum number of chunks in flight per direction, roughly one TCP window.
const CHUNKS: usize = 64;

/// One connection, opened by the host `from` to the host `to`.
#[derive(Clone)]
pub(super) struct Relay {
    pub(super) links: Links,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) from: Host,
    pub(super) to: Host,
}

impl Relay {
    /// Forwards bytes in both directions until both ends close or the connection is reset.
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
            // Black-hole the connection: keep both ends open and forward nothing.
            std::future::pending::<()>().await;
        }
    }

    /// Forwards bytes in one direction. Faults delay the end of the stream just as they delay data.
    async fn carry<N: Stream, F: Stream>(
        &self,
        from: Host,
        to: Host,
        mut reads: ReadHalf<N>,
        mut writes: WriteHalf<F>,
    ) {
        let (send, mut arrives) = mpsc::channel::<(u64, Vec<u8>)>(CHUNKS);
        let reading = async move {
            let mut buffer = vec![0; CHUNK];
            let mut arrival_ns = 0;
            loop {
                // Treat a read error as the end of the stream.
                let length = reads.read(&mut buffer).await.unwrap_or(0);
                arrival_ns = self.links.arrival_ns(from, to, length, arrival_ns);
                if send.send((arrival_ns, buffer[..length].to_vec())).await.is_err() || length == 0
                {
                    return;
                }
            }
        };
        let writing = async move {
            while let Some((arrival_ns, bytes)) = arrives.recv().await {
                let early_ns = arrival_ns.saturating_sub(self.links.now.ns());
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
