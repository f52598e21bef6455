//! The register model for arbitrary values.

use mettle_checker::anomaly::{GARBAGE_READ, NOT_LINEARIZABLE, STALE_READ};
use mettle_checker::history::Outcome;
use mettle_search::Call;
use mettle_search::register::{Register, RegisterOp};

use super::Keyed;
use super::pairs::{Pair, Refusal};
use super::search::Explained;
use super::settings::{Fail, Settings};
use super::values::{NIL, Values};

/// Converts a log to register operations, and returns them with the initial value.
pub(super) fn convert(
    pairs: &[Pair<'_>],
    settings: &Settings,
    values: &mut Values,
) -> Result<(Keyed<RegisterOp>, Option<u64>), Refusal> {
    let mut all = Vec::new();
    for pair in pairs {
        let op = match pair.name() {
            "read" | "get" => RegisterOp::Read(Some(values.number(pair.output))),
            "write" | "put" => RegisterOp::Write(values.number(pair.argument())),
            "delete" => RegisterOp::Write(NIL),
            "cas" => {
                let remedy = "write [OLD NEW], or [KEY [OLD NEW]] if values have keys";
                let both = pair
                    .argument()
                    .pair()
                    .ok_or_else(|| pair.refuse("lacks two values", remedy))?;
                RegisterOp::Cas(values.number(both.0), values.number(both.1))
            }
            _ => {
                return Err(pair.refuse(
                    "is supported only in logs of string gets, puts and appends",
                    "check it with another tool",
                ));
            }
        };
        match (pair.outcome(), op) {
            (Outcome::Fail, RegisterOp::Cas(from, _)) if found_another_value(pair, settings) => {
                all.push(pair.keyed(RegisterOp::FailedCas(from)));
            }
            (Outcome::Fail, _) | (Outcome::Unknown, RegisterOp::Read(_)) => {}
            (_, op) => all.push(pair.keyed(op)),
        }
    }
    let initial = settings.initial.as_ref().map_or(NIL, |initial| values.number(&initial.0));
    let names_nil = |op: &RegisterOp| match *op {
        RegisterOp::Read(_) => false,
        RegisterOp::Write(value) | RegisterOp::FailedCas(value) => value == NIL,
        RegisterOp::Cas(from, to) => from == NIL || to == NIL,
    };
    if initial != NIL || all.iter().any(|(_, logged)| names_nil(&logged.call.op)) {
        return Ok((all, Some(initial)));
    }
    // No operation writes or compares with `nil`, so represent it as the empty register, which `Input` requires.
    for (_, logged) in &mut all {
        if logged.call.op == RegisterOp::Read(Some(NIL)) {
            logged.call.op = RegisterOp::Read(None);
        }
    }
    Ok((all, None))
}

fn found_another_value(pair: &Pair<'_>, settings: &Settings) -> bool {
    // Older logs have the error in place of the value.
    let has_other_cause =
        pair.end.is_some_and(|end| end.has_other_error) || pair.output != pair.input;
    settings.fail == Fail::Mismatch && !has_other_cause
}

impl Explained for Register {
    fn starts(&self, calls: &[Call<RegisterOp>]) -> Vec<Register> {
        let mut starts = Register::everywhere(calls);
        starts[0] = self.clone();
        if starts.len() > 1 && self.initial.is_some() {
            starts.push(self.clone());
        }
        starts
    }

    fn anomaly(&self, calls: &[Call<RegisterOp>], ops: &[usize]) -> &'static str {
        let Some(last) = ops.last().map(|op| &calls[*op]) else { return NOT_LINEARIZABLE };
        let writes = |call: &Call<RegisterOp>, seen| {
            matches!(call.op, RegisterOp::Write(value) | RegisterOp::Cas(_, value) if Some(value) == seen)
                && last.returned.is_some_and(|at| call.call < at)
        };
        let replaces =
            |op: &&usize, old| matches!(calls[**op].op, RegisterOp::Cas(from, _) if from == old);
        match last.op {
            RegisterOp::Read(seen)
                if seen == self.initial || calls.iter().any(|it| writes(it, seen)) =>
            {
                STALE_READ
            }
            RegisterOp::Read(_) => GARBAGE_READ,
            RegisterOp::Cas(from, _) if ops.iter().filter(|op| replaces(op, from)).count() > 1 => {
                "lost update"
            }
            _ => NOT_LINEARIZABLE,
        }
    }
}
