//! A tonic codec for prost messages that starts with small buffers.
//!
//! By default tonic allocates 8 KiB per direction for every call. Most messages need only a few hundred bytes, and the
//! buffers grow on demand.

use std::any::{Any, TypeId};
use std::marker::PhantomData;

use prost::Message;
use prost::bytes::Buf as _;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstDecoder, ProstEncoder};

use crate::etcdserverpb::TxnRequest;
use crate::nested;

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
    type Decoder = MessageDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD_BYTES))
    }

    fn decoder(&mut self) -> MessageDecoder<U> {
        MessageDecoder(ProstDecoder::new(BufferSettings::new(BUFFER_BYTES, YIELD_THRESHOLD_BYTES)))
    }
}

/// Decodes with prost, except that transactions use [nested], because they may exceed prost's recursion limit.
pub(crate) struct MessageDecoder<U>(ProstDecoder<U>);

impl<U: Message + Default + 'static> Decoder for MessageDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        if TypeId::of::<U>() != TypeId::of::<TxnRequest>() {
            return self.0.decode(buffer);
        }
        let mut txn = Some(nested::decode(buffer.copy_to_bytes(buffer.remaining()))?);
        Ok((&mut txn as &mut dyn Any).downcast_mut::<Option<U>>().and_then(Option::take))
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}
