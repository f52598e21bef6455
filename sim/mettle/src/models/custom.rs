//! A test's own operations, with its own check of their history.

use std::fmt::Debug;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Draw, Kind, Model, NoSpec, ReplyFormat};
use crate::Answer;

/// A workload whose history a function judges. Each is also a [`Model`].
pub trait CustomModel: 'static {
    /// An operation. Plans store it as JSON, and reports show its `Debug` form.
    type Op: Clone + Debug + Serialize + DeserializeOwned;
    /// The reply to an operation that took effect.
    type Reply: Debug + Send + Serialize + DeserializeOwned + 'static;

    /// Draws an operation.
    fn operation(draw: &mut Draw) -> Self::Op;

    /// Returns the operations that must succeed after the faults are healed. Each is repeated until it does. Those that
    /// only read are also issued after each restart.
    fn final_operations(draw: &mut Draw) -> Vec<Self::Op>;

    /// Returns whether an operation can change the system's state.
    fn writes(op: &Self::Op) -> bool;

    /// Judges the operations, which are in the order of their calls. The shrinker removes any of the drawn ones, so a
    /// correct system must pass without them too.
    fn check(history: &[Operation<'_, Self::Op, Self::Reply>]) -> Result<(), Violation>;
}

#[doc(hidden)]
pub type Check<O, R> = fn(&[Operation<'_, O, R>]) -> Result<(), Violation>;

/// One operation of a history.
#[derive(Debug)]
#[non_exhaustive]
pub struct Operation<'a, O, R> {
    /// Its number in the report, and its index in the history.
    pub id: usize,
    /// Its client. The number changes with each connection.
    pub process: u64,
    /// What was asked.
    pub op: O,
    /// The outcome.
    pub answer: Answer<&'a R>,
    /// When it was called, since the start of the run.
    pub called: Duration,
    /// When it returned, unless the outcome is unknown.
    pub returned: Option<Duration>,
    /// Whether it is one of the final operations.
    pub is_final: bool,
    pub(crate) call_order: u64,
    pub(crate) return_order: Option<u64>,
}

impl<O, R> Operation<'_, O, R> {
    /// Returns whether this returned before `other` was called. Times cannot tell, because they may be equal.
    pub fn precedes(&self, other: &Self) -> bool {
        self.return_order.is_some_and(|order| order < other.call_order)
    }
}

/// What a check has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub(crate) reason: String,
    pub(crate) ids: Vec<usize>,
}

impl Violation {
    /// Creates a violation that the operations with these ids show. The words of `reason` up to its first colon or
    /// comma name the kind of failure, which the shrinker preserves.
    pub fn new(reason: impl Into<String>, ids: impl IntoIterator<Item = usize>) -> Violation {
        Violation { reason: reason.into(), ids: ids.into_iter().collect() }
    }
}

impl<C: CustomModel> Model for C {
    type Op = C::Op;
    type Reply = C::Reply;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<C::Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Custom;
    const CHECK: Option<Check<C::Op, C::Reply>> = Some(C::check);

    fn draw(draw: &mut Draw) -> C::Op {
        C::operation(draw)
    }

    fn final_ops(draw: &mut Draw) -> Vec<C::Op> {
        C::final_operations(draw)
    }

    fn record(op: &C::Op, _: Option<&C::Reply>) -> Option<()> {
        C::writes(op).then_some(())
    }
}
