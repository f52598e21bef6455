//! Generates requests that react to a lane's previous one: a retry, or the immediate reuse of a lease id.

use mettle_checker::history::{
    LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveRequest, PutRequest, Request, Response,
};
use mettle_scenarios::tape::StepPurpose;

use super::Draw;

/// A lane's previous operation.
#[derive(Debug)]
pub(super) struct Previous {
    aim: StepPurpose,
    request: Request,
    result: Observed,
}

#[derive(Debug)]
enum Observed {
    Error,
    LeaseGranted(i64),
    LeaseGone(i64),
    Other,
}

impl Previous {
    pub(super) fn new(aim: StepPurpose, request: Request) -> Previous {
        Previous { aim, request, result: Observed::Error }
    }

    pub(super) fn on_response(&mut self, response: &Response) {
        self.result = match (&self.request, response) {
            (Request::LeaseRevoke(lease), _) => Observed::LeaseGone(lease.id),
            (_, Response::LeaseKeepAlive(lease)) if lease.ttl == 0 => Observed::LeaseGone(lease.id),
            (_, Response::LeaseTimeToLive(lease)) if lease.ttl < 0 => Observed::LeaseGone(lease.id),
            (_, Response::LeaseGrant(lease)) => Observed::LeaseGranted(lease.id),
            _ => Observed::Other,
        };
    }
}

impl Draw<'_> {
    /// Returns the request that follows `previous`, or `None` if the lane turns to something else.
    pub(super) fn follow_up(&mut self, previous: Previous) -> Option<(StepPurpose, Request)> {
        let Previous { aim, request, result } = previous;
        let next = match (result, self.stream.below(10)) {
            (Observed::Error, 0) if aim != StepPurpose::Refusal => return Some((aim, request)),
            (Observed::LeaseGone(id), 0..=3) => {
                Request::LeaseGrant(LeaseGrantRequest { id, ..self.new_lease() })
            }
            (Observed::LeaseGranted(id), 0) => Request::LeaseRevoke(LeaseRequest { id }),
            (Observed::LeaseGranted(id), 1) => {
                Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true })
            }
            (Observed::LeaseGranted(lease), 2 | 3) => {
                Request::Put(PutRequest { lease, ..self.plain_put() })
            }
            _ => return None,
        };
        Some((StepPurpose::Answer, next))
    }
}
