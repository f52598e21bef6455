//! Counts the results of workload operations for the run's minimum-activity check.

use mettle_checker::history::PlainOp;
use mettle_observe::violation::Violation;
use mettle_scenarios::checks;
use mettle_scenarios::tape::StepPurpose;

use crate::client::Called;
use crate::client::recorder::{CallResult, Count, Recorder};
use crate::generator::Operation;

/// A transaction with more operations than this counts as large.
const LARGE_TXN: usize = 64;
/// A value with more bytes than this counts as large.
const LARGE_VALUE: usize = 64 << 10;

/// Counts the result of an operation, and checks that a malformed request was rejected.
pub(super) fn count(recorder: &Recorder, at_ns: u64, operation: &Operation, called: &Called) {
    let Operation { request, patience, aim, .. } = operation;
    match (&called.ending, aim) {
        (CallResult::Answered(_), StepPurpose::Refusal) => {
            recorder.looked(checks::MALFORMED_REJECTED);
            let (op, text) = (request.op().name(), mettle_checker::display::request(request));
            let reason = format!("a malformed {op} that etcd rejects was accepted: {text:.300}");
            recorder.broken(Violation {
                rule: checks::MALFORMED_REJECTED,
                members: Vec::new(),
                reason,
                at_ns,
            });
        }
        (CallResult::Answered(_), aim) => {
            if *aim == StepPurpose::LaterPage {
                recorder.count(Count::PagesRead);
            }
            if request.ops().count() > LARGE_TXN {
                recorder.count(Count::LargeTxns);
            }
            let is_large = |op| matches!(op, PlainOp::Put(put) if put.value.len() > LARGE_VALUE);
            if request.ops().any(is_large) {
                recorder.count(Count::LargeValues);
            }
        }
        (CallResult::Refused(error), StepPurpose::Refusal) if error.code == "InvalidArgument" => {
            recorder.looked(checks::MALFORMED_REJECTED);
            recorder.count(Count::MalformedRefused);
        }
        (CallResult::Refused(error), _) if patience.hurried && error.code == "DeadlineExceeded" => {
            recorder.count(Count::HurriedLate);
        }
        (CallResult::Refused(_) | CallResult::NeverSent(_), _) => {}
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{
        Blob, Outcome, PutRequest, PutResponse, Request, RequestOp, Response, RpcError, TxnRequest,
    };
    use mettle_scenarios::tape::StepName;

    use super::*;
    use crate::generator::{CallTimeout, When};

    fn operation(request: Request, aim: StepPurpose) -> Operation {
        let name = StepName { client: 1, lane: 0, ordinal: 1 };
        let patience = CallTimeout::of(1);
        Operation { name, member: None, when: When::At(0), request, patience, aim }
    }

    fn answered() -> Called {
        let ending = CallResult::Answered(Response::Put(PutResponse::default()));
        Called { outcome: Outcome::Ok, ending }
    }

    fn refused(code: &str) -> Called {
        let error = RpcError { code: code.to_owned(), message: String::new() };
        Called { outcome: Outcome::Fail, ending: CallResult::Refused(error) }
    }

    fn put(bytes: usize) -> PutRequest {
        PutRequest { value: Blob::from(vec![7; bytes]), ..PutRequest::default() }
    }

    #[test]
    fn an_accepted_malformed_request_is_a_violation() {
        let recorder = Recorder::default();
        let malformed = operation(Request::Put(PutRequest::default()), StepPurpose::Refusal);
        count(&recorder, 5, &malformed, &refused("InvalidArgument"));
        count(&recorder, 6, &malformed, &refused("Unavailable"));
        assert_eq!(recorder.traffic().get("malformed_refused"), Some(&1));
        assert!(recorder.take_breaches().is_empty());
        count(&recorder, 7, &malformed, &answered());
        let [breach] = &recorder.take_breaches()[..] else {
            panic!("expected exactly one violation")
        };
        assert_eq!((breach.rule, breach.at_ns), (checks::MALFORMED_REJECTED, 7));
        assert!(breach.reason.starts_with("a malformed put that etcd rejects was accepted: "));
    }

    #[test]
    fn large_values_and_transactions_are_counted_on_success() {
        let recorder = Recorder::default();
        let inside = TxnRequest {
            failure: vec![RequestOp::Put(put(0)); LARGE_TXN],
            ..TxnRequest::default()
        };
        let success = vec![RequestOp::Txn(inside), RequestOp::Put(put(LARGE_VALUE + 1))];
        let large = Request::Txn(TxnRequest { success, ..TxnRequest::default() });
        let large = operation(large, StepPurpose::Answer);
        count(&recorder, 1, &large, &refused("Unavailable"));
        assert!(recorder.traffic().is_empty());
        count(&recorder, 1, &large, &answered());
        let at_limit = operation(Request::Put(put(LARGE_VALUE)), StepPurpose::Answer);
        count(&recorder, 1, &at_limit, &answered());
        let expected = [("large_txns".to_owned(), 1), ("large_values".to_owned(), 1)];
        assert_eq!(recorder.traffic(), expected.into());
    }
}
