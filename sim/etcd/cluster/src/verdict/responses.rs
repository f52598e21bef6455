//! Counts the kinds of operations, errors and rare watch responses in a history. A kind that never occurs in a whole
//! sweep is a gap in coverage.

use std::collections::BTreeMap;

use mettle_checker::history::{
    NOT_TAKEN, Outcome, REFUSALS, Record, Request, RequestOp, Response, TxnRequest, WatchResponse,
};

/// Returns each row of the manual's recovery tables, with its counter in a verdict's `seen`.
pub fn recovery_rows() -> impl Iterator<Item = (&'static str, String)> {
    crate::action::operator::oracle::Row::ALL
        .iter()
        .map(|row| (row.text(), format!("fault {}", row.counter())))
}

/// Returns the number of occurrences of each kind. Kinds that did not occur have no entry.
pub fn seen(records: &[Record]) -> BTreeMap<String, u64> {
    let mut seen: BTreeMap<String, u64> = BTreeMap::new();
    let mut met = |name: String| *seen.entry(name).or_default() += 1;
    for record in records {
        let op = record.request.op();
        if op.is_operation() && record.outcome == Outcome::Ok {
            met(format!("op {}", op.name()));
            if let Request::Txn(txn) = &record.request {
                inside(txn, &mut met);
            }
        }
        match &record.response {
            Some(Response::Error(error)) if record.outcome == Outcome::Fail => {
                let mut known = REFUSALS.iter().chain(NOT_TAKEN);
                let known = known.any(|(_, text)| *text == error.message);
                met(if known { refusal(&error.message) } else { "never sent".to_owned() });
            }
            Some(Response::Watch(response)) => {
                for name in answers(response) {
                    met(name.to_owned());
                }
            }
            _ => {}
        }
    }
    seen
}

/// Counts the operations of a transaction, including those of nested transactions.
fn inside(txn: &TxnRequest, met: &mut impl FnMut(String)) {
    for operation in txn.success.iter().chain(&txn.failure) {
        let name = match operation {
            RequestOp::Range(_) => "range",
            RequestOp::Put(_) => "put",
            RequestOp::DeleteRange(_) => "delete_range",
            RequestOp::Txn(inner) => {
                inside(inner, met);
                "txn"
            }
        };
        met(format!("op {name} in txn"));
    }
}

/// Returns the counter name for an error message.
pub fn refusal(text: &str) -> String {
    format!("refused {text}")
}

/// The counter names of the rare watch responses.
pub const ANSWERS: [&str; 4] =
    ["watch fragment", "watch compacted", "watch refused", "watch progress"];

fn answers(response: &WatchResponse) -> Vec<&'static str> {
    let quiet = response.events.is_empty() && !response.created && !response.canceled;
    let met = [
        response.fragment,
        response.canceled && response.compact_revision != 0,
        response.created && response.canceled && response.compact_revision == 0,
        quiet && !response.fragment,
    ];
    ANSWERS.into_iter().zip(met).filter(|(_, met)| *met).map(|(name, _)| name).collect()
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{OnStream, PutRequest, PutResponse, RpcError};

    use super::*;

    #[test]
    fn responses_are_counted_by_kind() {
        let put = |id| Record::called(id, id, 1, 1, Request::Put(PutRequest::default()));
        let error = |message: &str| RpcError { code: String::new(), message: message.to_owned() };
        let on = OnStream { id: 4, process: 1, member: 1, at_ns: 1, stream: 1 };
        let part = WatchResponse { fragment: true, ..WatchResponse::default() };
        let records = [
            put(1).ok(2, Response::Put(PutResponse::default())),
            put(2).failed(2, error("etcdserver: key is not provided")),
            put(3).failed(2, error("no connection")),
            Record::watch_response(on, part),
            put(5).unknown(error("etcdserver: request timed out")),
        ];
        let seen: Vec<(String, u64)> = seen(&records).into_iter().collect();
        let expected =
            ["never sent", "op put", "refused etcdserver: key is not provided", "watch fragment"];
        assert_eq!(seen, expected.map(|name| (name.to_owned(), 1)));
    }
}
