//! The result of a recorded call.

use mettle_checker::history::{Outcome, Response};

use super::recorder::CallResult;

/// The result of a recorded call.
#[derive(Debug)]
pub struct Called {
    /// The outcome recorded in the history.
    pub outcome: Outcome,
    /// The response or error.
    pub ending: CallResult,
}

impl Called {
    /// Returns the response, if the call succeeded.
    pub fn response(&self) -> Option<&Response> {
        match &self.ending {
            CallResult::Answered(response) => Some(response),
            CallResult::NeverSent(_) | CallResult::Refused(_) => None,
        }
    }

    /// Returns the error as `code: message`, if the call failed.
    pub fn error(&self) -> Option<String> {
        match &self.ending {
            CallResult::Answered(_) => None,
            CallResult::NeverSent(error) | CallResult::Refused(error) => {
                Some(format!("{}: {}", error.code, error.message))
            }
        }
    }
}
