//! Parses one JSON line into a record, decoding its request and response according to `op`.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::quoted_numbers::from_str;
use super::validate::{Problem, problem, valid};
use super::{Op, Outcome, Record, Request, Response, RpcError};

/// Formats a serde error without its line number, which is always 1 because lines are parsed separately.
pub(super) fn describe(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.rfind(" at line ") {
        Some(at) => format!("{} (column {})", &text[..at], error.column()),
        None => text,
    }
}

/// The JSON form of a record. The request and response stay unparsed until `op` is known. This type's name appears
/// in serde's error messages.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Wire<'a> {
    id: u64,
    process: u64,
    #[serde(default)]
    member: u64,
    #[serde(default)]
    connection: u64,
    #[serde(borrow)]
    op: Cow<'a, str>,
    call_ns: u64,
    #[serde(default)]
    return_ns: Option<u64>,
    outcome: Outcome,
    #[serde(borrow, default)]
    request: Option<&'a RawValue>,
    #[serde(borrow, default)]
    response: Option<&'a RawValue>,
}

/// Parses a record's request and response, and validates the record.
pub(super) fn parse(wire: &Wire<'_>) -> Result<Record, Problem> {
    let Some(op) = Op::ALL.into_iter().find(|op| op.name() == wire.op) else {
        let known: Vec<_> = Op::ALL.iter().map(|op| op.name()).collect();
        return Err(Problem {
            cause: format!("unknown op {:?}, expected one of {}", wire.op, known.join(", ")),
            remedy: "correct the op, or remove the line",
        });
    };
    let request = request(op, wire.request)?;
    let response = match wire.response {
        None => None,
        Some(raw) if raw.get() == "null" => None,
        Some(raw) => Some(response(op, raw)?),
    };
    let record = Record {
        id: wire.id,
        process: wire.process,
        member: wire.member,
        connection: wire.connection,
        call_ns: wire.call_ns,
        return_ns: wire.return_ns,
        outcome: wire.outcome,
        request,
        response,
    };
    valid(&record).map(|()| record)
}

fn request(op: Op, raw: Option<&RawValue>) -> Result<Request, Problem> {
    let text = raw.map_or("{}", RawValue::get);
    let parsed = match op {
        Op::Range => from_str(text).map(Request::Range),
        Op::Put => from_str(text).map(Request::Put),
        Op::DeleteRange => from_str(text).map(Request::DeleteRange),
        Op::Txn => from_str(text).map(Request::Txn),
        Op::Compact => from_str(text).map(Request::Compact),
        Op::WatchCreate => from_str(text).map(Request::WatchCreate),
        Op::WatchCancel => from_str(text).map(Request::WatchCancel),
        Op::WatchProgress => from_str(text).map(Request::WatchProgress),
        Op::WatchResponse => from_str(text).map(Request::WatchResponse),
        Op::WatchEnd => from_str(text).map(Request::WatchEnd),
        Op::Quiesced => from_str(text).map(Request::Quiesced),
        Op::LeaseGrant => from_str(text).map(Request::LeaseGrant),
        Op::LeaseRevoke => from_str(text).map(Request::LeaseRevoke),
        Op::LeaseKeepAlive => from_str(text).map(Request::LeaseKeepAlive),
        Op::LeaseTimeToLive => from_str(text).map(Request::LeaseTimeToLive),
        Op::LeaseLeases => from_str(text).map(Request::LeaseLeases),
    };
    parsed.map_err(|error| {
        problem(
            format!("invalid request for op {}: {}", op.name(), describe(&error)),
            "use etcd's field names, see docs/checker.md",
        )
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ErrorWire {
    error: RpcError,
}

fn response(op: Op, raw: &RawValue) -> Result<Response, Problem> {
    let text = raw.get();
    // Peek at the first field: trying to parse every response as an error first would be too slow.
    let inside = text.trim_start().strip_prefix('{').unwrap_or("").trim_start();
    if inside.starts_with("\"error\"")
        && let Ok(wire) = serde_json::from_str::<ErrorWire>(text)
    {
        return Ok(Response::Error(wire.error));
    }
    let parsed = match op {
        Op::Range => from_str(text).map(Response::Range),
        Op::Put => from_str(text).map(Response::Put),
        Op::DeleteRange => from_str(text).map(Response::DeleteRange),
        Op::Txn => from_str(text).map(Response::Txn),
        Op::Compact => from_str(text).map(Response::Compact),
        Op::LeaseGrant => from_str(text).map(Response::LeaseGrant),
        Op::LeaseRevoke => from_str(text).map(Response::LeaseRevoke),
        Op::LeaseKeepAlive => from_str(text).map(Response::LeaseKeepAlive),
        Op::LeaseTimeToLive => from_str(text).map(Response::LeaseTimeToLive),
        Op::LeaseLeases => from_str(text).map(Response::LeaseLeases),
        Op::WatchResponse => from_str(text).map(Response::Watch),
        Op::WatchCreate | Op::WatchCancel | Op::WatchProgress | Op::WatchEnd => {
            return Err(problem(
                format!("op {} cannot have a response", op.name()),
                "record the server's messages as watch_response lines",
            ));
        }
        Op::Quiesced => {
            return Err(problem("op quiesced cannot have a response", "remove the response"));
        }
    };
    parsed.map_err(|error| {
        problem(
            format!("invalid response for op {}: {}", op.name(), describe(&error)),
            "use etcd's field names, see docs/checker.md",
        )
    })
}
