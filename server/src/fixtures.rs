//! Values that several unit tests start from.
#![cfg_attr(madsim, allow(dead_code, reason = "the tests that open files need a real disk"))]

use bytes::Bytes;
use mettle_core::command::{Body, Command, Header, ProposalId, PutRequest};
use mettle_core::consensus::types::{Entry, Payload};
use mettle_core::identity::Identity;
use mettle_core::limits::StoreLimits;

pub(crate) const IDENTITY: Identity = Identity { cluster_id: 0xc1, member_id: 0xa };

/// Limits with which a few writes fill several segments.
pub(crate) const TINY: StoreLimits = StoreLimits {
    compaction_step_records: 3,
    values_bytes: 2 << 10,
    unstored_bytes: 200,
    segment_bytes: 1 << 10,
    ..StoreLimits::USUAL
};

/// Returns a log entry that carries `body`.
pub(crate) fn entry(index: u64, body: Body) -> Entry {
    let id = ProposalId { member: IDENTITY.member_id, boot: 1, sequence: index };
    let command = Command { header: Header::of(id), body };
    Entry { term: 1, index, payload: Payload::Command(command.encode()) }
}

pub(crate) fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        lease: 0,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
    }
}
