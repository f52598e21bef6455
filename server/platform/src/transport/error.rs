//! Converts hyper and h2 errors to gRPC statuses, and marks requests that were never sent.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use tonic::{Code, Status};

/// The error source attached to a status whose request was definitely not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the request was never sent")]
pub struct NeverSent;

/// Returns true if the failed call's request definitely never left this process.
pub fn never_sent(status: &Status) -> bool {
    status.source().and_then(<dyn Error>::downcast_ref::<NeverSent>).is_some()
}

/// Marks `status` as belonging to a request that was never sent.
pub(super) fn mark_never_sent(mut status: Status) -> Status {
    status.set_source(Arc::new(NeverSent));
    status
}

/// Converts a connection or stream error to a gRPC status.
///
/// # Source
/// gRPC over HTTP/2, "Errors": the table from RST_STREAM codes to status codes.
pub(super) fn status(error: &hyper::Error) -> Status {
    let code = match h2_reason(error) {
        Some(h2::Reason::CANCEL) => Code::Cancelled,
        Some(h2::Reason::ENHANCE_YOUR_CALM) => Code::ResourceExhausted,
        _ => Code::Unavailable,
    };
    Status::new(code, chain(error))
}

fn h2_reason(error: &hyper::Error) -> Option<h2::Reason> {
    let mut next: Option<&(dyn Error + 'static)> = error.source();
    while let Some(error) = next {
        if let Some(h2) = error.downcast_ref::<h2::Error>() {
            return h2.reason();
        }
        next = error.source();
    }
    None
}

/// Formats an error and its causes as `outer: inner`.
pub(super) fn chain(error: &(dyn Error + 'static)) -> String {
    struct Chain<'a>(&'a (dyn Error + 'static));
    impl fmt::Display for Chain<'_> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "{}", self.0)?;
            self.0.source().map_or(Ok(()), |cause| write!(f, ": {}", Chain(cause)))
        }
    }
    Chain(error).to_string()
}
