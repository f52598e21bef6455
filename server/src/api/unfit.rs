//! The table of refusals that do not depend on the store: the bytes of a call, or of its answer, are unfit to be served.
//!
//! Most of these texts name a value. So each has a probe under a name of its own, and a sweep knows which no member gave.

use tonic::{Code, Status};

use crate::probe;

/// Why the bytes of a call, or of its answer, cannot be served.
///
/// # Source
/// grpc-go `server.go` and `rpc_util.go`, for the texts that begin with `unknown` or `grpc:`, but for the cut message.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unfit {
    #[error("unknown service {0}")]
    Service(String),
    #[error("unknown method {method} for service {service}")]
    Method { method: &'static str, service: &'static str },
    #[error("grpc: Decompressor is not installed for grpc-encoding \"{0}\"")]
    Encoding(String),
    #[error("grpc: the stream ends inside a message")]
    CutMessage,
    #[error("grpc: failed to decompress the received message: {0}")]
    NoGzip(String),
    #[error("grpc: received message after decompression larger than max ({bytes} vs. {bytes_max})")]
    Inflated { bytes: usize, bytes_max: usize },
    #[error("grpc: trying to send message larger than max ({bytes} vs. {bytes_max})")]
    LongAnswer { bytes: usize, bytes_max: usize },
    #[error("a watch response of {bytes} bytes is too long: ask for fragments")]
    LongWatchResponse { bytes: usize },
    #[error("the request is larger than {bytes_max} bytes of JSON")]
    LongJson { bytes_max: usize },
    #[error("{0}")]
    NoJson(String),
    #[error("the answer cannot be told as JSON: {0}")]
    NoJsonAnswer(String),
    #[error("the request asks nothing: set `message_request`")]
    EmptyReflection,
    #[error("this address serves gRPC alone; HTTP is at --listen-client-http-urls")]
    NoCall,
}

impl Unfit {
    /// The probes of all.
    pub(super) fn probes() -> [&'static str; 13] {
        let one_of_each = [
            Unfit::Service(String::new()),
            Unfit::Method { method: "", service: "" },
            Unfit::Encoding(String::new()),
            Unfit::CutMessage,
            Unfit::NoGzip(String::new()),
            Unfit::Inflated { bytes: 0, bytes_max: 0 },
            Unfit::LongAnswer { bytes: 0, bytes_max: 0 },
            Unfit::LongWatchResponse { bytes: 0 },
            Unfit::LongJson { bytes_max: 0 },
            Unfit::NoJson(String::new()),
            Unfit::NoJsonAnswer(String::new()),
            Unfit::EmptyReflection,
            Unfit::NoCall,
        ];
        one_of_each.map(|unfit| unfit.code_and_probe().1)
    }

    fn code_and_probe(&self) -> (Code, &'static str) {
        use Code::{Internal, InvalidArgument, ResourceExhausted, Unimplemented};
        match self {
            Unfit::Service(_) => (Unimplemented, "refused a service that is not built"),
            Unfit::Method { .. } => (Unimplemented, "refused a method that is not built"),
            Unfit::Encoding(_) => (Unimplemented, "refused an unknown encoding"),
            Unfit::CutMessage => (Internal, "refused a message that is cut"),
            Unfit::NoGzip(_) => (Internal, "refused a message that is no gzip"),
            Unfit::Inflated { .. } => (ResourceExhausted, "refused to inflate too far"),
            Unfit::LongAnswer { .. } => (ResourceExhausted, "refused to answer 2 GiB"),
            Unfit::LongWatchResponse { .. } => (ResourceExhausted, "refused to tell 4 GiB at once"),
            Unfit::LongJson { .. } => (ResourceExhausted, "refused too much JSON"),
            Unfit::NoJson(_) => (InvalidArgument, "refused malformed JSON"),
            Unfit::NoJsonAnswer(_) => (Internal, "refused to tell an answer as JSON"),
            Unfit::EmptyReflection => (InvalidArgument, "refused an empty question to reflection"),
            Unfit::NoCall => (InvalidArgument, "refused HTTP at an address for gRPC"),
        }
    }
}

impl From<Unfit> for Status {
    fn from(unfit: Unfit) -> Status {
        let (code, name) = unfit.code_and_probe();
        probe::reached(name);
        Status::new(code, unfit.to_string())
    }
}
