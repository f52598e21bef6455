//! Compresses or decompresses the gRPC messages of a body lazily, one at a time.
//!
//! gRPC messages are length-prefixed, so a message must be buffered in full before it is compressed. A response larger
//! than [`GZIP_BYTES_MAX`] is streamed uncompressed, which is valid because each message has its own compression flag.

use std::io::{Read as _, Write as _};

use bytes::{Buf as _, Bytes, BytesMut};
use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use futures_util::stream;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use mettle_core::limits::GZIP_BYTES_MAX;
use mettle_core::peer::{ByteBudget, BytePermit};
use mettle_core::transport::PREFIX_BYTES;
use tonic::Status;
use tonic::body::Body;

use crate::api::{ProtocolError, Refusal};

/// Values of the compression flag, the first byte of a gRPC message.
const PLAIN: u8 = 0;
const COMPRESSED: u8 = 1;

/// Uncompressed bytes processed before yielding to other tasks.
const STEP_BYTES: usize = 64 << 10;

/// The direction of a body, which decides whether it is decompressed or compressed.
#[derive(Clone)]
pub(super) enum Direction {
    /// A request. Each message may decompress to `bytes_max` bytes, and all calls share the memory budget `budget`.
    In { bytes_max: usize, budget: ByteBudget },
    /// A response.
    Out,
}

/// Wraps a body so that request messages are decompressed or response messages are compressed.
pub(super) fn recoded(body: Body, direction: Direction) -> Body {
    let messages = Messages { body, direction, held: BytesMut::new(), passing: 0, share: None };
    Body::new(StreamBody::new(stream::try_unfold(messages, Messages::frame)))
}

/// Splits a body into gRPC messages, regardless of its frame boundaries.
struct Messages {
    body: Body,
    direction: Direction,
    /// Bytes read but not yet forwarded: at most one message plus one frame.
    held: BytesMut,
    /// Remaining bytes of a message that is being passed through unchanged.
    passing: usize,
    /// The memory permit of the last decompressed message, which the service may hold until the body ends.
    share: Option<BytePermit>,
}

impl Messages {
    async fn frame(mut self) -> Result<Option<(Frame<Bytes>, Messages)>, Status> {
        loop {
            if let Some(bytes) = self.take().await? {
                if self.held.is_empty() {
                    // Free the buffer so that an idle stream holds no memory.
                    self.held = BytesMut::new();
                }
                return Ok(Some((Frame::data(bytes), self)));
            }
            match self.body.frame().await.transpose()?.map(Frame::into_data) {
                Some(Ok(bytes)) => self.held.extend_from_slice(&bytes),
                _ if !self.held.is_empty() => return Err(ProtocolError::CutMessage.into()),
                Some(Err(trailers)) => return Ok(Some((trailers, self))),
                None => return Ok(None),
            }
        }
    }

    /// Returns the bytes that can be forwarded without reading more input.
    async fn take(&mut self) -> Result<Option<Bytes>, Status> {
        if self.passing == 0 {
            let Some(mut prefix) = self.held.get(..PREFIX_BYTES) else { return Ok(None) };
            let (flag, length) = (prefix.get_u8(), prefix.get_u32() as usize);
            let is_changed = match self.direction {
                Direction::In { .. } => flag == COMPRESSED,
                Direction::Out => length <= crate::threshold!(GZIP_BYTES_MAX, 128),
            };
            mettle_core::at_limit!(
                "GZIP_BYTES_MAX",
                !is_changed && matches!(self.direction, Direction::Out)
            );
            if is_changed {
                return self.change(PREFIX_BYTES + length).await;
            }
            self.passing = PREFIX_BYTES + length;
        }
        let bytes = self.held.split_to(self.passing.min(self.held.len()));
        self.passing -= bytes.len();
        Ok((!bytes.is_empty()).then(|| bytes.freeze()))
    }

    /// Compresses or decompresses the first message, once all its `bytes` are buffered.
    async fn change(&mut self, bytes: usize) -> Result<Option<Bytes>, Status> {
        if self.held.len() < bytes {
            return Ok(None);
        }
        let message = self.held.split_to(bytes).split_off(PREFIX_BYTES);
        Ok(Some(match &self.direction {
            Direction::In { bytes_max, budget } => {
                decompress(&message, *bytes_max, budget, self.share.insert(budget.nothing()))
                    .await?
            }
            Direction::Out => compress(&message).await,
        }))
    }
}

async fn compress(plain: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(vec![0; PREFIX_BYTES], Compression::fast());
    for step in plain.chunks(crate::threshold!(STEP_BYTES, 256)) {
        encoder.write_all(step).expect("writing to a growable buffer cannot fail");
        if step.len() == crate::threshold!(STEP_BYTES, 256) {
            tokio::task::yield_now().await;
        }
    }
    prefixed(COMPRESSED, encoder.finish().expect("writing to a growable buffer cannot fail"))
}

/// Decompresses a message, stopping at the first byte beyond `bytes_max`. `share` grows with the output.
///
/// # Source
/// grpc-go 1.59 (etcd 3.5) `rpc_util.go`, `recvAndDecompress`: both error texts, and reading one byte past the limit.
async fn decompress(
    compressed: &[u8],
    bytes_max: usize,
    budget: &ByteBudget,
    share: &mut BytePermit,
) -> Result<Bytes, Status> {
    let mut decoder = MultiGzDecoder::new(compressed).take((bytes_max as u64).saturating_add(1));
    let mut message = vec![0; PREFIX_BYTES];
    loop {
        let read = decoder
            .by_ref()
            .take(crate::threshold!(STEP_BYTES, 256) as u64)
            .read_to_end(&mut message);
        let read = read.map_err(|error| ProtocolError::NoGzip(error.to_string()))?;
        share.fill_from(budget.take(read).ok_or(Refusal::TooManyRequests)?, budget.bytes_max());
        if read < crate::threshold!(STEP_BYTES, 256) {
            break;
        }
        tokio::task::yield_now().await;
    }
    let bytes = message.len() - PREFIX_BYTES;
    if bytes > bytes_max {
        return Err(ProtocolError::Inflated { bytes, bytes_max }.into());
    }
    Ok(prefixed(PLAIN, message))
}

/// Writes the gRPC prefix into the bytes reserved at the start of `message`.
fn prefixed(flag: u8, mut message: Vec<u8>) -> Bytes {
    let length = (message.len() - PREFIX_BYTES) as u32;
    message[0] = flag;
    message[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    message.into()
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests {
    use super::*;

    fn message(length: usize) -> Bytes {
        prefixed(PLAIN, vec![b'v'; PREFIX_BYTES + length])
    }

    fn inbound(bytes_max: usize) -> Direction {
        Direction::In { bytes_max, budget: ByteBudget::new(1000) }
    }

    /// Runs `bytes` through [`recoded`], split into frames of `cut` bytes.
    async fn recode(bytes: &[u8], cut: usize, direction: Direction) -> Result<Bytes, Status> {
        let frame = |piece: &[u8]| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(piece)));
        let frames: Vec<_> = bytes.chunks(cut).map(frame).collect();
        let body = Body::new(StreamBody::new(stream::iter(frames)));
        Ok(recoded(body, direction).collect().await?.to_bytes())
    }

    #[tokio::test]
    async fn messages_come_back_however_the_bytes_are_cut() {
        let plain = [message(0), message(300), message(1)].concat();
        for cut in [1, 2, 5, 7, 1000] {
            let compressed = recode(&plain, cut, Direction::Out).await.unwrap();
            assert!(compressed.len() < plain.len());
            let mixed = [message(9), compressed].concat();
            let back = recode(&mixed, cut, inbound(300)).await.unwrap();
            assert_eq!(back, [&message(9)[..], &plain[..]].concat());
            let refused = recode(&mixed, cut, inbound(299)).await.unwrap_err();
            assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
            let torn = recode(&mixed[..mixed.len() - 1], cut, inbound(300)).await;
            assert_eq!(torn.unwrap_err().code(), tonic::Code::Internal);
        }
    }

    #[tokio::test]
    async fn unfinished_requests_hold_the_budget_and_the_next_is_rejected() {
        let (compressed, direction) = (compress(&[0; 600]).await, inbound(600));
        let frames = [Ok::<_, Status>(Frame::data(compressed.clone()))];
        let endless = futures_util::StreamExt::chain(stream::iter(frames), stream::pending());
        let mut first = recoded(Body::new(StreamBody::new(endless)), direction.clone());
        first.frame().await.unwrap().unwrap();
        let refused = recode(&compressed, 1000, direction.clone()).await.unwrap_err();
        assert_eq!(refused.message(), "etcdserver: too many requests");
        drop(first);
        recode(&compressed, 1000, direction).await.unwrap();
    }

    #[tokio::test]
    async fn an_oversized_response_is_sent_uncompressed() {
        let long = message(GZIP_BYTES_MAX + 1);
        let both = [long.clone(), message(GZIP_BYTES_MAX)].concat();
        let told = recode(&both, 100_000, Direction::Out).await.unwrap();
        assert!(told.starts_with(&long));
        assert_eq!(told[long.len()], COMPRESSED);
    }
}
