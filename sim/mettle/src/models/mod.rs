//! Models: the operations that clients issue, and the replies that a correct system may give.

pub mod bank;
pub mod counter;
pub mod custom;
pub mod kafka;
pub mod lock;
pub mod log;
pub mod map;
pub mod queue;
pub mod register;
pub mod set;
pub mod store;
pub mod transactions;

mod contention;

use std::fmt::Debug;

use mettle_search::Call;
use mettle_world::stream::Stream;
use serde::Serialize;
use serde::de::DeserializeOwned;

use contention::Contention;

/// A workload, and the sequential specification that its history must be linearizable with. For a workload with
/// another kind of check, implement [`CustomModel`](custom::CustomModel).
pub trait Model: 'static {
    /// An operation. Plans store it as JSON, and reports show its `Debug` form.
    type Op: Clone + Debug + Serialize + DeserializeOwned;
    /// The reply to an operation that took effect.
    type Reply: Debug + Send + 'static;
    /// The specification of one partition.
    type Spec: mettle_search::Model + Default;

    /// How a reply leaves an [isolated](crate::Sim::isolated) engine, which needs `Some(ReplyFormat::JSON)`.
    const REPLY_FORMAT: Option<ReplyFormat<Self::Reply>> = None;

    #[doc(hidden)]
    const KIND: Kind = Kind::Specified;

    #[doc(hidden)]
    const CHECK: Option<custom::Check<Self::Op, Self::Reply>> = None;

    /// Draws an operation.
    fn draw(draw: &mut Draw) -> Self::Op;

    /// Returns the operations that must succeed after the faults are healed. They should read everything, so that a
    /// lost write shows, and then write each key. Those that only read are also issued after each restart.
    fn final_ops(draw: &mut Draw) -> Vec<Self::Op>;

    /// Returns the operation as the specification sees it. `reply` is `None` if the outcome is unknown. The result is
    /// `None` if the reply does not fit the operation, or if an operation of unknown outcome only reads.
    fn record(
        op: &Self::Op,
        reply: Option<&Self::Reply>,
    ) -> Option<<Self::Spec as mettle_search::Model>::Op>;

    /// Returns the partition of an operation, such as its key. Each partition is checked alone, which is much faster.
    fn partition(op: &Self::Op) -> u64 {
        let _ = op;
        0
    }

    /// Adapts a partition's calls before the search, for a model in which crashes have a meaning. It may change and
    /// append calls, but must not remove or reorder any.
    fn prepare(calls: &mut Vec<Call<<Self::Spec as mettle_search::Model>::Op>>, crashes: &Crashes) {
        let _ = (calls, crashes);
    }
}

/// What a model's operations mean, which decides how its history is checked and written.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// Only its sequential specification says that.
    Specified,
    /// The model [`register::Register`].
    Register,
    /// One of Jepsen's workloads.
    Standard(mettle_workloads::Model),
    /// Only the user's checker knows.
    Custom,
}

impl Kind {
    pub(crate) fn standard(self) -> Option<mettle_workloads::Model> {
        if let Kind::Standard(model) = self { Some(model) } else { None }
    }

    pub(crate) fn is_built_in(self) -> bool {
        matches!(self, Kind::Register | Kind::Standard(_))
    }

    /// Returns whether the model has a sequential specification.
    pub(crate) fn is_sequential(self) -> bool {
        use mettle_workloads::Model::{Log, Map};
        matches!(self, Kind::Specified | Kind::Register | Kind::Standard(Map | Log))
    }
}

/// Stands in for the specification of a model that is checked without a search.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct NoSpec;

impl mettle_search::Model for NoSpec {
    type Op = ();
    type State = ();
    type Mismatch = &'static str;

    fn initial(&self) {}

    fn step(&self, (): &(), (): &()) -> Result<(), &'static str> {
        Ok(())
    }

    fn digest(&self, (): &()) -> u128 {
        0
    }
}

/// The encoding of a model's replies between two processes.
#[derive(Debug)]
pub struct ReplyFormat<R> {
    pub(crate) encode: fn(&R) -> serde_json::Result<String>,
    pub(crate) decode: fn(&str) -> serde_json::Result<R>,
}

impl<R: Serialize + DeserializeOwned> ReplyFormat<R> {
    /// JSON of at most 64 MiB. A reply must read back as it was written, which `Some(None)` and some floats do not.
    pub const JSON: ReplyFormat<R> =
        ReplyFormat { encode: serde_json::to_string, decode: |json| serde_json::from_str(json) };
}

/// The exits, kills and power losses of a run's nodes.
#[derive(Debug, Default)]
pub struct Crashes {
    pub(crate) times: Vec<u64>,
    pub(crate) end_calls: bool,
}

impl Crashes {
    /// Returns their times, ascending, on the scale of [`Call`]. No call or return has such a time, or the next one.
    pub fn times(&self) -> &[u64] {
        &self.times
    }

    /// Returns whether a crash ends all calls in progress, as it does in an engine.
    pub fn end_calls(&self) -> bool {
        self.end_calls
    }
}

/// The source of a model's random choices.
#[derive(Debug)]
pub struct Draw {
    stream: Stream,
    keys: u64,
    pub(crate) last_value: u64,
    /// How this run's transactions choose their steps, once one has been drawn.
    contention: Option<Contention>,
    /// For the final operations, the keys that the plan's transactions use.
    pub(crate) used_keys: Vec<u64>,
    /// For them too, the plan's last operation that only reads.
    pub(crate) last_read: Option<serde_json::Value>,
}

impl Draw {
    /// Returns a source whose unique values follow `last_value`.
    pub(crate) fn new(stream: Stream, keys: u64, last_value: u64) -> Draw {
        Draw { stream, keys, last_value, contention: None, used_keys: Vec::new(), last_read: None }
    }

    /// Returns a number below `limit`.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.stream.below(limit)
    }

    /// Returns the number of keys, from the scenario's `keys`.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// Returns a value that no other operation of the run has. Values count up from 1.
    pub fn unique(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }
}
