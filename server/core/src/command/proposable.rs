//! Maps each request type that can be proposed to its command body and its response type.

use super::{
    Alarm, Applied, Attributes, AuthChange, Body, CompactRequest, CorruptAlarm, DeleteRangeRequest,
    DeleteRangeResponse, Granted, LeaseExpire, LeaseGrant, LeaseNote, LeaseRevoke, Login,
    MemberChange, PutRequest, PutResponse, Rejoin, RequestOp, TxnRequest, TxnResponse,
};

/// A request that is replicated through the log and takes effect when its entry is applied.
pub trait Proposable {
    /// The response type.
    type Answer;

    /// Returns whether the request may grow the store. A store over its quota rejects such requests.
    fn grows(&self) -> bool;

    /// Wraps the request in a command body.
    fn into_body(self) -> Body;

    /// Extracts the response from `applied`, or returns `applied` as an error if it is for another request type.
    fn answer(applied: Applied) -> Result<Self::Answer, Applied>;
}

/// Implements `Proposable`. Each row has the request type, variant, response type, and whether the store may grow.
macro_rules! proposable {
    ($($request:ident => $kind:ident($answer:ty), grows: $grows:expr;)*) => {
        $(
        impl Proposable for $request {
            type Answer = $answer;

            fn grows(&self) -> bool {
                let grows: fn(&$request) -> bool = $grows;
                grows(self)
            }

            fn into_body(self) -> Body {
                Body::$kind(self)
            }

            fn answer(applied: Applied) -> Result<$answer, Applied> {
                match applied {
                    Applied::$kind(answer) => Ok(answer),
                    other => Err(other),
                }
            }
        }
        )*

        impl Body {
            /// Returns whether the command may grow the store. A store over its quota rejects such commands.
            pub fn grows(&self) -> bool {
                match self {
                    $(Body::$kind(request) => request.grows(),)*
                    Body::Audit(_) | Body::NewHistory(..) => false,
                }
            }
        }
    };
}

proposable! {
    PutRequest => Put(PutResponse), grows: |_| true;
    DeleteRangeRequest => DeleteRange(DeleteRangeResponse), grows: |_| false;
    TxnRequest => Txn(TxnResponse), grows: TxnRequest::may_put;
    CompactRequest => Compact(i64), grows: |_| false;
    Attributes => Publish(()), grows: |_| false;
    LeaseGrant => LeaseGrant(Granted), grows: |_| true;
    LeaseRevoke => LeaseRevoke(i64), grows: |_| false;
    LeaseExpire => LeaseExpire(bool), grows: |_| false;
    LeaseNote => LeaseNote(bool), grows: |_| false;
    Rejoin => Rejoin(u64), grows: |_| false;
    Alarm => Alarm(bool), grows: |_| false;
    CorruptAlarm => Corruption(bool), grows: |_| false;
    MemberChange => Member(()), grows: |_| false;
    AuthChange => Auth(()), grows: |_| false;
    Login => Login(u64), grows: |_| false;
}

impl TxnRequest {
    /// Returns whether any branch contains a put, including nested transactions.
    fn may_put(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            RequestOp::Put(_) => true,
            RequestOp::Txn(inner) => inner.may_put(),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn txn(success: Vec<RequestOp>, failure: Vec<RequestOp>) -> TxnRequest {
        TxnRequest { compare: vec![], success, failure }
    }

    #[test]
    fn a_txn_grows_when_any_branch_inside_puts() {
        let put = PutRequest {
            key: "a".into(),
            value: "1".into(),
            lease: 0,
            prev_kv: false,
            ignore_value: false,
            ignore_lease: false,
        };
        let inside = txn(vec![], vec![RequestOp::Put(put.clone())]);
        assert!(put.grows());
        assert!(txn(vec![], vec![RequestOp::Txn(inside)]).grows());
        assert!(!txn(vec![RequestOp::Txn(txn(vec![], vec![]))], vec![]).grows());
    }

    #[test]
    fn a_response_of_another_type_is_returned_as_an_error() {
        let applied = Applied::Compact(7);
        assert_eq!(PutRequest::answer(applied.clone()), Err(applied.clone()));
        assert_eq!(CompactRequest::answer(applied), Ok(7));
    }
}
