//! Golden tests for peer wire format version 6. Changing any of these bytes requires a new version.

use bytes::Bytes;
use mettle_api::peer::Frame;
use prost::Message as _;

use super::callers::{kind_in, url_in};
use super::checksum::{open, seal};
use super::handshake::BootState;
use super::header::{PeerHello, accept, head};
use crate::consensus::types::{
    Entry, Held, MemberKind, Membership, Message, MessageBody, Payload, SnapshotMark,
};
use crate::identity::{BootId, Identity};

/// Asserts that `body` encodes to `bytes` and that `bytes` decodes to `body`.
#[track_caller]
fn pinned(body: MessageBody, bytes: &[u8]) {
    assert_eq!(postcard::to_stdvec(&body).unwrap(), bytes, "{body:?}");
    assert_eq!(postcard::from_bytes::<MessageBody>(bytes).unwrap(), body);
}

#[test]
fn the_first_frame_keeps_its_bytes() {
    let identity = Identity { cluster_id: 1, member_id: 2 };
    let beginning = BootState { life: BootId { incarnation: 9, boot: 4 }, term: 5, last_index: 6 };
    let speaker = PeerHello { identity, beginning };
    let bytes: &[u8] = &[
        10, 22, 8, 6, 16, 1, 24, 2, 32, 3, 40, 9, 48, 4, 56, 5, 64, 6, 72, 0xe8, 0x9e, 0x81, 0xda,
        0x04,
    ];
    assert_eq!(head(speaker, 3).encode_to_vec(), bytes);
    let said = Frame::decode(bytes).unwrap().head.unwrap();
    assert_eq!(accept(said, Identity { member_id: 3, ..identity }).unwrap(), speaker);
}

#[test]
fn a_whole_message_keeps_its_bytes() {
    let message = Message { from: 1, to: 2, term: 3, body: MessageBody::TimeoutNow };
    let payload: &[u8] = &[0xcc, 0xa4, 0xd2, 0x42, 1, 2, 3, 14];
    assert_eq!(seal(&message), payload);
    assert_eq!(open::<Message>(payload).unwrap(), message);
}

#[test]
fn every_kind_of_message_keeps_its_bytes() {
    let (last_index, last_term, commit, index) = (21, 22, 23, 24);
    let some = || Bytes::from_static(&[7]);
    let membership = Membership { voters: vec![4], outgoing: vec![5], learners: vec![6] };
    pinned(MessageBody::PreVote { last_index, last_term }, &[0, 21, 22]);
    pinned(MessageBody::PreVoteResponse { granted: true }, &[1, 1]);
    pinned(MessageBody::Vote { last_index, last_term, transfer: true }, &[2, 21, 22, 1]);
    pinned(MessageBody::VoteResponse { granted: true }, &[3, 1]);
    let change = Payload::Membership { membership: Box::new(membership.clone()), command: some() };
    let payloads = [Payload::Empty, Payload::Command(some()), change];
    let entries = payloads.map(|payload| Entry { term: 9, index, payload }).to_vec();
    pinned(
        MessageBody::Append { prev_index: 21, prev_term: 22, entries, commit },
        &[4, 21, 22, 3, 9, 24, 0, 9, 24, 1, 1, 7, 9, 24, 2, 1, 4, 1, 5, 1, 6, 1, 7, 23],
    );
    pinned(MessageBody::Committed { last_index, last_term, commit }, &[5, 21, 22, 23]);
    pinned(MessageBody::AppendAccepted { index }, &[6, 24]);
    let rejected = MessageBody::AppendRejected { rejected: 1, hint_index: 2, hint_term: 3 };
    pinned(rejected, &[7, 1, 2, 3]);
    pinned(MessageBody::Heartbeat { commit, context: some() }, &[8, 23, 1, 7]);
    pinned(MessageBody::HeartbeatResponse { context: some() }, &[9, 1, 7]);
    let mark = SnapshotMark { index, term: 9, membership };
    pinned(MessageBody::Snapshot { mark }, &[10, 24, 9, 1, 4, 1, 5, 1, 6]);
    pinned(MessageBody::Propose { command: some() }, &[11, 1, 7]);
    pinned(MessageBody::ReadIndex { context: some() }, &[12, 1, 7]);
    pinned(MessageBody::ReadIndexResponse { context: some(), index }, &[13, 1, 7, 24]);
    pinned(
        MessageBody::Durable { last_index, last_term, commit, durable: 2 },
        &[15, 21, 22, 23, 2],
    );
    pinned(MessageBody::Held(Held { by_all: 1, by_two: 2 }), &[16, 1, 2]);
}

#[test]
fn the_kind_follows_the_url_and_is_optional() {
    let url = Some("http://a:1".to_owned());
    let first = |payload: Vec<u8>| Frame { payload: payload.into(), ..Frame::default() };
    let (old, new) = (first(seal(&url)), first(seal(&(&url, MemberKind::Arbiter))));
    assert_eq!((url_in(&old).unwrap(), kind_in(&old)), (url.clone(), None));
    assert_eq!((url_in(&new).unwrap(), kind_in(&new)), (url, Some(MemberKind::Arbiter)));
    assert_eq!(new.payload.last(), Some(&1));
}
