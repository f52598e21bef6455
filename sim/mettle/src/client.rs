//! The traits through which a test calls its system.

use crate::{Answer, Model, Node};

/// Any error of the system under test.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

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
