//! tonic's codec for prost, with small buffers.
//!
//! tonic takes 8 KiB for each direction of each call. Most messages need a few hundred bytes, and a buffer grows.

use std::marker::PhantomData;

use prost::Message;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstDecoder, ProstEncoder};

/// Bytes with which a buffer begins.
const BUFFER_BYTES: usize = 512;

/// A stream hands its messages on when it has gathered so many bytes.
///
/// # Source
/// tonic's `DEFAULT_YIELD_THRESHOLD`.
const GATHERED_BYTES: usize = 32 << 10;

/// Writes `T` and reads `U`.
#[derive(Default)]
pub(crate) struct SmallBuffers<T, U>(PhantomData<(T, U)>);

impl<T: Message + 'static, U: Message + Default + 'static> Codec for SmallBuffers<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, GATHERED_BYTES))
    }

    fn decoder(&mut self) -> ProstDecoder<U> {
        ProstDecoder::new(BufferSettings::new(BUFFER_BYTES, GATHERED_BYTES))
    }
}
