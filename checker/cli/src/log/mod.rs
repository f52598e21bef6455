//! Checks Jepsen-style logs (time-ordered invocations and completions) against a sequential model.
//!
//! `pairs` joins each invocation with its completion and extracts the key. Each model has a module that converts the
//! pairs to its operations and classifies violations. `search` checks one key, and `keys` all of them.
//! `workload` reads the models that need no search.

mod event;
pub(crate) mod keys;
mod mutex;
mod nemesis;
mod pairs;
mod queue;
mod register;
pub(crate) mod search;
mod set;
mod settings;
mod strings;
mod times;
mod unread;
mod values;
mod versioned;
pub(crate) mod workload;

use std::sync::OnceLock;

use mettle_checker::display::row::Row;
use mettle_checker::history::Outcome;
use mettle_checker::{Figures, Options, Report, Skipped, Verdict};
use mettle_search::Call;
use mettle_search::append::{Append, AppendOp};
use mettle_search::register::{Register, RegisterOp};

pub(crate) use event::{Event, EventKind};
use keys::by_key;
pub use nemesis::Nemesis;
pub(crate) use pairs::Refusal;
use pairs::{Pair, Paired};
use search::searched;
pub use settings::{Fail, Initial, Model, Settings};
use values::Values;

/// An operation with the log line of its invocation.
#[derive(Clone, Debug)]
pub struct Logged<Op> {
    /// The 1-based line number in the file.
    pub line: u64,
    /// The process.
    pub process: u64,
    /// The operation with its call and return times.
    pub call: Call<Op>,
    /// The string that was read or written (only its end, if it is long); `None` for numbers.
    pub text: Option<Box<str>>,
}

/// Operations with their keys.
type Keyed<Op> = Vec<(String, Logged<Op>)>;

/// A log's operations, converted for its model. Omits those that neither changed nor observed anything.
#[derive(Debug)]
pub(crate) enum Operations {
    /// Register operations and the initial value. A mutex is also represented as a register.
    Register(Keyed<RegisterOp>, Option<u64>),
    Versioned(Keyed<versioned::Access>),
    Strings(Keyed<AppendOp>),
    Set(Keyed<set::SetOp>),
    Queue(Keyed<queue::QueueOp>),
    Workload(Box<workload::Workload>),
}

impl Operations {
    fn unread_writes(&self) -> usize {
        match self {
            Operations::Register(all, _) => unread::writes(all),
            Operations::Versioned(all) => unread::writes(all),
            Operations::Strings(all) => unread::writes(all),
            Operations::Set(all) => unread::writes(all),
            Operations::Queue(all) => unread::enqueues(all),
            Operations::Workload(_) => 0,
        }
    }
}

/// A parsed Jepsen-style log.
#[derive(Debug)]
pub struct Log {
    /// The model that the log is checked against.
    pub model: Model,
    /// The faults that the nemesis injected.
    pub nemesis: Vec<Nemesis>,
    /// The number of `:info` entries that were skipped because they complete no invocation.
    pub skipped: u64,
    /// What the model checks only in part.
    pub not_checked: Skipped,
    pub(crate) operations: Operations,
    pub(crate) is_keyed: bool,
    /// The time of each position in the log, if its entries have times (ns).
    pub(crate) times: Option<Vec<u64>>,
    /// The display rows of all operations, including failed ones, in call order. Those of transactions are made on demand.
    rows: OnceLock<Vec<Row>>,
    /// The register's values, for suggesting `--initial`. `None` if that option was given or does not apply.
    may_start_otherwise: Option<Values>,
}

impl Log {
    pub(crate) fn new(events: &[Event], settings: &Settings) -> Result<Log, Refusal> {
        let Paired { pairs, is_keyed, skipped } = pairs::pair(events)?;
        let model = settings.model_of(&pairs)?;
        let mut values = Values::default();
        let operations = match model {
            Model::Kv if strings::fits(&pairs) => Operations::Strings(strings::convert(&pairs)?),
            Model::Register | Model::CasRegister | Model::Kv if versioned::fits(&pairs) => {
                Operations::Versioned(versioned::convert(&pairs, &mut values)?)
            }
            Model::Register | Model::CasRegister | Model::Kv => {
                let (all, initial) = register::convert(&pairs, settings, &mut values)?;
                Operations::Register(all, initial)
            }
            Model::Mutex => Operations::Register(mutex::convert(&pairs), Some(mutex::FREE)),
            Model::LinearizableSet => Operations::Set(set::convert(&pairs, &mut values)?),
            Model::FifoQueue => Operations::Queue(queue::convert(&pairs, &mut values)?),
            _ => unreachable!("a workload has its own reader"),
        };
        let is_register = matches!(operations, Operations::Register(..)) && model != Model::Mutex;
        if settings.initial.is_some() && !is_register {
            let cause = "--initial applies only to plain registers (no versions or appends)";
            return Err(Refusal {
                line: 1,
                cause: cause.to_owned(),
                remedy: "leave it out".to_owned(),
            });
        }
        let drains = pairs.iter().filter(|it| it.name() == "drain" && it.outcome() == Outcome::Ok);
        Ok(Log {
            model,
            nemesis: nemesis::faults(events),
            skipped,
            not_checked: Skipped::of_drains(drains.count())
                .with_unread_writes(operations.unread_writes()),
            operations,
            is_keyed,
            times: times::of(events),
            rows: pairs.iter().map(Pair::row).collect::<Vec<_>>().into(),
            may_start_otherwise: (is_register && settings.initial.is_none()).then_some(values),
        })
    }

    /// Returns the display rows of all operations, in call order.
    pub fn rows(&self) -> &[Row] {
        self.rows.get_or_init(|| self.workload().map(workload::Workload::rows).unwrap_or_default())
    }

    pub(crate) fn len(&self) -> usize {
        self.workload().map_or_else(|| self.rows().len(), workload::Workload::len)
    }

    /// Checks that the operations on each key are linearizable, or applies the rules of a workload.
    pub fn check(&self, options: &Options) -> Report {
        let (mut verdict, steps) = match &self.operations {
            Operations::Register(all, initial) => self.check_register(all, *initial, options),
            Operations::Versioned(all) => {
                self.each_key(all, options, searched(versioned::Versioned))
            }
            Operations::Strings(all) => self.each_key(all, options, searched(Append)),
            Operations::Set(all) => self.each_key(all, options, set::check),
            Operations::Queue(all) => self.each_key(all, options, searched(queue::Queue)),
            Operations::Workload(workload) => return workload.report(),
        };
        if let Verdict::Broken(violation) = &mut verdict {
            violation.reason.extend(self.initial_value_hint(&violation.evidence, options));
        }
        let count =
            |outcome| self.rows().iter().filter(|row| row.outcome == outcome).count() as u64;
        let [ok, fail, unknown] = [Outcome::Ok, Outcome::Fail, Outcome::Unknown].map(count);
        search::report(verdict, Figures { ok, fail, unknown, steps, ..Figures::default() })
    }

    fn check_register(
        &self,
        all: &Keyed<RegisterOp>,
        initial: Option<u64>,
        options: &Options,
    ) -> (Verdict, u64) {
        if self.model == Model::Mutex {
            return self.each_key(all, options, mutex::check);
        }
        self.each_key(all, options, searched(Register { initial }))
    }

    fn each_key<Op: Clone>(
        &self,
        all: &Keyed<Op>,
        options: &Options,
        check: impl search::CheckKey<Op>,
    ) -> (Verdict, u64) {
        let row = |_: &str, logged: &Logged<Op>| {
            self.rows()[self.rows().partition_point(|row| row.call < logged.call.call)].clone()
        };
        by_key(all.iter().map(|(key, logged)| (&key[..], logged)), options, row, check)
    }

    /// Suggests `--initial` if the violation goes away when the register starts with the value that was observed.
    fn initial_value_hint(&self, evidence: &[u64], options: &Options) -> Option<String> {
        const STEPS: u64 = 1_000_000;
        let (Some(values), Operations::Register(all, _)) =
            (&self.may_start_otherwise, &self.operations)
        else {
            return None;
        };
        let line = *evidence.last()?;
        let (RegisterOp::Read(Some(value)) | RegisterOp::Cas(value, _)) =
            all.iter().find(|(_, logged)| logged.line == line)?.1.call.op
        else {
            return None;
        };
        let options = Options { steps: options.steps.min(STEPS), ..*options };
        let is_explained = match self.check_register(all, Some(value), &options).0 {
            Verdict::Legal => true,
            Verdict::Broken(other) => {
                other.evidence.iter().any(|it| *it > line) && !other.evidence.contains(&line)
            }
            Verdict::Unknown(_) => false,
        };
        let value = values.name(value);
        is_explained.then(|| format!("; if the register starts at {value}, pass --initial {value}"))
    }
}
