//! Fuzzes the calls that change a member permanently: membership changes and alarms.
//!
//! An input is a sequence of calls, since a learner must be added before it can be promoted. A member that was changed
//! is replaced by a fresh one, so that no input inherits members or alarms.

use std::sync::Mutex;

use mettle_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, MemberAddResponse, MemberRemoveRequest,
};
use mettle_server::api::Refusal;
use prost::Message as _;
use tonic::Code;

use crate::support::pieces;
use crate::member::{Member, is, is_fault};

/// The methods that change members or alarms, and some whose behaviour depends on those changes.
pub(crate) const CHANGES: [&str; 11] = [
    "/etcdserverpb.Cluster/MemberAdd",
    "/etcdserverpb.Cluster/MemberRemove",
    "/etcdserverpb.Cluster/MemberUpdate",
    "/etcdserverpb.Cluster/MemberPromote",
    "/etcdserverpb.Maintenance/Alarm",
    "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Maintenance/MoveLeader",
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/Defragment",
    "/etcdserverpb.Maintenance/Snapshot",
    "/etcdserverpb.KV/Put",
];

/// Maximum number of calls per input.
const CALLS_MAX: usize = 8;

/// Makes one call for each length-prefixed chunk: a byte that selects the method, then the message. Every call must
/// complete without an internal server error.
pub fn changes(bytes: &[u8]) {
    static UNCHANGED: Mutex<Option<Member>> = Mutex::new(None);
    let mut unchanged = UNCHANGED.lock().expect("lock poisoned");
    let member = unchanged.take().unwrap_or_else(Member::start);
    if is_changed_by(&member, bytes) {
        member.end();
    } else {
        *unchanged = Some(member);
    }
}

/// Makes the calls of one input, and returns whether the membership or alarms may have changed.
fn is_changed_by(member: &Member, bytes: &[u8]) -> bool {
    let mut ids = vec![member.id];
    let (mut is_changed, mut was_alarmed) = (false, false);
    for (method, message) in pieces(bytes).filter_map(<[u8]>::split_first).take(CALLS_MAX) {
        let path = CHANGES[usize::from(*method) % CHANGES.len()];
        let name = path.rsplit('/').next().unwrap_or_default();
        let message = [message, &real_id(name, message, &ids).unwrap_or_default()[..]].concat();
        let answer = match member.ask(path, std::slice::from_ref(&message)) {
            Ok(answers) => answers.into_iter().next().unwrap_or_default(),
            Err(status) => {
                let is_asked_for = was_alarmed && is(&status, Refusal::Corrupt);
                assert!(
                    is_asked_for || !is_fault(path, &status),
                    "internal error {status:?} from {path} for {message:?}"
                );
                // A change that timed out may still be applied.
                is_changed |= status.code() == Code::Unavailable;
                continue;
            }
        };
        match name {
            "MemberAdd" => {
                let answer = MemberAddResponse::decode(&answer[..]).expect("decode the response");
                let added = answer.member.expect("the response contains the new member");
                if !added.is_learner {
                    // The added voter never starts, so the cluster has lost its quorum.
                    return true;
                }
                ids.push(added.id);
                is_changed = true;
            }
            "MemberRemove" | "MemberUpdate" | "MemberPromote" => is_changed = true,
            "Alarm" => {
                let answer = AlarmResponse::decode(&answer[..]).expect("decode the response");
                was_alarmed |= !answer.alarms.is_empty();
            }
            _ => {}
        }
    }
    is_changed || was_alarmed
}

/// Maps small member ids to real ones, which the fuzzer cannot guess: 1 is the member itself, 2 the first one added.
/// Returns an encoded id field to append to the message; in protobuf, the last occurrence of a field wins.
fn real_id(name: &str, message: &[u8], ids: &[u64]) -> Option<Vec<u8>> {
    let real = |id: u64| ids.get(usize::try_from(id.checked_sub(1)?).ok()?).copied();
    match name {
        // Each of these requests has the member id in field 1.
        "MemberRemove" | "MemberUpdate" | "MemberPromote" | "MoveLeader" => {
            let id = real(MemberRemoveRequest::decode(message).ok()?.id)?;
            Some(MemberRemoveRequest { id }.encode_to_vec())
        }
        "Alarm" => {
            let member_id = real(AlarmRequest::decode(message).ok()?.member_id)?;
            Some(AlarmRequest { member_id, ..AlarmRequest::default() }.encode_to_vec())
        }
        _ => None,
    }
}
