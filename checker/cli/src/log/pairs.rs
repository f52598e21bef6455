//! Joins each invocation with its completion, and extracts the key from `jepsen.independent`'s `[KEY VALUE]` tuples.

use std::collections::BTreeMap;

use mettle_checker::display::abridged;
use mettle_checker::display::row::Row;
use mettle_checker::history::{Op, Outcome};
use mettle_search::Call;

use super::Logged;
use super::event::{Event, EventKind};
use crate::edn::Edn;

/// Maximum number of characters shown of a value or a key.
pub(super) const SHOWN: usize = 60;
/// The first id assigned to processes with non-numeric names.
pub(super) const FIRST_NAMED_PROCESS: u64 = 1_000_000;

/// Why a log cannot be checked.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) line: u64,
    pub(crate) cause: String,
    pub(crate) remedy: String,
}

pub(super) fn refusal(event: &Event, cause: &str, remedy: &str) -> Refusal {
    Refusal { line: event.line, cause: cause.to_owned(), remedy: remedy.to_owned() }
}

/// The operations of a log.
pub(super) struct Paired<'a> {
    /// The operations, in invocation order.
    pub(super) pairs: Vec<Pair<'a>>,
    pub(super) is_keyed: bool,
    /// The number of `:info` entries that have no matching invocation.
    pub(super) skipped: u64,
}

/// One operation. Times are positions in the log.
pub(super) struct Pair<'a> {
    pub(super) call: &'a Event,
    pub(super) end: Option<&'a Event>,
    called: u64,
    ended: u64,
    process: u64,
    key: String,
    /// The invocation's value, without the key.
    pub(super) input: &'a Edn,
    /// The completion's value, without the key; `nil` if there is none.
    pub(super) output: &'a Edn,
}

pub(super) fn pair(events: &[Event]) -> Result<Paired<'_>, Refusal> {
    let mut open: BTreeMap<&Edn, usize> = BTreeMap::new();
    let mut named: BTreeMap<&Edn, u64> = BTreeMap::new();
    let (mut pairs, mut skipped) = (Vec::<Pair<'_>>::new(), 0);
    for (at, event) in (0..).zip(events).filter(|(_, event)| !event.is_of_nemesis()) {
        let wrong = |cause| Err(refusal(event, cause, "a process is sequential"));
        match (event.kind, open.remove(&event.process)) {
            (EventKind::Invoke, _) if &*event.name == "txn" => {
                let cause = "transactions (:f :txn) need a model";
                return Err(refusal(
                    event,
                    cause,
                    "pass --model list-append or --model rw-register",
                ));
            }
            (EventKind::Invoke, None) => {
                let next = FIRST_NAMED_PROCESS + named.len() as u64;
                let process = match &event.process {
                    Edn::Number(number @ 0..) => number.unsigned_abs(),
                    name => *named.entry(name).or_insert(next),
                };
                open.insert(&event.process, pairs.len());
                let key = event.key.as_deref().unwrap_or_default().to_owned();
                let (input, output) = (&event.value, &Edn::Nil);
                pairs.push(Pair {
                    call: event,
                    end: None,
                    called: at,
                    ended: at,
                    process,
                    key,
                    input,
                    output,
                });
            }
            (EventKind::Invoke, Some(_)) => {
                return wrong("an invocation before the process's previous one has completed");
            }
            (EventKind::Info, None) => skipped += 1,
            (_, Some(place)) if pairs[place].call.name == event.name => {
                let pair = &mut pairs[place];
                (pair.end, pair.ended, pair.output) = (Some(event), at, &event.value);
            }
            (_, Some(_)) => return wrong("a completion that does not match its invocation"),
            (_, None) => return wrong("a completion has no matching invocation"),
        }
    }
    let has_key_field = pairs.iter().any(|pair| pair.call.key.is_some());
    if let Some(pair) = pairs.iter().find(|pair| has_key_field && pair.call.key.is_none()) {
        return Err(pair.refuse("has no :key", "give every operation a :key, or none"));
    }
    let has_tuples = !has_key_field && has_tuples(&pairs);
    if has_tuples {
        pairs.iter_mut().try_for_each(Pair::split_key)?;
    }
    Ok(Paired { pairs, is_keyed: has_key_field || has_tuples, skipped })
}

/// Returns whether values are `[KEY VALUE]` tuples. A written value may itself be a vector, so this looks at read
/// invocations, whose value is otherwise `nil`. If the log has no reads, every value must be such a tuple.
fn has_tuples(pairs: &[Pair<'_>]) -> bool {
    let is_tuple = |pair: &Pair<'_>| {
        let is_whole = |value: &Edn| pair.name() != "cas" || value.pair().is_some();
        pair.input.pair().is_some_and(|(key, value)| *key != Edn::Nil && is_whole(value))
    };
    let mut reads = pairs.iter().filter(|pair| pair.returns_a_value()).peekable();
    if reads.peek().is_some() { reads.any(is_tuple) } else { pairs.iter().all(is_tuple) }
}

impl<'a> Pair<'a> {
    pub(super) fn name(&self) -> &'a str {
        &self.call.name
    }

    pub(super) fn outcome(&self) -> Outcome {
        match self.end.map(|end| end.kind) {
            Some(EventKind::Ok) => Outcome::Ok,
            Some(EventKind::Fail) => Outcome::Fail,
            _ => Outcome::Unknown,
        }
    }

    /// Returns the value that a write stores. Some clients choose it themselves and log it only in the completion.
    pub(super) fn argument(&self) -> &'a Edn {
        if *self.input == Edn::Nil && self.outcome() == Outcome::Ok {
            self.output
        } else {
            self.input
        }
    }

    fn returns_a_value(&self) -> bool {
        matches!(self.name(), "read" | "final-read" | "get" | "dequeue" | "drain")
    }

    fn split_key(&mut self) -> Result<(), Refusal> {
        let remedy = "either every value is [KEY VALUE], as in jepsen.independent, or none is";
        let Some((key, input)) = self.input.pair() else {
            return Err(refusal(self.call, "an operation has no key, but others have one", remedy));
        };
        (self.key, self.input) = (key.to_string(), input);
        let Some(end) = self.end else { return Ok(()) };
        match self.output.pair() {
            Some((same, output)) if same == key => self.output = output,
            Some(_) => {
                return Err(refusal(
                    end,
                    "a completion whose key differs from its invocation's",
                    remedy,
                ));
            }
            None if end.kind == EventKind::Ok => {
                return Err(refusal(
                    end,
                    "a completion has no key, but its invocation has one",
                    remedy,
                ));
            }
            // Older logs have the error in place of the value.
            None => {}
        }
        Ok(())
    }

    /// Builds an error that quotes this operation.
    pub(super) fn refuse(&self, cause: &str, remedy: &str) -> Refusal {
        let quoted = abridged(&format!(":{} {}", self.name(), self.call.value), SHOWN);
        refusal(self.call, &format!("`{quoted}` {cause}"), remedy)
    }

    /// Attaches this operation's key and times to `op`. An unknown outcome has no return time.
    pub(super) fn keyed<T>(&self, op: T) -> (String, Logged<T>) {
        let call = Call { op, call: self.called, returned: self.returned() };
        (self.key.clone(), Logged { line: self.call.line, process: self.process, call, text: None })
    }

    fn returned(&self) -> Option<u64> {
        (self.outcome() != Outcome::Unknown).then_some(self.ended)
    }

    pub(super) fn row(&self) -> Row {
        let shown = |value: &Edn| abridged(&value.to_string(), SHOWN);
        let (name, argument) = (self.name(), self.argument());
        let (op, mut ask) = match (name, argument.pair()) {
            _ if self.returns_a_value() => (Op::Range, name.to_owned()),
            ("cas", Some((from, to))) if to.pair().is_none() => {
                (Op::Txn, format!("cas {} to {}", shown(from), shown(to)))
            }
            ("acquire" | "release" | "delete", _) => (Op::Txn, name.to_owned()),
            _ => (Op::Put, format!("{name} {}", shown(argument))),
        };
        if !self.key.is_empty() {
            ask = format!("{ask} of key {}", abridged(&self.key, SHOWN));
        }
        let say = match self.outcome() {
            Outcome::Ok if self.returns_a_value() || self.output != argument => shown(self.output),
            Outcome::Ok => "done".to_owned(),
            Outcome::Fail => "failed".to_owned(),
            Outcome::Unknown => "no response".to_owned(),
        };
        Row {
            id: self.call.line,
            process: self.process,
            member: 0,
            op,
            call: self.called,
            returned: self.returned(),
            outcome: self.outcome(),
            ran_out: false,
            ask,
            say,
            revision: None,
            made: false,
            events: 0,
        }
    }
}
