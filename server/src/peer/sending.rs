//! Sends a snapshot. Where the connection breaks it goes on over another one: what was sent last is kept, and the
//! peer knows what it has.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mettle_api::peer::{Frame, peer_client::PeerClient};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use super::head::{Speaker, head};
use super::outbound::urgent;
use super::retries::Retries;
use super::seal::seal;
use crate::consensus::types::Message;
use crate::limits::SNAPSHOT_KEPT_BYTES_MAX;
use crate::platform::{Clock, Elapsed, Platform, Timer, timeout};
use crate::transport::Channel;
use crate::{planted, probe};

/// Chunks between the disk and the wire.
const FRAMES_MAX: usize = 4;
/// A snapshot of which the peer takes nothing for so long is given up (and asked for again).
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// So long the peer may take for each MiB, once it has all, to make it durable and read it.
const INSTALL_PER_MIB: Duration = Duration::from_millis(200);
/// So many chunks are kept in any case: more than can be on their way.
const KEPT_CHUNKS: usize = 16;

/// A snapshot on its way.
struct Sending {
    /// Names it, among those of this member.
    id: u64,
    chunks: mpsc::Receiver<Bytes>,
    /// The number of the last chunk, and the bytes of all.
    last: u64,
    bytes: usize,
    /// The last chunks, with their numbers.
    kept: VecDeque<Frame>,
    kept_bytes: usize,
    /// When the way broke first since the last new chunk.
    broken: Option<Instant>,
}

/// Sends one snapshot; true when the peer answers that the snapshot is installed. `place` says for each connection
/// where the peer is looked for: the peer may move meanwhile, or be removed.
pub(super) async fn snapshot(
    platform: &Platform,
    own: Speaker,
    place: impl Fn() -> Option<SocketAddr>,
    retries: Retries,
    message: Message,
    chunks: mpsc::Receiver<Bytes>,
) -> bool {
    let mut sending = Sending::new(platform.entropy.next_u64(), chunks);
    let pinned = if planted!("S42") { place() } else { None };
    while let Some(addr) = pinned.or_else(&place) {
        let channel = urgent(platform, addr, retries);
        let Err(status) = sending.stream(platform, own, channel, &message).await else {
            return true;
        };
        let now = platform.clock.now();
        let broken = *sending.broken.get_or_insert(now);
        if is_refusal(&status) || now.saturating_duration_since(broken) > SILENCE_MAX {
            tracing::info!(to = format_args!("{:x}", message.to), %status, "snapshot refused");
            return false;
        }
        probe!("snapshot stream broke");
        platform.clock.sleep(retries.pause).await;
    }
    false
}

/// Whether the peer does not want the snapshot, however it is sent.
fn is_refusal(status: &Status) -> bool {
    let codes = [Code::FailedPrecondition, Code::InvalidArgument, Code::PermissionDenied];
    codes.contains(&status.code())
}

impl Sending {
    fn new(id: u64, chunks: mpsc::Receiver<Bytes>) -> Sending {
        Sending {
            id,
            chunks,
            last: 0,
            bytes: 0,
            kept: VecDeque::new(),
            kept_bytes: 0,
            broken: None,
        }
    }

    /// Sends what is kept and then the rest; an error when it did not arrive, or is not wanted.
    async fn stream(
        &mut self,
        platform: &Platform,
        own: Speaker,
        channel: Channel,
        message: &Message,
    ) -> Result<(), Status> {
        let silent = |Elapsed| Status::deadline_exceeded("the peer takes nothing of a snapshot");
        let first = Frame { number: self.id, payload: seal(message).into(), ..Frame::default() };
        let mut client = PeerClient::new(channel);
        let (frames, stream) = mpsc::channel(FRAMES_MAX);
        let mut call = std::pin::pin!(client.snapshot(ReceiverStream::new(stream)));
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

    /// Ends with the chunks, or when the peer takes no more: then its answer says why.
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

    /// The numbers of the first and the last chunk that are kept, after 100 chunks of this size.
    fn kept(chunk_bytes: usize) -> (u64, u64) {
        let mut sending = Sending::new(1, mpsc::channel(1).1);
        let chunk = Bytes::from(vec![0; chunk_bytes]);
        for _ in 0..100 {
            sending.keep(chunk.clone());
        }
        assert_eq!(sending.kept_bytes, sending.kept.len() * chunk_bytes);
        (sending.kept[0].number, sending.kept[sending.kept.len() - 1].number)
    }

    #[test]
    fn beyond_the_bound_the_oldest_chunks_are_forgotten() {
        assert_eq!(kept(1 << 10), (1, 100));
        assert_eq!(kept(SNAPSHOT_KEPT_BYTES_MAX / 32), (69, 100));
        assert_eq!(kept(SNAPSHOT_KEPT_BYTES_MAX / 2), (85, 100), "16 chunks, however large");
    }
}
