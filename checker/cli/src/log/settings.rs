//! User settings for interpreting a log: its model, its initial value, and the meaning of `:fail`.

use std::str::FromStr;

use clap::ValueEnum;
use mettle_workloads::Model as Workload;

use super::pairs::{Pair, Refusal};
use crate::edn::{self, Edn};

/// Settings for interpreting a Jepsen-style log.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The model. Defaults to `kv` if any operation has a `:key` or is a get or put, otherwise to `cas-register`.
    pub model: Option<Model>,
    /// The value of each register before the first write; by default `nil`.
    pub initial: Option<Initial>,
    /// The meaning of a failed compare-and-set.
    pub fail: Fail,
}

/// What the operations of a log mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Model {
    /// :read, :write and :delete
    Register,
    /// A register with :cas
    CasRegister,
    /// Registers by key, also with :get, :put and :append
    Kv,
    /// :add and :read, as a linearizable object
    LinearizableSet,
    /// :acquire and :release
    Mutex,
    /// First in, first out: :enqueue, :dequeue and :drain
    FifoQueue,
    /// Transactions of :append and :r steps
    ListAppend,
    /// Transactions of :w and :r steps
    RwRegister,
    /// :add and :read, with a list of the lost and stale elements; Jepsen's set-full
    #[value(alias = "set-full")]
    Set,
    /// :append and :read of one list
    Log,
    /// :write and :read of unique values, with a list of the lost and stale ones
    Map,
    /// :add and :read of a number
    Counter,
    /// :transfer, and :read of all accounts
    Bank,
    /// :enqueue, :dequeue and :drain, in any order; Jepsen's total-queue
    #[value(alias = "total-queue")]
    Queue,
    /// :acquire, which returns a fencing token, and :release; Jepsen's fenced-lock
    #[value(alias = "fenced-lock")]
    Lock,
    /// :send and :poll of logs with offsets
    Kafka,
}

impl Model {
    /// Returns the model's name, as passed to `--model`.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no model is hidden").get_name().to_owned()
    }

    fn functions(self) -> &'static [&'static str] {
        match self {
            Model::Register => &["read", "write", "delete"],
            Model::CasRegister => &["read", "write", "delete", "cas"],
            Model::Kv => &["get", "put", "append", "read", "write", "delete", "cas"],
            Model::LinearizableSet => &["add", "read", "final-read"],
            Model::Mutex => &["acquire", "release"],
            Model::FifoQueue => &["enqueue", "dequeue", "drain"],
            Model::Bank => &["transfer"],
            Model::Kafka => &["send", "poll", "assign", "subscribe"],
            // Only a function that suggests its model matters here.
            _ => &[],
        }
    }

    /// Returns the workload, unless the model is checked by a search for an order.
    pub fn workload(self) -> Option<Workload> {
        Some(match self {
            Model::Register
            | Model::CasRegister
            | Model::Kv
            | Model::LinearizableSet
            | Model::Mutex
            | Model::FifoQueue => return None,
            Model::ListAppend => Workload::ListAppend,
            Model::RwRegister => Workload::RwRegister,
            Model::Set => Workload::Set,
            Model::Log => Workload::Log,
            Model::Map => Workload::Map,
            Model::Counter => Workload::Counter,
            Model::Bank => Workload::Bank,
            Model::Queue => Workload::Queue,
            Model::Lock => Workload::Lock,
            Model::Kafka => Workload::Kafka,
        })
    }
}

/// The meaning of `:fail` for a compare-and-set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Fail {
    /// The operation had no effect and implies nothing about the value, as in Jepsen
    #[default]
    NoEffect,
    /// The register held a different value, unless :error gives another cause
    Mismatch,
}

/// A register's initial value, in EDN.
#[derive(Clone, Debug)]
pub struct Initial(pub(super) Edn);

impl FromStr for Initial {
    type Err = String;

    fn from_str(text: &str) -> Result<Initial, String> {
        match edn::first(text) {
            Ok((value, rest)) if rest.trim().is_empty() => Ok(Initial(value)),
            _ => Err("write one EDN value, such as 0 or '\"text\"'".to_owned()),
        }
    }
}

impl Settings {
    pub(crate) fn workload(&self) -> Option<Workload> {
        self.model?.workload()
    }

    /// Returns the requested or default model. Fails if the log has an operation that the model does not support.
    pub(super) fn model_of(&self, pairs: &[Pair<'_>]) -> Result<Model, Refusal> {
        let is_kv =
            |pair: &Pair<'_>| pair.call.key.is_some() || matches!(pair.name(), "get" | "put");
        let default = if pairs.iter().any(is_kv) { Model::Kv } else { Model::CasRegister };
        let model = self.model.unwrap_or(default);
        let knows = |model: &Model, pair: &Pair<'_>| model.functions().contains(&pair.name());
        let Some(pair) = pairs.iter().find(|pair| !knows(&model, pair)) else { return Ok(model) };
        let remedy = match Model::value_variants().iter().find(|other| knows(other, pair)) {
            Some(other) => format!("pass --model {}", other.name()),
            None => format!(
                "this model supports :{}; --help lists the other models",
                model.functions().join(", :")
            ),
        };
        Err(pair.refuse(&format!("is not an operation of the model {}", model.name()), &remedy))
    }
}
