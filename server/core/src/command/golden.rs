//! Golden encodings of version 2 commands. Existing logs contain these bytes, so any change needs a new version.

use std::net::SocketAddr;

use bytes::Bytes;

use super::{
    Alarm, Attributes, Body, Command, CompactRequest, Compare, CompareResult, CompareTarget,
    CorruptAlarm, DeleteRangeRequest, DigestReport, Header, KeyRange, LeaseExpire, LeaseGrant,
    LeaseNote, LeaseRevoke, LeaseVersion, MemberChange, MemberChangeKind, MemberRecord, ProposalId,
    PutRequest, RangeRequest, Rejoin, RequestOp, RevisionSkip, SortOrder, SortTarget, TxnRequest,
};
use crate::identity::BootId;

/// Asserts that `value` encodes to `bytes` and that `bytes` decode to `value`.
#[track_caller]
fn pinned<T>(value: T, bytes: &[u8])
where
    T: serde::Serialize + serde::de::DeserializeOwned + PartialEq + std::fmt::Debug + 'static,
{
    assert_eq!(postcard::to_stdvec(&value).unwrap(), bytes, "{value:?}");
    assert_eq!(postcard::from_bytes::<T>(bytes).unwrap(), value);
    if let Some(body) = (&value as &dyn std::any::Any).downcast_ref::<Body>() {
        let command = Command { header: Header::of(ProposalId::default()), body: body.clone() };
        let is_write = body.is_write() || matches!(body, Body::Auth(_));
        assert_eq!(Command::is_client_write(&command.encode()), is_write, "{body:?}");
        // Every release must reject the same entries during NOSPACE, or the members of a mixed cluster diverge.
        let grows = match body {
            Body::Txn(txn) => {
                txn.success.iter().chain(&txn.failure).any(|op| matches!(op, RequestOp::Put(_)))
            }
            body => matches!(body, Body::Put(_) | Body::LeaseGrant(_)),
        };
        assert_eq!(body.grows(), grows, "{body:?}");
    }
}

fn range() -> KeyRange {
    KeyRange { key: Bytes::from_static(&[7]), range_end: Bytes::from_static(&[9]) }
}

#[test]
fn a_whole_command_keeps_its_bytes() {
    let id = ProposalId { member: 1, boot: 2, sequence: 3 };
    let header = Header { id, user: "u".to_owned(), auth_revision: 4 };
    let body = Body::Compact(CompactRequest { revision: 4, physical: true });
    let command = Command { header, body };
    let image: &[u8] = &[2, 0x9a, 0x9d, 0x12, 0xc4, 1, 2, 3, 1, b'u', 4, 3, 8, 1];
    assert_eq!(&command.encode()[..], image);
    assert_eq!(Command::decode(image), Ok(command));
}

#[test]
fn commands_about_keys_keep_their_bytes() {
    let put = |flag: u8| PutRequest {
        key: Bytes::from_static(&[7]),
        value: Bytes::from_static(&[8]),
        lease: 3,
        prev_kv: flag == 0,
        ignore_value: flag == 1,
        ignore_lease: flag == 2,
    };
    pinned(Body::Put(put(0)), &[0, 1, 7, 1, 8, 6, 1, 0, 0]);
    pinned(RequestOp::Put(put(1)), &[1, 1, 7, 1, 8, 6, 0, 1, 0]);
    let delete = DeleteRangeRequest { range: range(), prev_kv: true };
    pinned(Body::DeleteRange(delete.clone()), &[1, 1, 7, 1, 9, 1]);
    let read = RangeRequest {
        range: range(),
        limit: 1,
        revision: 2,
        sort: Some((SortTarget::Value, SortOrder::Descend)),
        serializable: false,
        keys_only: true,
        count_only: false,
        min_mod_revision: 3,
        max_mod_revision: 4,
        min_create_revision: 5,
        max_create_revision: 6,
    };
    pinned(RequestOp::Range(read), &[0, 1, 7, 1, 9, 2, 4, 1, 4, 2, 0, 1, 0, 6, 8, 10, 12]);
    let target = CompareTarget::Value(Bytes::from_static(&[8]));
    let inner = TxnRequest { compare: vec![], success: vec![], failure: vec![] };
    let txn = TxnRequest {
        compare: vec![Compare { range: range(), result: CompareResult::Equal, target }],
        success: vec![RequestOp::DeleteRange(delete)],
        failure: vec![RequestOp::Txn(inner)],
    };
    pinned(Body::Txn(txn), &[2, 1, 1, 7, 1, 9, 0, 3, 1, 8, 1, 2, 1, 7, 1, 9, 1, 1, 3, 0, 0, 0]);
    pinned([CompareResult::Greater, CompareResult::Less, CompareResult::NotEqual], &[1, 2, 3]);
    let targets = [
        CompareTarget::Version(5),
        CompareTarget::Create(5),
        CompareTarget::Mod(5),
        CompareTarget::Lease(5),
    ];
    pinned(targets, &[0, 10, 1, 10, 2, 10, 4, 10]);
}

#[test]
fn commands_about_leases_keep_their_bytes() {
    let seen = LeaseVersion { granted: 7, noted: 8 };
    pinned(Body::LeaseGrant(LeaseGrant { id: 1, ttl: 2 }), &[7, 2, 4]);
    pinned(Body::LeaseRevoke(LeaseRevoke { id: 1 }), &[8, 2]);
    pinned(Body::LeaseExpire(LeaseExpire { id: 1, seen, term: 9 }), &[9, 2, 7, 8, 9]);
    let note = LeaseNote { remaining: vec![(1, seen, 3)], term: 9 };
    pinned(Body::LeaseNote(note), &[10, 1, 2, 7, 8, 6, 9]);
}

#[test]
fn commands_about_members_keep_their_bytes() {
    let (member, life) = (9, BootId { incarnation: 7, boot: 8 });
    let (name, urls) = ("m".to_owned(), vec!["u".to_owned()]);
    let said = Attributes { member, name: name.clone(), client_urls: urls.clone(), life };
    pinned(Body::Publish(said.clone()), &[4, 9, 1, b'm', 1, 1, b'u', 7, 8]);
    let skip = RevisionSkip { wall_micros: 2, random: 3 };
    pinned(Body::NewHistory(said, skip), &[16, 9, 1, b'm', 1, 1, b'u', 7, 8, 4, 3]);
    pinned(Body::Rejoin(Rejoin { member, life }), &[5, 9, 7, 8]);
    pinned(Body::Audit(DigestReport { member, index: 1, digest: 2 }), &[6, 9, 1, 2]);
    pinned(Body::Alarm(Alarm { member, is_raised: true }), &[11, 9, 1]);
    pinned(Body::Corruption(CorruptAlarm { member, is_raised: true }), &[13, 9, 1]);
    let kind = MemberChangeKind::Remove(member);
    let change = MemberChange { kind, founders: vec![], is_strict: true, learners_max: 2 };
    pinned(Body::Member(change), &[12, 1, 9, 0, 1, 2]);
    pinned(MemberChangeKind::Promote(member), &[2, 9]);
    let peer_addr = SocketAddr::from(([10, 0, 0, 2], 80));
    let update = MemberChangeKind::Update { id: member, peer_urls: urls.clone(), peer_addr };
    pinned(update, &[3, 9, 1, 1, b'u', 0, 10, 0, 0, 2, 80]);
    let record = MemberRecord { id: member, name, peer_urls: urls, peer_addr, is_learner: true };
    let mut bytes = [0, 9, 1, b'm', 1, 1, b'u', 0, 10, 0, 0, 2, 80, 1];
    pinned(MemberChangeKind::Add(record.clone()), &bytes);
    bytes[0] = 4;
    pinned(MemberChangeKind::Alone(record), &bytes);
}
