//! Calls that change a member for good: members come and go, and alarms are raised.
//!
//! An input is a row of calls, since a learner must come before it is promoted. No input inherits members or alarms:
//! a new member takes the place of one that was changed.

use std::sync::Mutex;

use mettle_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, MemberAddResponse, MemberRemoveRequest,
};
use mettle_server::api::Refusal;
use prost::Message as _;
use tonic::Code;

use crate::given::pieces;
use crate::member::{Member, is, is_fault};

/// The methods that change members and alarms, and some that must cope with the change.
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

/// Calls of one input.
const CALLS_MAX: usize = 8;

/// Each piece is a call: its first byte says the method, and the rest is the message. Every call is answered, and no
/// refusal is the server's fault.
pub fn changes(bytes: &[u8]) {
    static UNCHANGED: Mutex<Option<Member>> = Mutex::new(None);
    let mut unchanged = UNCHANGED.lock().expect("a panic ends the process");
    let member = unchanged.take().unwrap_or_else(Member::start);
    if is_changed_by(&member, bytes) {
        member.end();
    } else {
        *unchanged = Some(member);
    }
}

/// Makes the calls of an input. Answers whether members or alarms may have changed.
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
                    "{status:?} to {path} {message:?}"
                );
                // A change that has timed out may still be made.
                is_changed |= status.code() == Code::Unavailable;
                continue;
            }
        };
        match name {
            "MemberAdd" => {
                let answer = MemberAddResponse::decode(&answer[..]).expect("an answer");
                let added = answer.member.expect("the answer has the new member");
                if !added.is_learner {
                    // The second voter never comes, so the cluster has no quorum any more.
                    return true;
                }
                ids.push(added.id);
                is_changed = true;
            }
            "MemberRemove" | "MemberUpdate" | "MemberPromote" => is_changed = true,
            "Alarm" => {
                let answer = AlarmResponse::decode(&answer[..]).expect("an answer");
                was_alarmed |= !answer.alarms.is_empty();
            }
            _ => {}
        }
    }
    is_changed || was_alarmed
}

/// The fuzzer cannot guess ids. So 1 stands for the member itself, and 2 for the first one that the input has added.
/// Answers a field with the real id, for the end of the message: the last of equal fields counts.
fn real_id(name: &str, message: &[u8], ids: &[u64]) -> Option<Vec<u8>> {
    let real = |id: u64| ids.get(usize::try_from(id.checked_sub(1)?).ok()?).copied();
    match name {
        // Each of these has the id in its first field.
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
