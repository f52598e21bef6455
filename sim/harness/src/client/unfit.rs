//! Requests that are invalid at the transport level, each with the error that a member must return.
//!
//! # Source
//! grpc-go `server.go` and `rpc_util.go`. The error texts for a truncated message, JSON, reflection, the wrong port and
//! a slow request are specific to Mettle.

use std::sync::LazyLock;

use tonic::{Code, Status};

use super::Client;
use super::raw::{JSON_KEY, JSON_RANGE, RANGE, endless, grpc, gzip, json, message};
use super::wrong::Refusal;
use crate::member::Member;

const MIB: usize = 1 << 20;

/// A kind of request that is invalid at the transport level.
#[derive(Clone, Copy, Debug)]
pub enum Unfit {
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
    /// A call to one of the unimplemented methods in [`UNBUILT`].
    Unbuilt(&'static str),
    /// The request body never ends.
    Endless,
}

/// The invalid requests that are rejected immediately, except calls to the methods in [`UNBUILT`].
pub const UNFIT: [Unfit; 10] = [
    Unfit::Service,
    Unfit::Encoding,
    Unfit::CutMessage,
    Unfit::NoGzip,
    Unfit::Inflated,
    Unfit::LongMessage,
    Unfit::LongJson,
    Unfit::NoJson,
    Unfit::Misaddressed,
    Unfit::EmptyReflection,
];

/// The Auth service's user and role management methods, which Mettle does not implement.
pub const UNBUILT: [&str; 15] = [
    "AuthEnable",
    "AuthDisable",
    "UserAdd",
    "UserGet",
    "UserList",
    "UserDelete",
    "UserChangePassword",
    "UserGrantRole",
    "UserRevokeRole",
    "RoleAdd",
    "RoleGet",
    "RoleList",
    "RoleDelete",
    "RoleGrantPermission",
    "RoleRevokePermission",
];

impl Unfit {
    /// Returns the error that a member must respond with.
    pub fn refusal(self) -> Refusal {
        use Code::{DeadlineExceeded, Internal, InvalidArgument, ResourceExhausted, Unimplemented};
        match self {
            Unfit::Service => (Unimplemented, "unknown service nobody.Knows"),
            Unfit::Encoding => {
                (Unimplemented, "grpc: Decompressor is not installed for grpc-encoding \"snappy\"")
            }
            Unfit::CutMessage => (Internal, "grpc: the stream ends inside a message"),
            Unfit::NoGzip => (Internal, "grpc: failed to decompress the received message: …"),
            Unfit::Inflated => {
                (ResourceExhausted, "grpc: received message after decompression larger than max (…")
            }
            Unfit::LongMessage => (ResourceExhausted, "grpc: received message larger than max (…"),
            Unfit::LongJson => (ResourceExhausted, "the request is larger than …"),
            Unfit::NoJson => (InvalidArgument, "expected value …"),
            Unfit::Misaddressed => (InvalidArgument, "this address serves gRPC alone…"),
            Unfit::EmptyReflection => (InvalidArgument, "the request asks nothing…"),
            Unfit::Unbuilt(_) => (Unimplemented, "unknown method …"),
            Unfit::Endless => (DeadlineExceeded, "the request came too slowly…"),
        }
    }
}

impl Client {
    /// Returns whether the request is invalid for this cluster. `Misaddressed` needs a separate gateway port.
    pub fn can_ask(&self, unfit: Unfit) -> bool {
        self.place.is_http_apart || !matches!(unfit, Unfit::Misaddressed)
    }

    /// Sends the invalid request. Returns `Ok` if the member accepted it, which is a bug.
    pub async fn ask_unfit(
        &self,
        at: Member,
        unfit: Unfit,
        deadline_ns: u64,
    ) -> Result<(), Status> {
        static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| gzip(&vec![0; MIB / 4]).repeat(16));
        let empty = || message(false, 0, &[]);
        let request = match unfit {
            Unfit::Service => grpc("/nobody.Knows/This", None, empty()),
            Unfit::Encoding => grpc(RANGE, Some("snappy"), empty()),
            Unfit::CutMessage => grpc(RANGE, Some("gzip"), message(true, 9, b"cut")),
            Unfit::NoGzip => grpc(RANGE, Some("gzip"), message(true, 12, b"is not gzip!")),
            Unfit::Inflated => grpc(RANGE, Some("gzip"), message(true, ZEROS.len(), &ZEROS)),
            Unfit::LongMessage => grpc(RANGE, None, message(false, 1000 * MIB, &[])),
            Unfit::LongJson => json(JSON_RANGE, " ".repeat(4 * MIB + 1)),
            Unfit::NoJson => json(JSON_RANGE, "{\"key\":}".to_owned()),
            Unfit::Misaddressed => {
                let request = json(JSON_RANGE, JSON_KEY.to_owned());
                return self.raw_over(self.channel(at), request, deadline_ns).await.map(drop);
            }
            Unfit::EmptyReflection => grpc(super::forms::REFLECTION[0], None, empty()),
            Unfit::Unbuilt(method) => grpc(&format!("/etcdserverpb.Auth/{method}"), None, empty()),
            Unfit::Endless => grpc(RANGE, None, endless()),
        };
        self.raw(at, request, deadline_ns).await.map(drop)
    }
}
