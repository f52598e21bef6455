//! Requests that are invalid at the transport level, each with the error that a member must return.
//!
//! # Source
//! grpc-go `server.go` and `rpc_util.go`. The error texts for a truncated message, JSON, reflection, the wrong port and
//! a slow request are specific to Mettle.

use std::sync::LazyLock;

use mettle_world::member::Member;
use tonic::{Code, Status};

use super::raw::{JSON_KEY, RANGE, endless, grpc, json_range, message};
use super::transport::gzip;
use super::{Client, REFLECTION, Refusal};

const MIB: usize = 1 << 20;

/// A kind of request that is invalid at the transport level.
#[derive(Clone, Copy, Debug)]
pub enum MalformedRequest {
    /// The path names an unknown service.
    Service,
    /// The encoding is unsupported (not gzip).
    Encoding,
    /// The stream ends inside a message.
    CutMessage,
    /// A message is marked as gzip but is not.
    NoGzip,
    /// A small message decompresses to more than the size limit.
    Inflated,
    /// A message exceeds the size limit.
    LongMessage,
    /// A JSON body exceeds the size limit.
    LongJson,
    /// The JSON is malformed.
    NoJson,
    /// A JSON request is sent to a gRPC-only port.
    Misaddressed,
    /// A reflection request is empty.
    EmptyReflection,
    /// A call to one of the unknown methods in [`UNBUILT`].
    Unbuilt(&'static str),
    /// The request body never ends.
    Endless,
}

/// The invalid requests that are rejected immediately, except calls to the methods in [`UNBUILT`].
pub const UNFIT: [MalformedRequest; 10] = [
    MalformedRequest::Service,
    MalformedRequest::Encoding,
    MalformedRequest::CutMessage,
    MalformedRequest::NoGzip,
    MalformedRequest::Inflated,
    MalformedRequest::LongMessage,
    MalformedRequest::LongJson,
    MalformedRequest::NoJson,
    MalformedRequest::Misaddressed,
    MalformedRequest::EmptyReflection,
];

/// Methods that the Auth service does not have.
pub const UNBUILT: [&str; 2] = ["UserRename", "RoleRename"];

impl MalformedRequest {
    /// Returns the error that a member must respond with.
    pub fn refusal(self) -> Refusal {
        use Code::{DeadlineExceeded, Internal, InvalidArgument, ResourceExhausted, Unimplemented};
        match self {
            Self::Service => (Unimplemented, "unknown service nobody.Knows"),
            Self::Encoding => {
                (Unimplemented, "grpc: Decompressor is not installed for grpc-encoding \"snappy\"")
            }
            Self::CutMessage => (Internal, "grpc: the stream ends inside a message"),
            Self::NoGzip => (Internal, "grpc: failed to decompress the received message: …"),
            Self::Inflated => {
                (ResourceExhausted, "grpc: received message after decompression larger than max (…")
            }
            Self::LongMessage => (ResourceExhausted, "grpc: received message larger than max (…"),
            Self::LongJson => (ResourceExhausted, "the request is larger than …"),
            Self::NoJson => (InvalidArgument, "expected value …"),
            Self::Misaddressed => (InvalidArgument, "this address serves only gRPC…"),
            Self::EmptyReflection => (InvalidArgument, "the request is empty…"),
            Self::Unbuilt(_) => (Unimplemented, "unknown method …"),
            Self::Endless => (DeadlineExceeded, "the request came too slowly…"),
        }
    }
}

impl Client {
    /// Sends the invalid request. Returns `Ok` if the member accepted it, which is a bug.
    pub(crate) async fn ask_unfit(
        &self,
        at: Member,
        unfit: MalformedRequest,
        deadline_ns: u64,
    ) -> Result<(), Status> {
        static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| gzip(&vec![0; MIB / 4]).repeat(16));
        let empty = || message(false, 0, &[]);
        let compressed = |length, bytes| grpc(RANGE, Some("gzip"), message(true, length, bytes));
        let request = match unfit {
            MalformedRequest::Service => grpc("/nobody.Knows/This", None, empty()),
            MalformedRequest::Encoding => grpc(RANGE, Some("snappy"), empty()),
            MalformedRequest::CutMessage => compressed(9, b"cut"),
            MalformedRequest::NoGzip => compressed(12, b"is not gzip!"),
            MalformedRequest::Inflated => compressed(ZEROS.len(), &ZEROS),
            MalformedRequest::LongMessage => grpc(RANGE, None, message(false, 1000 * MIB, &[])),
            MalformedRequest::LongJson => json_range(&" ".repeat(4 * MIB + 1)),
            MalformedRequest::NoJson => json_range("{\"key\":}"),
            MalformedRequest::Misaddressed => {
                let request = json_range(JSON_KEY);
                return self.raw_over(self.channel(at), request, deadline_ns).await.map(drop);
            }
            MalformedRequest::EmptyReflection => grpc(REFLECTION[0], None, empty()),
            MalformedRequest::Unbuilt(method) => {
                grpc(&format!("/etcdserverpb.Auth/{method}"), None, empty())
            }
            MalformedRequest::Endless => grpc(RANGE, None, endless()),
        };
        self.raw(at, request, deadline_ns).await.map(drop)
    }
}
