//! Converts the log entries of format 1.

use bytes::Bytes;
use mettle_core::command::{
    Attributes, Body, Command, CompactRequest, DeleteRangeRequest, DigestReport, Header,
    ProposalId, PutRequest, TxnRequest,
};
use mettle_core::consensus::types::{Entry, Index, Payload, Term};
use mettle_core::identity::BootId;
use serde::Deserialize;

/// The incarnation of every converted member. An incarnation identifies one lifetime of a member's log; it is stored in
/// the log and in the member's published attributes.
///
/// Members must agree on it without communicating, so it is a constant. With a published incarnation, peers detect a
/// member that loses its disk before its first start in the new format.
pub(super) const INCARNATION: BootId = BootId { incarnation: 1, boot: 1 };

/// Returns the proposal id for the converted entry at `index`. It uses member id 0, which no real member has.
///
/// Format 1 did not record applied proposals, and its log may be compacted. With one id per index, a state's
/// deduplication window can be derived from its applied index alone.
pub(super) fn proposal_id(index: Index) -> ProposalId {
    ProposalId { member: 0, boot: 0, sequence: index }
}

#[derive(Deserialize)]
pub(super) struct OldEntry {
    term: Term,
    pub(super) index: Index,
    payload: OldPayload,
}

/// Format 1 also defined a membership change, but never wrote one.
#[derive(Deserialize)]
enum OldPayload {
    Empty,
    Command(Bytes),
}

/// Client requests have the same encoding in both formats.
#[derive(Deserialize)]
enum OldBody {
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    Compact(CompactRequest),
    Publish(OldAttributes),
}

#[derive(Deserialize)]
pub(super) struct OldAttributes {
    member: u64,
    name: String,
    client_urls: Vec<String>,
}

impl OldEntry {
    pub(super) fn convert(self) -> Result<Entry, String> {
        let OldEntry { term, index, payload } = self;
        let body = match payload {
            // An empty entry has no proposal id and would leave a gap in the deduplication window, so use a no-op.
            OldPayload::Empty => Body::Audit(DigestReport::filler(0)),
            OldPayload::Command(bytes) => {
                let (_member, _sequence, body) =
                    postcard::from_bytes::<(u64, u64, OldBody)>(&bytes)
                        .map_err(|error| format!("cannot decode entry {index}: {error}"))?;
                body.convert()
            }
        };
        let command = Command { header: Header::of(proposal_id(index)), body };
        Ok(Entry { term, index, payload: Payload::Command(command.encode()) })
    }
}

impl OldBody {
    fn convert(self) -> Body {
        match self {
            OldBody::Put(request) => Body::Put(request),
            OldBody::DeleteRange(request) => Body::DeleteRange(request),
            OldBody::Txn(request) => Body::Txn(request),
            OldBody::Compact(request) => Body::Compact(request),
            OldBody::Publish(attributes) => Body::Publish(attributes.convert()),
        }
    }
}

impl OldAttributes {
    pub(super) fn convert(self) -> Attributes {
        let OldAttributes { member, name, client_urls } = self;
        Attributes { member, name, client_urls, life: INCARNATION }
    }
}
