//! What runs in a node's process. It reaches the run only through [`Harness`], so it serves both forms of a node.
//!
//! | module | purpose |
//! |---|---|
//! | `engine` | opens, calls and closes an engine |
//! | `isolated` | the main function of an isolated process, and its harness |
//! | `request` | what an isolated process sends to the run |

mod engine;
pub(crate) mod isolated;
pub(crate) mod request;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::history::Reply;
use crate::system::{Shape, System};
use crate::{Answer, Node, script};

/// The lane of the final operations, and of the reads after a restart. The clients' lanes have their numbers.
pub(crate) const FINAL: u16 = 0;
/// The pause before another attempt to connect, or at an operation that must succeed.
pub(crate) const RETRY: Duration = Duration::from_millis(100);
/// The most sources of an error that are quoted.
const SOURCES_MAX: usize = 16;

/// The run, as a node's process uses it. All but the first method are for an engine.
pub(crate) trait Harness: script::Harness {
    /// Records that the main function has returned `Ok`.
    fn main_returned(&self, node: &Node);
    fn begin_open(&self);
    fn end_open(&self, error: Option<String>);
    fn duties(&self) -> Duties;
    /// Begins the next of the reads after a restart, in the lane [`FINAL`].
    fn begin_read(&self) -> Option<Value>;
    /// Begins a lane's next call if that is due. Returns `None` at the end of the lane, and during a stop.
    fn begin_call(&self, lane: u16) -> Option<Next<Value>>;
    fn end_call(&self, lane: u16, answer: Answer<Reply>);
}

/// What an engine's process should be doing.
#[derive(Serialize, Deserialize)]
pub(crate) struct Duties {
    pub(crate) is_stopping: bool,
    pub(crate) lanes: Vec<u16>,
    pub(crate) scripts: BTreeSet<usize>,
}

/// What a lane does next.
#[derive(Serialize, Deserialize)]
pub(crate) enum Next<T> {
    Call(T),
    Sleep(Duration),
}

/// Runs a node that is no command, and returns why it has ended.
pub(crate) fn main(system: &System, node: &Node, harness: &Arc<dyn Harness>) -> String {
    let result = if let Shape::Engine { open } = &system.shape {
        engine::Driver { node, harness, scripts: &system.scripts }.run(open)
    } else {
        let role = system.role_of(node.member).expect("the plan fits the roles");
        role.run(node.clone()).map_err(|error| with_sources(&*error))
    };
    result.err().unwrap_or_else(|| {
        harness.main_returned(node);
        "its main function returned".to_owned()
    })
}

/// Returns an error's text with those of its sources, since only one of them may name the disk error.
fn with_sources(error: &dyn std::error::Error) -> String {
    let sources = std::iter::successors(error.source(), |it| it.source()).take(SOURCES_MAX);
    sources.map(ToString::to_string).fold(error.to_string(), |text, source| {
        if text.contains(&source) { text } else { format!("{text}: {source}") }
    })
}
