//! Converts a history of any format to display rows.

use crate::import::{Input, Logged, Recording};
use mettle_checker::display::row::{Row, each_of, of_record, took};
use mettle_checker::history::{History, Op, Outcome};
use mettle_search::append::AppendOp;
use mettle_search::register::RegisterOp;

/// Returns the rows of a history, in no particular order. `placed` lists the (revision, record id) of each write with
/// an unknown outcome that took effect.
pub fn rows(input: &Input, placed: &[(i64, u64)]) -> Vec<Row> {
    each(input, placed).collect()
}

/// Like [`rows`], but returns an iterator.
pub(crate) fn each<'a>(
    input: &'a Input,
    placed: &[(i64, u64)],
) -> Box<dyn Iterator<Item = Row> + 'a> {
    match input {
        Input::KeySpace(history) => Box::new(each_of(history, placed)),
        Input::Register(operations) => Box::new(operations.iter().map(register)),
        Input::Registers(operations) => {
            Box::new(operations.iter().map(|(key, logged)| registers(key, logged)))
        }
        Input::Strings(operations) => {
            Box::new(operations.iter().map(|(key, logged)| strings(key, logged)))
        }
    }
}

/// Returns the rows of `recording` with the given ids.
pub fn evidence(recording: &Recording, placed: &[(i64, u64)], ids: &[u64]) -> Vec<Row> {
    match recording {
        Recording::Etcd { history, .. } => records(history, placed, ids),
        Recording::Log(log) => {
            log.rows().iter().filter(|row| ids.contains(&row.id)).cloned().collect()
        }
    }
}

fn records(history: &History, placed: &[(i64, u64)], ids: &[u64]) -> Vec<Row> {
    let at = |id: u64| placed.iter().find(|(_, placed)| *placed == id).map(|(at, _)| *at);
    let records = history.records.iter().filter(|record| ids.contains(&record.id));
    records.map(|record| of_record(record, at(record.id).filter(|_| took(record)))).collect()
}

pub(crate) fn register(logged: &Logged<RegisterOp>) -> Row {
    let signed = |value: u64| (value as i64).to_string();
    let (op, ask, say) = match logged.call.op {
        RegisterOp::Read(seen) => {
            (Op::Range, "read".to_owned(), seen.map_or("nil".to_owned(), signed))
        }
        RegisterOp::Write(value) => {
            (Op::Put, format!("write {}", signed(value)), "done".to_owned())
        }
        RegisterOp::Cas(from, to) => {
            (Op::Txn, format!("cas {} to {}", signed(from), signed(to)), "done".to_owned())
        }
        RegisterOp::FailedCas(from) => {
            (Op::Txn, format!("cas from {}", signed(from)), "found another value".to_owned())
        }
    };
    logged_row(logged, op, ask, say)
}

pub(crate) fn registers(key: &str, logged: &Logged<RegisterOp>) -> Row {
    let row = register(logged);
    Row { ask: format!("{} of key {key}", row.ask), ..row }
}

pub(crate) fn strings(key: &str, logged: &Logged<AppendOp>) -> Row {
    let text = logged.text.as_deref().unwrap_or("");
    let (op, ask, say) = match &logged.call.op {
        AppendOp::Get(_) => (Op::Range, format!("get {key}"), format!("\"{text}\"")),
        AppendOp::Put(_) => (Op::Put, format!("put {key}=\"{text}\""), "done".to_owned()),
        AppendOp::Append(_) => (Op::Txn, format!("append {key} \"{text}\""), "done".to_owned()),
    };
    logged_row(logged, op, ask, say)
}

fn logged_row<T>(logged: &Logged<T>, op: Op, ask: String, say: String) -> Row {
    let call = &logged.call;
    let known = call.returned.is_some();
    Row {
        id: logged.line,
        process: logged.process,
        member: 0,
        op,
        call: call.call,
        returned: call.returned,
        outcome: if known { Outcome::Ok } else { Outcome::Unknown },
        ran_out: false,
        ask,
        say: if known { say } else { "no response".to_owned() },
        revision: None,
        made: false,
        events: 0,
    }
}
