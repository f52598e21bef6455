//! The traits through which a test calls its system.

use std::fmt::Display;

use crate::{Model, Node};

/// Any error of the system under test.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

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

/// A client of a cluster. Each runs on its own simulated host, in a tokio runtime with one thread.
pub trait Client: Sized + 'static {
    /// The operations and their meaning.
    type Model: Model;

    /// Connects to the cluster. After an unknown outcome or several refusals, the client is dropped and connects
    /// again. `nodes` lists all nodes that have joined, and starts with another one each time.
    fn connect(nodes: &[Node]) -> impl Future<Output = Result<Self, Error>>;

    /// Performs one operation. The future is dropped at the scenario's `deadline`, and the outcome is then unknown.
    fn call(
        &mut self,
        op: <Self::Model as Model>::Op,
    ) -> impl Future<Output = Answer<<Self::Model as Model>::Reply>>;
}

/// A storage engine that its callers use within their own process. Each client is a thread of that process.
pub trait Engine: Sized + Send + Sync + 'static {
    /// The operations and their meaning.
    type Model: Model;

    /// Opens or creates the engine's files in [`Node::data_dir`]. It is called at each start of the process.
    fn open(node: &Node) -> Result<Self, Error>;

    /// Performs one operation. After an unknown outcome, the process exits and starts again. The run fails
    /// unless a disk fault explains the error, or [`Sim::allow_errors`](crate::Sim::allow_errors) allows it.
    fn call(&self, op: <Self::Model as Model>::Op) -> Answer<<Self::Model as Model>::Reply>;

    /// Closes the engine at a `stop` fault, once no call is under way. The default drops it.
    fn close(self) -> Result<(), Error> {
        Ok(())
    }
}
