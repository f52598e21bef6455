//! The outcome of an operation.

use std::fmt::Display;

/// The outcome of one operation. A `Result` converts into it, and its error counts as [`Answer::Unknown`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer<R> {
    /// The operation took effect, with this reply.
    Ok(R),
    /// The system guarantees that the operation had no effect, and will have none.
    DidNotHappen,
    /// The operation may take effect at any later time, or never. The text says what went wrong.
    Unknown(String),
}

impl<R> Answer<R> {
    /// Returns [`Answer::Unknown`] for this error.
    pub fn unknown(error: impl Display) -> Answer<R> {
        Answer::Unknown(error.to_string())
    }

    pub(crate) fn map<T>(self, convert: impl FnOnce(R) -> T) -> Answer<T> {
        match self {
            Answer::Ok(reply) => Answer::Ok(convert(reply)),
            Answer::DidNotHappen => Answer::DidNotHappen,
            Answer::Unknown(error) => Answer::Unknown(error),
        }
    }
}

impl<R, E: Display> From<Result<R, E>> for Answer<R> {
    fn from(result: Result<R, E>) -> Answer<R> {
        result.map_or_else(Answer::unknown, Answer::Ok)
    }
}
