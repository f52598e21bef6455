//! Sends a snapshot to a peer, resuming on a new connection after a failure.
//!
//! The sender retains and resends the most recent chunks, and the receiver skips duplicates.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mettle_api::peer::Frame;
use mettle_api::peer::peer_client::PeerClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use super::backoff::Retries;
use super::checksum::seal;
use super::header::{PeerHello, head};
use super::outbound::snapshot_channel;
use super::voucher::Voucher;
use crate::consensus::types::Message;
use crate::limits::SNAPSHOT_KEPT_BYTES_MAX;
use crate::platform::{Clock, Elapsed, Platform, Timer, timeout};
use crate::transport::Channel;
use crate::{planted, probe};

/// Maximum number of chunks buffered between the disk and the connection.
const FRAMES_MAX: usize = 4;
/// A transfer that makes no progress for this long is abandoned. Raft then requests a new one.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Time per MiB that the peer gets to fsync and load the snapshot after the last chunk.
const INSTALL_PER_MIB: Duration = Duration::from_millis(200);
/// Minimum number of chunks retained for resending, which is more than can be in flight.
const KEPT_CHUNKS: usize = 16;

/// An outgoing snapshot transfer.
struct OutgoingSnapshot {
    /// A random id that distinguishes this transfer from the member's others.
    id: u64,
    chunks: mpsc::Receiver<Bytes>,
    /// The number of the last chunk sent. `bytes` is the total size so far.
    last: u64,
    bytes: usize,
    /// The most recent chunks, retained for resending.
    kept: VecDeque<Frame>,
    kept_bytes: usize,
    /// When the connection first failed after the last new chunk.
    broken: Option<Instant>,
}

/// Sends one snapshot and returns `true` once the peer has installed it. `place` supplies the peer's address for each
/// connection attempt, because the peer may move or be removed during the transfer.
pub(super) async fn snapshot(
    platform: &Platform,
    own: (PeerHello, Voucher),
    place: impl Fn() -> Option<SocketAddr>,
    mut silence_max: Duration,
    message: Message,
    chunks: mpsc::Receiver<Bytes>,
) -> bool {
    let mut sending = OutgoingSnapshot::new(platform.entropy.next_u64(), chunks);
    let retries = Retries::new(silence_max);
    let mut next_addr = place();
    while let Some(addr) = next_addr {
        let began = platform.clock.now();
        let channel = snapshot_channel(platform, addr, silence_max, retries);
        let Err(status) = sending.stream(platform, own, channel, &message).await else {
            return true;
        };
        let now = platform.clock.now();
        let broken = *sending.broken.get_or_insert(now);
        if is_refusal(&status) || now.saturating_duration_since(broken) > SILENCE_MAX {
            tracing::info!(to = format_args!("{:x}", message.to),
                %status,
                "snapshot transfer was rejected or timed out"
            );
            return false;
        }
        probe!("snapshot stream broke");
        // On a slow link a ping waits behind the chunks, so the same timeout could end every attempt.
        if now.saturating_duration_since(began) > silence_max {
            silence_max = silence_max.saturating_mul(2);
        }
        platform.clock.sleep(retries.pause).await;
        next_addr = place();
        if planted!("snapshot_keeps_old_address") {
            next_addr = Some(addr);
        }
    }
    false
}

/// Returns whether the peer rejected the snapshot itself, so that retrying is pointless.
fn is_refusal(status: &Status) -> bool {
    let codes = [Code::FailedPrecondition, Code::InvalidArgument, Code::PermissionDenied];
    codes.contains(&status.code())
}

impl OutgoingSnapshot {
    fn new(id: u64, chunks: mpsc::Receiver<Bytes>) -> OutgoingSnapshot {
        OutgoingSnapshot {
            id,
            chunks,
            last: 0,
            bytes: 0,
            kept: VecDeque::new(),
            kept_bytes: 0,
            broken: None,
        }
    }

    /// Resends the retained chunks, then sends the rest. Fails if the connection breaks or the peer rejects it.
    async fn stream(
        &mut self,
        platform: &Platform,
        (own, voucher): (PeerHello, Voucher),
        channel: Channel,
        message: &Message,
    ) -> Result<(), Status> {
        let silent = |Elapsed| Status::deadline_exceeded("the snapshot transfer has stalled");
        let first = Frame { number: self.id, payload: seal(message).into(), ..Frame::default() };
        let mut client = PeerClient::new(channel);
        let (frames, stream) = mpsc::channel(FRAMES_MAX);
        let mut call = std::pin::pin!(client.snapshot(voucher.attach(ReceiverStream::new(stream))));
        tokio::select! {
            biased;
            answer = &mut call => return answer.map(drop),
            fed = self.feed(&*platform.clock, frames, [head(own, message.to), first]) => {
                fed.map_err(silent)?;
            }
        }
        let limit = SILENCE_MAX.max(INSTALL_PER_MIB * (self.bytes >> 20) as u32);
        let answer = timeout(&*platform.clock, limit, call).await;
        answer.map_err(silent)?.map(drop)
    }

    /// Sends frames until the chunks run out or the peer closes the stream, in which case its response has the reason.
    async fn feed(
        &mut self,
        clock: &dyn Clock,
        frames: mpsc::Sender<Frame>,
        first: [Frame; 2],
    ) -> Result<(), Elapsed> {
        let mut timer = Timer::new(clock);
        for frame in first.into_iter().chain(self.kept.iter().cloned()) {
            if timer.limit(SILENCE_MAX, frames.send(frame)).await?.is_err() {
                return Ok(());
            }
        }
        while let Some(payload) = self.chunks.recv().await {
            let frame = self.keep(payload);
            if timer.limit(SILENCE_MAX, frames.send(frame)).await?.is_err() {
                return Ok(());
            }
        }
        Ok(())
    }

    fn keep(&mut self, payload: Bytes) -> Frame {
        self.last += 1;
        self.bytes += payload.len();
        self.kept_bytes += payload.len();
        self.broken = None;
        let frame = Frame { number: self.last, payload, ..Frame::default() };
        self.kept.push_back(frame.clone());
        while self.kept.len() > KEPT_CHUNKS && self.kept_bytes > SNAPSHOT_KEPT_BYTES_MAX {
            self.kept_bytes -= self.kept.pop_front().map_or(0, |frame| frame.payload.len());
        }
        frame
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the numbers of the first and last retained chunk after sending 100 chunks of `chunk_bytes`.
    fn kept(chunk_bytes: usize) -> (u64, u64) {
        let mut sending = OutgoingSnapshot::new(1, mpsc::channel(1).1);
        let chunk = Bytes::from(vec![0; chunk_bytes]);
        for _ in 0..100 {
            sending.keep(chunk.clone());
        }
        assert_eq!(sending.kept_bytes, sending.kept.len() * chunk_bytes);
        (sending.kept[0].number, sending.kept[sending.kept.len() - 1].number)
    }

    #[test]
    fn oldest_chunks_are_dropped_above_the_limit() {
        assert_eq!(kept(1 << 10), (1, 100));
        assert_eq!(kept(SNAPSHOT_KEPT_BYTES_MAX / 32), (69, 100));
        assert_eq!(kept(SNAPSHOT_KEPT_BYTES_MAX / 2), (85, 100), "at least 16 chunks are retained");
    }
}
