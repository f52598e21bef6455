//! A brute-force linearizability check that tries every order that real time allows.

use mettle_checker::history::{Outcome, Record, Response};

/// The state of a sequential server.
pub(crate) trait Server: Clone {
    /// Applies `record`, and returns whether its response is valid in this state.
    fn fits(&mut self, record: &Record) -> bool;
}

/// Returns whether the remaining operations, `left`, have a valid order.
pub(crate) fn brute<S: Server>(server: &S, left: &[&Record]) -> bool {
    if left.iter().all(|record| record.outcome == Outcome::Unknown) {
        return true;
    }
    let horizon = left.iter().filter_map(|record| record.return_ns).min().unwrap_or(u64::MAX);
    left.iter().enumerate().any(|(place, record)| {
        if record.call_ns > horizon {
            return false;
        }
        let mut next = server.clone();
        if !next.fits(record) {
            return false;
        }
        let mut rest = left.to_vec();
        rest.remove(place);
        brute(&next, &rest)
    })
}

/// Returns whether `record` matches `refusal`, the error that the model server gives, if any. Returns `None` if neither
/// has an error; the caller must then apply the request to decide.
pub(crate) fn refused(refusal: Option<&'static str>, record: &Record) -> Option<bool> {
    match &record.response {
        Some(Response::Error(error)) if record.outcome == Outcome::Fail => {
            Some(refusal == Some(error.message.as_str()))
        }
        _ => refusal.map(|_| false),
    }
}
