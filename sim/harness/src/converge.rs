//! The converge phase: checks that the cluster recovers after the last fault.

use mettle_cluster::client::Client;
use mettle_cluster::outcome::Convergence;
use mettle_cluster::phase;
#[cfg(madsim)]
use tokio::{sync::oneshot, task::JoinHandle};

use crate::run_context::RunContext;

/// Runs the converge phase until all steps succeed or one of them times out.
pub async fn run(run: &RunContext, client: Client) -> Convergence {
    phase::converge(&run.inner(), client).await
}

/// A minimal quorum of running members, with the frozen members and the time at which they were frozen.
#[derive(Clone, Debug)]
pub struct MinimalQuorum(phase::MinimalQuorum);

impl MinimalQuorum {
    /// Picks a random quorum of members with intact disks, starts them, and freezes the others. Returns `None` if a
    /// quorum needs every member, or if too few disks are intact.
    pub fn raise(run: &RunContext) -> Option<MinimalQuorum> {
        phase::MinimalQuorum::start(&run.inner()).map(MinimalQuorum)
    }

    /// Writes through each member of the quorum. The error describes the write that did not succeed in time.
    pub async fn progress(&self, run: &RunContext, client: &mut Client) -> Result<(), String> {
        self.0.progress(&run.inner(), client).await
    }

    /// Resumes or starts all members.
    pub fn release(&self, run: &RunContext) {
        self.0.release(&run.inner());
    }
}

/// The member to isolate, and the members to freeze.
#[cfg(madsim)]
#[derive(Clone, Debug)]
pub struct Isolation(phase::Isolation);

#[cfg(madsim)]
impl Isolation {
    /// Picks the member at random, if the plan includes this test and all members are running.
    pub fn drawn(run: &RunContext) -> Option<Isolation> {
        phase::Isolation::drawn(&run.inner()).map(Isolation)
    }

    /// Freezes the other members once `listens` signals that the watch exists, then waits for the checks in `listener`.
    pub async fn freeze(
        self,
        run: &RunContext,
        listens: oneshot::Receiver<()>,
        listener: JoinHandle<Client>,
    ) -> Client {
        self.0.freeze(&run.inner(), listens, listener).await
    }

    /// Creates a watch at the member, signals `listens`, and checks that the member then reports the loss of its
    /// leader.
    pub async fn listen(&self, run: &RunContext, client: &Client, listens: oneshot::Sender<()>) {
        self.0.listen(&run.inner(), client, listens).await;
    }
}

// Aliases for renamed items, kept for backward compatibility.
#[cfg(madsim)]
#[doc(hidden)]
pub use self::Isolation as Alone;
#[doc(hidden)]
pub use self::MinimalQuorum as Core;
