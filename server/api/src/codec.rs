//! A tonic codec for prost messages that starts with small buffers.
//!
//! By default tonic allocates 8 KiB per direction for every call. Most messages need only a few hundred bytes, and the
//! buffers grow on demand.

use std::marker::PhantomData;

use prost::Message;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstDecoder, ProstEncoder};

/// Initial buffer size, in bytes.
const BUFFER_BYTES: usize = 512;

/// Number of buffered bytes at which a stream flushes its encoded messages to the transport.
///
/// # Source
/// tonic's `DEFAULT_YIELD_THRESHOLD`.
const YIELD_THRESHOLD_BYTES: usize = 32 << 10;

/// A codec that encodes `T` and decodes `U`, with small initial buffers.
#[derive(Default)]
pub(crate) struct SmallBuffers<T, U>(PhantomData<(T, U)>);

impl<T: Message + 'static, U: Message + Default + 'static> Codec for SmallBuffers<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD_BYTES))
    }

    fn decoder(&mut self) -> ProstDecoder<U> {
        ProstDecoder::new(BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD_BYTES))
    }
}
