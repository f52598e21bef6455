//! Generates and sends maintenance requests. Hashes and snapshots differ by server, so only their shape is compared.

use std::fmt::Debug;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_server::transport::Channel;
use proptest::prelude::*;
use sha2::{Digest as _, Sha256};
use tonic::{Response, Status};

use super::calls::{Call, lease_call, put, range, txn};
use super::members::{Step, send_member_steps, steps};
use super::normalize::{Reply, send_call, strip_ids};

/// The magic number that follows the 16-byte header of a bbolt file's first page.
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
    /// Raises the alarm, sends the requests, and disarms the alarm.
    Alarmed(pb::AlarmType, Box<[Call; 3]>),
    Defragment,
    Downgrade(pb::DowngradeRequest),
}

pub(super) fn other() -> impl Strategy<Value = Other> {
    // Omit etcd's previous minor version, which would start a real downgrade. Action 3 is invalid.
    let versions = prop::sample::select(vec!["", "x", "3", "3.1", "3.1.0", "9.9.9"]);
    let downgrade = (0..4_i32, versions)
        .prop_map(|(action, version)| pb::DowngradeRequest { action, version: version.to_owned() });
    let kinds = vec![pb::AlarmType::None, pb::AlarmType::Nospace, pb::AlarmType::Corrupt];
    // Exclude nested transactions: etcd's NOSPACE check overlooks their puts.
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

/// Summarizes a successful response with `describe`, or converts the error status.
fn summarize<T>(response: Result<Response<T>, Status>, describe: impl Fn(T) -> String) -> Reply {
    match response {
        Ok(response) => Reply::Summary(describe(response.into_inner())),
        Err(status) => Reply::from(status),
    }
}

fn nothing<T>(_: T) -> String {
    String::new()
}

fn alarms(response: pb::AlarmResponse) -> String {
    format!("{:?}", response.alarms)
}

/// Takes a snapshot and checks the properties that etcd's tools rely on. Returns the distinct chunk headers.
async fn snapshot(client: &mut MaintenanceClient<Channel>) -> Result<Reply, Status> {
    let mut stream = client.snapshot(pb::SnapshotRequest {}).await?.into_inner();
    let mut pieces = Vec::new();
    while let Some(piece) = stream.message().await? {
        pieces.push(piece);
    }
    let (sum, of_file) = pieces.split_last().expect("a snapshot has at least one chunk");
    let length: usize = of_file.iter().map(|piece| piece.blob.len()).sum();
    let mut file = Vec::new();
    for piece in of_file {
        file.extend_from_slice(&piece.blob);
        assert_eq!(
            piece.remaining_bytes,
            (length - file.len()) as u64,
            "snapshot of {length} bytes"
        );
    }
    assert_eq!(file[16..20], BBOLT_MAGIC.to_le_bytes());
    assert!(
        length.is_multiple_of(512),
        "etcdctl detects the checksum only after a multiple of 512 bytes, not {length}"
    );
    assert_eq!((sum.blob.to_vec(), sum.remaining_bytes), (Sha256::digest(&file).to_vec(), 0));
    let mut headers: Vec<_> = pieces.iter().map(|piece| piece.header).collect();
    headers.dedup();
    Ok(Reply::Summary(format!("{headers:?}")))
}

/// Returns whether the server has the `Downgrade` RPC, which was added in etcd 3.5.
pub(super) async fn supports_downgrade(channel: &Channel) -> bool {
    let status = MaintenanceClient::new(channel.clone()).status(pb::StatusRequest {}).await;
    !status.unwrap().into_inner().version.starts_with("3.4.")
}

/// Sends `other` and returns the normalized response.
pub(super) async fn send_other(channel: &Channel, other: Other) -> Reply {
    let mut client = MaintenanceClient::new(channel.clone());
    let alarm = |action: AlarmAction, kind: pb::AlarmType| pb::AlarmRequest {
        action: action.into(),
        member_id: 0,
        alarm: kind.into(),
    };
    match other {
        Other::Status => summarize(client.status(pb::StatusRequest {}).await, |status| {
            format!("learner {}, errors {:?}", status.is_learner, status.errors)
        }),
        Other::Hash => summarize(client.hash(pb::HashRequest {}).await, |mut hash| {
            strip_ids(&mut hash.header);
            format!("{:?}, has a hash: {}", hash.header, hash.hash != 0)
        }),
        Other::Snapshot => snapshot(&mut client).await.unwrap_or_else(Reply::from),
        Other::HashKv { revision } => {
            let query = pb::HashKvRequest { revision };
            summarize(client.hash_kv(query).await, |hash| format!("{}", hash.compact_revision))
        }
        Other::Alarms(kind) => summarize(client.alarm(alarm(AlarmAction::Get, kind)).await, alarms),
        Other::Alarmed(kind, calls) => {
            let raised = client.alarm(alarm(AlarmAction::Activate, kind)).await;
            let mut responses = vec![summarize(raised, alarms)];
            for call in *calls {
                responses.push(Box::pin(send_call(channel, call)).await);
            }
            let disarmed = client.alarm(alarm(AlarmAction::Deactivate, kind)).await;
            responses.push(summarize(disarmed, alarms));
            Reply::Several(responses)
        }
        Other::Defragment => summarize(client.defragment(pb::DefragmentRequest {}).await, nothing),
        Other::Downgrade(query) => {
            summarize(client.downgrade(query).await, |response| response.version)
        }
        Other::Members(steps) => Box::pin(send_member_steps(channel, steps)).await,
    }
}
