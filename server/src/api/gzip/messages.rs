//! Compresses or decompresses the messages of a body, one at a time and when the reader asks for the next.
//!
//! gRPC tells the length of a message before the message, so a message is whole before it is compressed. A longer
//! answer than [`GZIP_BYTES_MAX`] passes as it is written: each message says by its first byte whether it is compressed.

use std::io::{Read as _, Write as _};

use bytes::{Buf as _, Bytes, BytesMut};
use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use futures_util::stream;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use tonic::Status;
use tonic::body::Body;

use crate::api::{Refusal, Unfit};
use crate::limits::GZIP_BYTES_MAX;
use crate::peer::{Allowance, Share};
use crate::transport::PREFIX_BYTES;

/// The first byte of a message.
const PLAIN: u8 = 0;
const COMPRESSED: u8 = 1;

/// After so many plain bytes of a message, the other tasks have their turn.
const STEP_BYTES: usize = 64 << 10;

/// Where the messages go.
#[derive(Clone)]
pub(super) enum Way {
    /// To a service, which takes messages of up to `bytes_max` plain bytes. All calls share the `room` for those.
    In { bytes_max: usize, room: Allowance },
    /// To a client.
    Out,
}

/// The same messages: decompressed on the way in, compressed on the way out.
pub(super) fn recoded(body: Body, way: Way) -> Body {
    let messages = Messages { body, way, held: BytesMut::new(), passing: 0, share: None };
    Body::new(StreamBody::new(stream::try_unfold(messages, Messages::frame)))
}

/// A body that is cut anywhere.
struct Messages {
    body: Body,
    way: Way,
    /// Bytes that were read and not handed on: no more than a message and a frame.
    held: BytesMut,
    /// Bytes that are still to come of a message that is not changed.
    passing: usize,
    /// The room of the last decompressed message. The service may keep that message until the body ends.
    share: Option<Share>,
}

impl Messages {
    async fn frame(mut self) -> Result<Option<(Frame<Bytes>, Messages)>, Status> {
        loop {
            if let Some(bytes) = self.take().await? {
                if self.held.is_empty() {
                    // A stream that idles keeps no buffer.
                    self.held = BytesMut::new();
                }
                return Ok(Some((Frame::data(bytes), self)));
            }
            match self.body.frame().await.transpose()?.map(Frame::into_data) {
                Some(Ok(bytes)) => self.held.extend_from_slice(&bytes),
                _ if !self.held.is_empty() => return Err(Unfit::CutMessage.into()),
                Some(Err(trailers)) => return Ok(Some((trailers, self))),
                None => return Ok(None),
            }
        }
    }

    /// What can be handed on without reading more.
    async fn take(&mut self) -> Result<Option<Bytes>, Status> {
        if self.passing == 0 {
            let Some(mut prefix) = self.held.get(..PREFIX_BYTES) else { return Ok(None) };
            let (flag, length) = (prefix.get_u8(), prefix.get_u32() as usize);
            let is_changed = match self.way {
                Way::In { .. } => flag == COMPRESSED,
                Way::Out => length <= GZIP_BYTES_MAX,
            };
            if is_changed {
                return self.change(PREFIX_BYTES + length).await;
            }
            self.passing = PREFIX_BYTES + length;
        }
        let bytes = self.held.split_to(self.passing.min(self.held.len()));
        self.passing -= bytes.len();
        Ok((!bytes.is_empty()).then(|| bytes.freeze()))
    }

    /// The first message in its other form, once all its `bytes` are there.
    async fn change(&mut self, bytes: usize) -> Result<Option<Bytes>, Status> {
        if self.held.len() < bytes {
            return Ok(None);
        }
        let message = self.held.split_to(bytes).split_off(PREFIX_BYTES);
        Ok(Some(match &self.way {
            Way::In { bytes_max, room } => {
                decompress(&message, *bytes_max, room, self.share.insert(room.nothing())).await?
            }
            Way::Out => compress(&message).await,
        }))
    }
}

async fn compress(plain: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(vec![0; PREFIX_BYTES], Compression::fast());
    for step in plain.chunks(STEP_BYTES) {
        encoder.write_all(step).expect("the buffer grows");
        if step.len() == STEP_BYTES {
            tokio::task::yield_now().await;
        }
    }
    prefixed(COMPRESSED, encoder.finish().expect("the buffer grows"))
}

/// Stops at the first byte beyond `bytes_max`, however many more there are. The `share` grows with the message.
///
/// # Source
/// grpc-go 1.59 (etcd 3.5) `rpc_util.go`, `recvAndDecompress`: both refusals, and that one byte.
async fn decompress(
    compressed: &[u8],
    bytes_max: usize,
    room: &Allowance,
    share: &mut Share,
) -> Result<Bytes, Status> {
    let mut decoder = MultiGzDecoder::new(compressed).take((bytes_max as u64).saturating_add(1));
    let mut message = vec![0; PREFIX_BYTES];
    loop {
        let read = decoder.by_ref().take(STEP_BYTES as u64).read_to_end(&mut message);
        let read = read.map_err(|error| Unfit::NoGzip(error.to_string()))?;
        share.fill_from(room.take(read).ok_or(Refusal::TooManyRequests)?, room.bytes_max());
        if read < STEP_BYTES {
            break;
        }
        tokio::task::yield_now().await;
    }
    let bytes = message.len() - PREFIX_BYTES;
    if bytes > bytes_max {
        return Err(Unfit::Inflated { bytes, bytes_max }.into());
    }
    Ok(prefixed(PLAIN, message))
}

/// Fills in the prefix, for which the message has left room.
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

    fn way_in(bytes_max: usize) -> Way {
        Way::In { bytes_max, room: Allowance::new(1000) }
    }

    /// Recodes a body whose frames have `cut` bytes.
    async fn recode(bytes: &[u8], cut: usize, way: Way) -> Result<Bytes, Status> {
        let frame = |piece: &[u8]| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(piece)));
        let frames: Vec<_> = bytes.chunks(cut).map(frame).collect();
        let body = Body::new(StreamBody::new(stream::iter(frames)));
        Ok(recoded(body, way).collect().await?.to_bytes())
    }

    #[tokio::test]
    async fn messages_come_back_however_the_bytes_are_cut() {
        let plain = [message(0), message(300), message(1)].concat();
        for cut in [1, 2, 5, 7, 1000] {
            let compressed = recode(&plain, cut, Way::Out).await.unwrap();
            assert!(compressed.len() < plain.len());
            let mixed = [message(9), compressed].concat();
            let back = recode(&mixed, cut, way_in(300)).await.unwrap();
            assert_eq!(back, [&message(9)[..], &plain[..]].concat());
            let refused = recode(&mixed, cut, way_in(299)).await.unwrap_err();
            assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
            let torn = recode(&mixed[..mixed.len() - 1], cut, way_in(300)).await;
            assert_eq!(torn.unwrap_err().code(), tonic::Code::Internal);
        }
    }

    #[tokio::test]
    async fn requests_that_do_not_end_keep_their_room_and_the_next_is_refused() {
        let (compressed, way) = (compress(&[0; 600]).await, way_in(600));
        let frames = [Ok::<_, Status>(Frame::data(compressed.clone()))];
        let endless = futures_util::StreamExt::chain(stream::iter(frames), stream::pending());
        let mut first = recoded(Body::new(StreamBody::new(endless)), way.clone());
        first.frame().await.unwrap().unwrap();
        let refused = recode(&compressed, 1000, way.clone()).await.unwrap_err();
        assert_eq!(refused.message(), "etcdserver: too many requests");
        drop(first);
        recode(&compressed, 1000, way).await.unwrap();
    }

    #[tokio::test]
    async fn an_answer_beyond_the_bound_passes_and_the_next_is_compressed() {
        let long = message(GZIP_BYTES_MAX + 1);
        let both = [long.clone(), message(GZIP_BYTES_MAX)].concat();
        let told = recode(&both, 100_000, Way::Out).await.unwrap();
        assert!(told.starts_with(&long));
        assert_eq!(told[long.len()], COMPRESSED);
    }
}
