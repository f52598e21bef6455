//! Protocol-level errors, such as malformed or oversized messages, which do not depend on the store.
//!
//! Most of these error texts contain a value, so each error has a separately named coverage probe. A simulator sweep
//! uses the probes to report which errors were never returned.

use tonic::{Code, Status};

use crate::probe;

/// A protocol-level reason why a request or its response cannot be processed.
///
/// # Source
/// grpc-go `server.go` and `rpc_util.go`, for the texts that start with `unknown` or `grpc:`, except `CutMessage`.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProtocolError {
    #[error("unknown service {0}")]
    Service(String),
    #[error("unknown method {method} for service {service}")]
    Method { method: String, service: String },
    #[error("grpc: Decompressor is not installed for grpc-encoding \"{0}\"")]
    Encoding(String),
    #[error("grpc: the stream ends inside a message")]
    CutMessage,
    #[error("grpc: failed to decompress the received message: {0}")]
    NoGzip(String),
    #[error("grpc: received message after decompression larger than max ({bytes} vs. {bytes_max})")]
    Inflated { bytes: usize, bytes_max: usize },
    #[error("grpc: trying to send message larger than max ({bytes} vs. {bytes_max})")]
    ResponseTooLarge { bytes: usize, bytes_max: usize },
    #[error("a watch response of {bytes} bytes is too large: set `fragment` on the watch")]
    LongWatchResponse { bytes: usize },
    #[error("the request is larger than {bytes_max} bytes of JSON")]
    LongJson { bytes_max: usize },
    #[error("{0}")]
    NoJson(String),
    #[error("cannot convert the response to JSON: {0}")]
    NoJsonAnswer(String),
    #[error("the request is empty: set `message_request`")]
    EmptyReflection,
    #[error("this address serves only gRPC; HTTP is at --listen-client-http-urls")]
    NoCall,
}

impl ProtocolError {
    /// Returns the coverage probe name of every variant.
    pub(super) fn probes() -> [&'static str; 13] {
        let one_of_each = [
            ProtocolError::Service(String::new()),
            ProtocolError::Method { method: String::new(), service: String::new() },
            ProtocolError::Encoding(String::new()),
            ProtocolError::CutMessage,
            ProtocolError::NoGzip(String::new()),
            ProtocolError::Inflated { bytes: 0, bytes_max: 0 },
            ProtocolError::ResponseTooLarge { bytes: 0, bytes_max: 0 },
            ProtocolError::LongWatchResponse { bytes: 0 },
            ProtocolError::LongJson { bytes_max: 0 },
            ProtocolError::NoJson(String::new()),
            ProtocolError::NoJsonAnswer(String::new()),
            ProtocolError::EmptyReflection,
            ProtocolError::NoCall,
        ];
        one_of_each.map(|unfit| unfit.code_and_probe().1)
    }

    fn code_and_probe(&self) -> (Code, &'static str) {
        use Code::{Internal, InvalidArgument, ResourceExhausted, Unimplemented};
        match self {
            ProtocolError::Service(_) => (Unimplemented, "refused a service that is not built"),
            ProtocolError::Method { .. } => (Unimplemented, "refused a method that is not built"),
            ProtocolError::Encoding(_) => (Unimplemented, "refused an unknown encoding"),
            ProtocolError::CutMessage => (Internal, "refused a message that is cut"),
            ProtocolError::NoGzip(_) => (Internal, "refused a message that is no gzip"),
            ProtocolError::Inflated { .. } => (ResourceExhausted, "refused to inflate too far"),
            ProtocolError::ResponseTooLarge { .. } => {
                (ResourceExhausted, "refused to answer 2 GiB")
            }
            ProtocolError::LongWatchResponse { .. } => {
                (ResourceExhausted, "refused to tell 4 GiB at once")
            }
            ProtocolError::LongJson { .. } => (ResourceExhausted, "refused too much JSON"),
            ProtocolError::NoJson(_) => (InvalidArgument, "refused malformed JSON"),
            ProtocolError::NoJsonAnswer(_) => (Internal, "refused to tell an answer as JSON"),
            ProtocolError::EmptyReflection => {
                (InvalidArgument, "refused an empty question to reflection")
            }
            ProtocolError::NoCall => (InvalidArgument, "refused HTTP at an address for gRPC"),
        }
    }
}

impl From<ProtocolError> for Status {
    fn from(unfit: ProtocolError) -> Status {
        let (code, name) = unfit.code_and_probe();
        probe::reached(name);
        Status::new(code, unfit.to_string())
    }
}
