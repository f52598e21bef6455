//! Reads a log for a model of `mettle-workloads`, one entry at a time, and reports its verdict.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use mettle_checker::display::{abridged, row::Row};
use mettle_checker::history::{self, Op};
use mettle_checker::{Check, Figures, Report, Skipped, Verdict, sufficient};
use mettle_workloads::{History, INITIAL_STATE, Moment, Operation, Outcome, Promises};
use serde_json::Value;

use super::pairs::{FIRST_NAMED_PROCESS, SHOWN, refusal};
use super::{Event, EventKind, Log, Nemesis, Operations, Refusal, Settings, nemesis, times};
use crate::edn::Edn;

/// A log of a workload, with what its system promises.
#[derive(Debug)]
pub(crate) struct Workload {
    history: History,
    figures: Figures,
    promises: Promises,
    verdict: OnceLock<mettle_workloads::Verdict>,
}

pub(crate) struct Reader {
    model: super::Model,
    history: History,
    figures: Figures,
    rows: Vec<Row>,
    /// The invocations of each client that have no completion yet. Only Elle's own tests have several.
    open: BTreeMap<u64, Vec<(Event, Moment)>>,
    named: BTreeMap<Edn, u64>,
    /// The entries of the nemesis, and their moments.
    nemesis: Vec<Event>,
    nemesis_moments: Vec<Moment>,
    clock: times::Clock,
    position: u64,
    last_line: u64,
    skipped: u64,
}

impl Reader {
    /// Returns `None` unless the settings name a workload.
    pub(crate) fn new(settings: &Settings) -> Option<Reader> {
        Some(Reader {
            model: settings.model?,
            history: History::of_jepsen(settings.workload()?),
            figures: Figures::default(),
            rows: Vec::new(),
            open: BTreeMap::new(),
            named: BTreeMap::new(),
            nemesis: Vec::new(),
            nemesis_moments: Vec::new(),
            clock: times::Clock::default(),
            position: 0,
            last_line: 0,
            skipped: 0,
        })
    }

    pub(crate) fn is_transactional(&self) -> bool {
        self.history.model().is_transactional()
    }

    pub(crate) fn push(&mut self, mut event: Event) -> Result<(), Refusal> {
        // Evidence identifies an entry by its line, so those that share one count on from it.
        self.last_line = event.line.max(self.last_line + 1);
        event.line = self.last_line;
        let at = Moment { order: self.position, ns: self.clock.advance(&event) };
        self.position += 1;
        if event.is_of_nemesis() && &*event.name == INITIAL_STATE {
            let (line, remedy) = (event.line, "pass --model bank".to_owned());
            let started = self.history.start_with(&event.value.into_json());
            return started.map_err(|cause| Refusal { line, cause, remedy });
        }
        if event.is_of_nemesis() {
            if event.name.starts_with("kill") || &*event.name == "crash" {
                self.history.push_crash(at);
            }
            self.nemesis.push(event);
            self.nemesis_moments.push(at);
            return Ok(());
        }
        let next_name = FIRST_NAMED_PROCESS + self.named.len() as u64;
        let process = match &event.process {
            Edn::Number(number @ 0..) => number.unsigned_abs(),
            name => *self.named.entry(name.clone()).or_insert(next_name),
        };
        let is_transactional = self.is_transactional();
        let open = self.open.entry(process).or_default();
        if event.kind == EventKind::Invoke {
            if !open.is_empty() && !is_transactional {
                let cause = "an invocation before the process's previous one has completed";
                return Err(refusal(&event, cause, "a process is sequential"));
            }
            open.push((event, at));
            return Ok(());
        }
        // Elle ignores `:f`, so a transaction may have any name.
        let has_steps = is_transactional && matches!(event.value, Edn::List(_));
        match open.pop() {
            Some((call, _)) if call.name != event.name => Err(refusal(
                &event,
                "a completion that does not match its invocation",
                "a process is sequential",
            )),
            None if event.kind == EventKind::Info && !has_steps => {
                self.skipped += 1;
                Ok(())
            }
            call => self.complete(process, call, Some((event, at))),
        }
    }

    fn complete(
        &mut self,
        process: u64,
        call: Option<(Event, Moment)>,
        end: Option<(Event, Moment)>,
    ) -> Result<(), Refusal> {
        let (first, _) = call.as_ref().or(end.as_ref()).expect("an operation has an entry");
        let (last, ended) = end.as_ref().or(call.as_ref()).expect("an operation has an entry");
        let (outcome, counter) = match last.kind {
            EventKind::Ok => (Outcome::Committed, &mut self.figures.ok),
            EventKind::Fail => (Outcome::Aborted, &mut self.figures.fail),
            EventKind::Invoke | EventKind::Info => (Outcome::Unknown, &mut self.figures.unknown),
        };
        *counter += 1;
        let line = last.line;
        let mut operation = Operation::new(first.line, process, &first.name, outcome, *ended);
        operation.commit = last.commit;
        operation.is_final = first.is_final || last.is_final;
        operation.rewinds = first.rewinds || last.rewinds;
        if let Some((call, at)) = call {
            operation.call = Some(at);
            // The completion of a transaction has all its steps.
            if !self.is_transactional() || outcome != Outcome::Committed {
                operation.input = call.value.into_json();
            }
        }
        operation.output = end.map_or(Value::Null, |(end, _)| end.value.into_json());
        let pushed = self.history.push(&operation);
        let remedy = || format!("check that the history is one of --model {}", self.model.name());
        pushed.map_err(|cause| Refusal { line, cause, remedy: remedy() })?;
        self.rows.extend((!self.is_transactional()).then(|| row_of(&operation)));
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<Log, Refusal> {
        for (process, calls) in std::mem::take(&mut self.open) {
            calls.into_iter().try_for_each(|call| self.complete(process, Some(call), None))?;
        }
        let faults = nemesis::faults(&self.nemesis);
        let moment = |index: u64| self.nemesis_moments.get(index as usize).copied();
        for Nemesis { name, start, end, .. } in &faults {
            // A fault whose name does not tell what ends it may last until the nemesis acts again.
            let is_unending = !nemesis::lasts(name) && name != "crash";
            let end = end.and_then(|end| moment(end + u64::from(is_unending)));
            self.history.push_fault(self.nemesis_moments[*start as usize], end);
        }
        let position = |index: u64| self.nemesis_moments[index as usize].order;
        let faults = faults.into_iter().map(|fault| Nemesis {
            start: position(fault.start),
            end: fault.end.map(position),
            ..fault
        });
        self.rows.sort_by_key(|row| row.call);
        Ok(Log {
            model: self.model,
            nemesis: faults.collect(),
            skipped: self.skipped,
            not_checked: Skipped::default(),
            rows: if self.is_transactional() { OnceLock::new() } else { self.rows.into() },
            operations: Operations::Workload(Box::new(Workload {
                history: self.history,
                figures: self.figures,
                promises: Promises::default(),
                verdict: OnceLock::new(),
            })),
            is_keyed: false,
            times: self.clock.finish(),
            may_start_otherwise: None,
        })
    }
}

fn row(
    id: u64,
    process: u64,
    outcome: Outcome,
    [call, end]: [u64; 2],
    ask: String,
    writes: bool,
) -> Row {
    let (outcome, say) = match outcome {
        Outcome::Committed => (history::Outcome::Ok, "done"),
        Outcome::Aborted => (history::Outcome::Fail, "failed"),
        Outcome::Unknown => (history::Outcome::Unknown, "no response"),
    };
    Row {
        id,
        process,
        member: 0,
        op: if writes { Op::Put } else { Op::Range },
        call,
        returned: (outcome != history::Outcome::Unknown).then_some(end),
        outcome,
        ran_out: false,
        ask,
        say: say.to_owned(),
        revision: None,
        made: false,
        events: 0,
    }
}

fn row_of(operation: &Operation) -> Row {
    let Operation { id, process, function, input, output, outcome, call, end, .. } = operation;
    let shown = |value: &Value| abridged(&value.to_string(), SHOWN);
    let ask =
        if input.is_null() { function.clone() } else { format!("{function} {}", shown(input)) };
    let writes = !function.ends_with("read") && function != "poll";
    let mut row =
        row(*id, *process, *outcome, [call.unwrap_or(*end).order, end.order], ask, writes);
    if *outcome == Outcome::Committed && (output != input || !writes) {
        row.say = shown(output);
    }
    row
}

impl Workload {
    pub(super) fn len(&self) -> usize {
        (self.figures.ok + self.figures.fail + self.figures.unknown) as usize
    }

    /// Returns the rows of the transactions.
    pub(super) fn rows(&self) -> Vec<Row> {
        let mut rows: Vec<Row> = self
            .history
            .transactions()
            .map(|(head, steps, writes)| {
                let span = [head.call.unwrap_or(head.end), head.end];
                row(head.id, head.process, head.outcome, span, steps, writes)
            })
            .collect();
        rows.sort_by_key(|row| row.call);
        rows
    }

    fn verdict(&self) -> &mettle_workloads::Verdict {
        self.verdict.get_or_init(|| self.history.check(&self.promises))
    }

    pub(super) fn report(&self) -> Report {
        let name = self.history.model().check_name();
        let found = self.verdict();
        let verdict = match (&found.violation, found.doubt) {
            (Some(violation), _) => {
                Verdict::broken(name, violation.reason.clone(), violation.evidence.clone())
            }
            (None, Some(doubt)) => Verdict::unknown(name, doubt.to_owned(), found.doubted.clone()),
            (None, None) => sufficient(&self.figures),
        };
        let check = Check {
            name,
            verdict: verdict.clone(),
            examined: self.figures.ok + self.figures.unknown,
        };
        Report { verdict, checks: vec![check], figures: self.figures.clone(), placed: Vec::new() }
    }
}

impl Log {
    pub(super) fn workload(&self) -> Option<&Workload> {
        if let Operations::Workload(workload) = &self.operations { Some(workload) } else { None }
    }

    /// Sets what a workload is checked against. It fails if that depends on times that the log lacks.
    pub fn promise(&mut self, promises: &Promises) -> Result<(), &'static str> {
        if promises.are_weak() && self.times.is_none() {
            return Err("not every entry has a :time, so no delay can be measured");
        }
        if let Operations::Workload(workload) = &mut self.operations {
            workload.promises = promises.clone();
            workload.verdict = OnceLock::new();
        }
        Ok(())
    }

    /// Returns the details of a workload's verdict.
    pub fn workload_verdict(&self) -> Option<&mettle_workloads::Verdict> {
        self.workload().map(Workload::verdict)
    }
}
