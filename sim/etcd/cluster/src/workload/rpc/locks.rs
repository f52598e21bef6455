//! Records the writes that a scripted call of the Lock or Election service may make.

use mettle_api::{v3electionpb as election, v3lockpb as lock};
use mettle_checker::history::{Blob, PutRequest, Request, RequestOp};
use mettle_platform::transport::never_sent;
use mettle_world::member::Member;
use prost_reflect::DynamicMessage;

use super::Reply;
use crate::client::{Client, typed};
use crate::workload::access::locks::{key_of, leave};
use crate::workload::access::requests::if_created;

/// Adds the writes to the history. The result must be called with the call's reply.
pub(super) fn imply(
    client: &Client,
    at: Member,
    method: &str,
    request: &DynamicMessage,
) -> impl FnOnce(&Reply) + use<> {
    let [write, undo] = writes(method, request).map(|write| Some(client.implied(at, write?)));
    move |reply| {
        let was_sent = !reply.as_ref().is_err_and(never_sent);
        if let Some(end) = write {
            end(was_sent);
        }
        if let Some(end) = undo {
            end(was_sent && reply.is_err());
        }
    }
}

/// Returns a call's write, and the one with which it gives up.
fn writes(method: &str, request: &DynamicMessage) -> [Option<Request>; 2] {
    let put = |key: &Blob, value: &[u8], lease| PutRequest {
        key: key.clone(),
        value: value.into(),
        lease,
        ..PutRequest::default()
    };
    let join = |name: &[u8], value: &[u8], lease| {
        let key = Blob::from(&[name, &key_of("", lease)[..]].concat()[..]);
        [Some(Request::Put(put(&key, value, lease))), Some(leave(&key, None))]
    };
    let write = match method {
        "Lock" => {
            let lock::LockRequest { name, lease } = typed(request);
            return join(&name, b"", lease);
        }
        "Campaign" => {
            let election::CampaignRequest { name, lease, value } = typed(request);
            return join(&name, &value, lease);
        }
        "Unlock" => Some(leave(&typed::<lock::UnlockRequest>(request).key[..].into(), None)),
        "Proclaim" => {
            let election::ProclaimRequest { leader, value } = typed(request);
            leader.map(|leader| {
                let key = Blob::from(&leader.key[..]);
                let put = RequestOp::Put(put(&key, &value, leader.lease));
                Request::Txn(if_created(&key, leader.rev, put))
            })
        }
        "Resign" => {
            let leader = typed::<election::ResignRequest>(request).leader;
            leader.map(|leader| leave(&leader.key[..].into(), Some(leader.rev)))
        }
        _ => None,
    };
    [write, None]
}
