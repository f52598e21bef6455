//! Requests that are invalid at the transport level, each with the error that a member must return.
//!
//! # Source
//! grpc-go `server.go` and `rpc_util.go`. The error texts for a truncated message, JSON, reflection, the wrong port and
//! a slow request are specific to Mettle.

use std::sync::LazyLock;

use tonic::{Code, Status};

use super::Client;
use super::invalid_arguments::Refusal;
use super::raw::{JSON_KEY, JSON_RANGE, RANGE, endless, grpc, gzip, json, message};
use crate::member::Member;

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
            MalformedRequest::Service => (Unimplemented, "unknown service nobody.Knows"),
            MalformedRequest::Encoding => {
                (Unimplemented, "grpc: Decompressor is not installed for grpc-encoding \"snappy\"")
            }
            MalformedRequest::CutMessage => (Internal, "grpc: the stream ends inside a message"),
            MalformedRequest::NoGzip => {
                (Internal, "grpc: failed to decompress the received message: …")
            }
            MalformedRequest::Inflated => {
                (ResourceExhausted, "grpc: received message after decompression larger than max (…")
            }
            MalformedRequest::LongMessage => {
                (ResourceExhausted, "grpc: received message larger than max (…")
            }
            MalformedRequest::LongJson => (ResourceExhausted, "the request is larger than …"),
            MalformedRequest::NoJson => (InvalidArgument, "expected value …"),
            MalformedRequest::Misaddressed => (InvalidArgument, "this address serves only gRPC…"),
            MalformedRequest::EmptyReflection => (InvalidArgument, "the request is empty…"),
            MalformedRequest::Unbuilt(_) => (Unimplemented, "unknown method …"),
            MalformedRequest::Endless => (DeadlineExceeded, "the request came too slowly…"),
        }
    }
}

impl Client {
    /// Returns whether the request is invalid for this cluster. `Misaddressed` needs a separate gateway port.
    pub fn can_ask(&self, unfit: MalformedRequest) -> bool {
        self.place.is_http_apart || !matches!(unfit, MalformedRequest::Misaddressed)
    }

    /// Sends the invalid request. Returns `Ok` if the member accepted it, which is a bug.
    pub async fn ask_unfit(
        &self,
        at: Member,
        unfit: MalformedRequest,
        deadline_ns: u64,
    ) -> Result<(), Status> {
        static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| gzip(&vec![0; MIB / 4]).repeat(16));
        let empty = || message(false, 0, &[]);
        let request = match unfit {
            MalformedRequest::Service => grpc("/nobody.Knows/This", None, empty()),
            MalformedRequest::Encoding => grpc(RANGE, Some("snappy"), empty()),
            MalformedRequest::CutMessage => grpc(RANGE, Some("gzip"), message(true, 9, b"cut")),
            MalformedRequest::NoGzip => {
                grpc(RANGE, Some("gzip"), message(true, 12, b"is not gzip!"))
            }
            MalformedRequest::Inflated => {
                grpc(RANGE, Some("gzip"), message(true, ZEROS.len(), &ZEROS))
            }
            MalformedRequest::LongMessage => grpc(RANGE, None, message(false, 1000 * MIB, &[])),
            MalformedRequest::LongJson => json(JSON_RANGE, " ".repeat(4 * MIB + 1)),
            MalformedRequest::NoJson => json(JSON_RANGE, "{\"key\":}".to_owned()),
            MalformedRequest::Misaddressed => {
                let request = json(JSON_RANGE, JSON_KEY.to_owned());
                return self.raw_over(self.channel(at), request, deadline_ns).await.map(drop);
            }
            MalformedRequest::EmptyReflection => {
                grpc(super::other_protocols::REFLECTION[0], None, empty())
            }
            MalformedRequest::Unbuilt(method) => {
                grpc(&format!("/etcdserverpb.Auth/{method}"), None, empty())
            }
            MalformedRequest::Endless => grpc(RANGE, None, endless()),
        };
        self.raw(at, request, deadline_ns).await.map(drop)
    }
}
