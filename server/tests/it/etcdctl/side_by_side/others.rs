//! Calls about members and upkeep. Hashes and snapshots differ between the servers, so their form is compared.

use std::fmt::Debug;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_server::transport::Channel;
use proptest::prelude::*;
use sha2::{Digest as _, Sha256};
use tonic::{Response, Status};

use super::answers::{Answer, anonymous, ask};
use super::calls::{Call, lease_call, put, range, txn};
use super::members::{Step, ask_of_members, steps};

/// The first page of a bbolt file has this number behind its head of 16 bytes.
const BBOLT_MAGIC: u32 = 0xed0c_daed;

#[derive(Clone, Debug)]
pub(super) enum Other {
    Members(Vec<Step>),
    Status,
    Hash,
    HashKv {
        revision: i64,
    },
    Snapshot,
    Alarms(pb::AlarmType),
    /// The alarm is raised, calls are tried, and the alarm is disarmed.
    Alarmed(pb::AlarmType, Box<[Call; 3]>),
    Defragment,
    Downgrade(pb::DowngradeRequest),
}

pub(super) fn other() -> impl Strategy<Value = Other> {
    // etcd would really go back to the version before its own. The action 3 does not exist.
    let versions = prop::sample::select(vec!["", "x", "3", "3.1", "3.1.0", "9.9.9"]);
    let downgrade = (0..4_i32, versions)
        .prop_map(|(action, version)| pb::DowngradeRequest { action, version: version.to_owned() });
    let kinds = vec![pb::AlarmType::None, pb::AlarmType::Nospace, pb::AlarmType::Corrupt];
    // etcd overlooks the puts of nested transactions when there is no space.
    let flat = || txn().prop_filter("nested", |txn| !is_nested(txn));
    let write = || prop_oneof![put().prop_map(Call::Put), flat().prop_map(Call::Txn)];
    let any = || prop_oneof![2 => write(), 1 => range().prop_map(Call::Range), 1 => lease_call()];
    prop_oneof![
        5 => steps().prop_map(Other::Members),
        1 => Just(Other::Status),
        1 => Just(Other::Hash),
        1 => (-1..2500_i64).prop_map(|revision| Other::HashKv { revision }),
        1 => Just(Other::Snapshot),
        1 => prop::sample::select(kinds).prop_map(Other::Alarms),
        1 => [write(), write(), write()]
            .prop_map(|calls| Other::Alarmed(pb::AlarmType::Nospace, Box::new(calls)))
            .boxed(),
        1 => [any(), any(), any()]
            .prop_map(|calls| Other::Alarmed(pb::AlarmType::Corrupt, Box::new(calls)))
            .boxed(),
        1 => Just(Other::Defragment),
        3 => downgrade.prop_map(Other::Downgrade),
    ]
}

fn is_nested(txn: &pb::TxnRequest) -> bool {
    let mut ops = txn.success.iter().chain(&txn.failure);
    ops.any(|op| matches!(op.request, Some(Request::RequestTxn(_))))
}

/// An answer in words, or its refusal.
fn told<T>(answer: Result<Response<T>, Status>, words: impl Fn(T) -> String) -> Answer {
    match answer {
        Ok(answer) => Answer::Told(words(answer.into_inner())),
        Err(status) => Answer::from(status),
    }
}

fn nothing<T>(_: T) -> String {
    String::new()
}

fn alarms(answer: pb::AlarmResponse) -> String {
    format!("{:?}", answer.alarms)
}

/// Takes a snapshot, and checks what etcd's tools need of its pieces. Answers the headers that the pieces have.
async fn snapshot(client: &mut MaintenanceClient<Channel>) -> Result<Answer, Status> {
    let mut stream = client.snapshot(pb::SnapshotRequest {}).await?.into_inner();
    let mut pieces = Vec::new();
    while let Some(piece) = stream.message().await? {
        pieces.push(piece);
    }
    let (sum, of_file) = pieces.split_last().expect("a snapshot has pieces");
    let length: usize = of_file.iter().map(|piece| piece.blob.len()).sum();
    let mut file = Vec::new();
    for piece in of_file {
        file.extend_from_slice(&piece.blob);
        assert_eq!(piece.remaining_bytes, (length - file.len()) as u64, "of {length} bytes");
    }
    assert_eq!(file[16..20], BBOLT_MAGIC.to_le_bytes());
    assert!(length.is_multiple_of(512), "etcdctl finds no checksum behind {length} bytes");
    assert_eq!((sum.blob.to_vec(), sum.remaining_bytes), (Sha256::digest(&file).to_vec(), 0));
    let mut headers: Vec<_> = pieces.iter().map(|piece| piece.header).collect();
    headers.dedup();
    Ok(Answer::Told(format!("{headers:?}")))
}

/// Whether the server knows the call Downgrade, which came with etcd 3.5.
pub(super) async fn knows_downgrade(channel: &Channel) -> bool {
    let status = MaintenanceClient::new(channel.clone()).status(pb::StatusRequest {}).await;
    !status.unwrap().into_inner().version.starts_with("3.4.")
}

/// What a member answers.
pub(super) async fn ask_other(channel: &Channel, other: Other) -> Answer {
    let mut client = MaintenanceClient::new(channel.clone());
    let alarm = |action: AlarmAction, kind: pb::AlarmType| pb::AlarmRequest {
        action: action.into(),
        member_id: 0,
        alarm: kind.into(),
    };
    match other {
        Other::Status => told(client.status(pb::StatusRequest {}).await, |status| {
            format!("learner {}, errors {:?}", status.is_learner, status.errors)
        }),
        Other::Hash => told(client.hash(pb::HashRequest {}).await, |mut hash| {
            anonymous(&mut hash.header);
            format!("{:?}, has a hash: {}", hash.header, hash.hash != 0)
        }),
        Other::Snapshot => snapshot(&mut client).await.unwrap_or_else(Answer::from),
        Other::HashKv { revision } => {
            let asked = pb::HashKvRequest { revision };
            told(client.hash_kv(asked).await, |hash| format!("{}", hash.compact_revision))
        }
        Other::Alarms(kind) => told(client.alarm(alarm(AlarmAction::Get, kind)).await, alarms),
        Other::Alarmed(kind, calls) => {
            let raised = client.alarm(alarm(AlarmAction::Activate, kind)).await;
            let mut answers = vec![told(raised, alarms)];
            for call in *calls {
                answers.push(Box::pin(ask(channel, call)).await);
            }
            let disarmed = client.alarm(alarm(AlarmAction::Deactivate, kind)).await;
            answers.push(told(disarmed, alarms));
            Answer::Several(answers)
        }
        Other::Defragment => told(client.defragment(pb::DefragmentRequest {}).await, nothing),
        Other::Downgrade(asked) => told(client.downgrade(asked).await, |answer| answer.version),
        Other::Members(steps) => Box::pin(ask_of_members(channel, steps)).await,
    }
}
