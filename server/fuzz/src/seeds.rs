//! Writes the seed corpus of each fuzz target to `corpus/TARGET/`.

use std::fs;
use std::iter::once;
use std::path::Path;
use std::sync::Arc;

use crate::calls::METHODS;
use crate::changes::CHANGES;
use crate::gateway::PATHS;
use crate::support::MemoryFile;
use crate::peers::PEER_METHODS;
use mettle_api::etcdserverpb::{
    AlarmRequest, Compare, DeleteRangeRequest, DowngradeRequest, LeaseGrantRequest,
    MemberAddRequest, MemberUpdateRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    WatchCreateRequest, WatchProgressRequest, WatchRequest, compare, request_op, watch_request,
};
use mettle_server::apply::apply_batch;
use mettle_server::command::{Body, Command, Header, KeyValue, ProposalId};
use mettle_server::command::{CompactRequest, DeleteRangeRequest as Delete, KeyRange, LeaseGrant};
use mettle_server::command::{PutRequest as Put, RequestOp as Change, TxnRequest as Txn};
use mettle_server::consensus::types::{Entry, Payload};
use mettle_server::etcd_file::Writer;
use mettle_server::identity::Identity;
use mettle_server::limits::StoreLimits;
use mettle_server::mvcc::Store;
use prost::Message;

const YAML: &str = "\0name: m1\ndata-dir: /x\nlisten-client-urls: http://a:1,http://b:2\n\
    client-transport-security:\n  cert-file: c\n  client-cert-auth: true\nlog-outputs: [stderr]\nsnapshot-count: 5\n";

const ARGS: &str = "--name=m1\0--initial-cluster\0m1=http://a:1,m2=http://b:2\0-data-dir\0/x\0--quota-backend-bytes=9";

/// One reflection request of each kind: list services, file, symbol, extension, and extension numbers of a type.
const REFLECTION_REQUESTS: [&[u8]; 5] = [
    b"\x0a\x01h\x3a\x00",
    b"\x1a\x0fmvccpb/kv.proto",
    b"\x22\x0fetcdserverpb.KV",
    b"\x2a\x10\x0a\x0cmvccpb.Event\x10\x01",
    b"\x32\x0cmvccpb.Event",
];

/// Writes the seeds of all targets.
pub fn seeds() {
    calls();
    changes();
    for (number, (path, sample)) in PATHS.iter().enumerate() {
        write("gateway", &path.replace('/', "-"), &[&[number as u8], sample.as_bytes()].concat());
    }
    write("token", "simple", b"abcdefghijklmnop.12");
    write("token", "jwt", b"eyJhbGciOiJIUzI1NiJ9.eyJ1c2VybmFtZSI6InUiLCJyZXZpc2lvbiI6MX0.AAAA");
    write("token", "claims", br#"{"username":"u","revision":1,"exp":2,"nbf":1}"#);
    write("flags", "words", ARGS.as_bytes());
    write("flags", "yaml", YAML.as_bytes());
    for (number, name) in PEER_METHODS.iter().enumerate() {
        write(
            "peer",
            name,
            &[&[number as u8][..], &piece(&[2, 1, 5, 0, 3, 1, 1, 0, 0]), &piece(b"ab")].concat(),
        );
    }
    for (name, body) in bodies() {
        let id = ProposalId { member: 7, boot: 1, sequence: 3 };
        let image = Command { header: Header::of(id), body }.encode();
        write("command", name, &image[5..]);
        // A WAL record: hard state, no marks, no incarnation, and one entry with this command.
        let mut record = vec![1, 1, 0, 1, 0, 0, 0, 1, 1, 1, 1];
        record.extend(postcard::to_stdvec(&image[..]).expect("encode with postcard"));
        write("log", name, &piece(&record));
    }
    let kv = KeyValue {
        key: "a".into(),
        value: "1".into(),
        create_revision: 2,
        mod_revision: 2,
        version: 1,
        lease: 0,
    };
    let record = postcard::to_stdvec(&kv).expect("encode with postcard");
    let sections = [
        &[1, 2, 1, 4, 1, 2][..],
        &[2, 0, 0, 0, 0, 0, 0],
        &[3, 0, 0, 0],
        &[&[4][..], &record].concat(),
    ];
    write("snapshot", "one", &sections.map(piece).concat());
    write("etcd_file", "one", &saved([Body::Put(put())]));
    write("etcd_file", "lived", &saved(workload()));
    write(
        "etcd_log",
        "entry",
        &[&6_u64.to_le_bytes()[..], &[8, 2, 26, 2, 24, 5], &[0; 2]].concat(),
    );
}

fn bodies() -> [(&'static str, Body); 2] {
    [("put", Body::Put(put())), ("txn", Body::Txn(txn()))]
}

fn put() -> Put {
    let (key, value) = ("a".into(), "1".into());
    Put { key, value, lease: 0, prev_kv: true, ignore_value: false, ignore_lease: false }
}

fn txn() -> Txn {
    Txn { compare: Vec::new(), success: vec![Change::Put(put())], failure: Vec::new() }
}

/// Returns a workload with a lease, several pages of keys, a multi-page value, overwrites, deletes and a compaction.
fn workload() -> impl Iterator<Item = Body> {
    let numbered = |n: i64| {
        let value = vec![b'v'; if n == 50 { 5000 } else { 40 }].into();
        Body::Put(Put { key: format!("k{}", n % 60).into(), value, lease: n % 2, ..put() })
    };
    let range = KeyRange { key: "k1".into(), range_end: "k2".into() };
    let last = [
        Body::DeleteRange(Delete { range, prev_kv: false }),
        Body::Compact(CompactRequest { revision: 65, physical: false }),
    ];
    once(Body::LeaseGrant(LeaseGrant { id: 1, ttl: 60 })).chain((0..80).map(numbered)).chain(last)
}

/// Applies commands to an empty store and returns it as an etcd snapshot file.
fn saved(bodies: impl IntoIterator<Item = Body>) -> Vec<u8> {
    let identity = Identity { cluster_id: 1, member_id: 1 };
    let store = Store::open(Box::<MemoryFile>::default(), identity, StoreLimits::default())
        .expect("open an empty store");
    for (index, body) in (1..).zip(bodies) {
        let id = ProposalId { member: 1, boot: 1, sequence: index };
        let payload = Payload::Command(Command { header: Header::of(id), body }.encode());
        apply_batch(&store, &[Entry { term: 1, index, payload }]).expect("apply the command");
    }
    let mut file = Vec::new();
    let mut writer = Writer::begin(Arc::new(store)).expect("read the store");
    while let Some((piece, _)) = writer.next_piece().expect("read the store") {
        file.extend(piece);
    }
    file
}

fn calls() {
    let range = RangeRequest {
        key: "a".into(),
        range_end: "z".into(),
        limit: 3,
        ..RangeRequest::default()
    };
    let put =
        PutRequest { key: "a".into(), value: "1".into(), prev_kv: true, ..PutRequest::default() };
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "b".into(), prev_kv: true };
    let equal = Compare {
        key: "a".into(),
        target_union: Some(compare::TargetUnion::Version(1)),
        ..Compare::default()
    };
    let op = |request| RequestOp { request: Some(request) };
    let txn = TxnRequest {
        compare: vec![equal],
        success: vec![op(request_op::Request::RequestPut(put.clone()))],
        failure: vec![op(request_op::Request::RequestRange(range.clone()))],
    };
    let create = WatchCreateRequest {
        key: "a".into(),
        range_end: "z".into(),
        start_revision: 1,
        ..WatchCreateRequest::default()
    };
    let watch = |request| WatchRequest { request_union: Some(request) }.encode_to_vec();
    let watch = [
        watch(watch_request::RequestUnion::CreateRequest(create)),
        watch(watch_request::RequestUnion::ProgressRequest(WatchProgressRequest {})),
    ];
    let lease = LeaseGrantRequest { ttl: 5, id: 7 };
    for (number, name) in METHODS.iter().enumerate() {
        let messages = match name.rsplit('/').next().unwrap_or_default() {
            "Range" | "RangeStream" => vec![range.encode_to_vec()],
            "Put" => vec![put.encode_to_vec()],
            "DeleteRange" => vec![delete.encode_to_vec()],
            "Txn" => vec![txn.encode_to_vec()],
            "Watch" => watch.to_vec(),
            "LeaseGrant" => vec![lease.encode_to_vec()],
            "Downgrade" => {
                vec![DowngradeRequest { action: 1, version: "3.5".into() }.encode_to_vec()]
            }
            "ServerReflectionInfo" => REFLECTION_REQUESTS.map(<[u8]>::to_vec).into(),
            _ => vec![vec![8, 7]],
        };
        let pieces = messages.iter().flat_map(|message| piece(message));
        write(
            "calls",
            &name[1..].replace('/', "."),
            &std::iter::once(number as u8).chain(pieces).collect::<Vec<u8>>(),
        );
    }
}

fn changes() {
    let call = |name: &str, message: &[u8]| {
        let method = CHANGES
            .iter()
            .position(|path| path.ends_with(name))
            .expect("the method is listed in CHANGES");
        piece(&[&[method as u8][..], message].concat())
    };
    let urls = |port: u16| vec![format!("http://127.0.0.1:{port}"), format!("https://a:{port}")];
    let add = |is_learner: bool| {
        call("MemberAdd", &MemberAddRequest { peer_urls: urls(1), is_learner }.encode_to_vec())
    };
    let update = |id: u64| {
        call("MemberUpdate", &MemberUpdateRequest { id, peer_urls: urls(2) }.encode_to_vec())
    };
    // Id 1 maps to the member itself, and id 2 to the learner.
    let of_learner =
        ["MemberPromote", "MoveLeader", "MemberRemove"].map(|name| call(name, &[8, 2]));
    write("changes", "learner", &[add(true), update(2), of_learner.concat()].concat());
    write("changes", "voter", &add(false));
    let own = [update(1), call("MemberRemove", &[8, 1]), call("MemberList", &[8, 1])];
    write("changes", "own", &own.concat());
    let put = PutRequest { key: "a".into(), ..PutRequest::default() }.encode_to_vec();
    for (name, alarm) in [("nospace", 1), ("corrupt", 2)] {
        let [get, raise, clear] = [0, 1, 2].map(|action| {
            call("Alarm", &AlarmRequest { action, member_id: 1, alarm }.encode_to_vec())
        });
        let meanwhile = ["Status", "Defragment", "Snapshot"].map(|name| call(name, &[]));
        write(
            "changes",
            name,
            &[raise, get, call("Put", &put), meanwhile.concat(), clear].concat(),
        );
    }
}

fn piece(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u16).to_le_bytes()[..], bytes].concat()
}

fn write(target: &str, name: &str, bytes: &[u8]) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    fs::create_dir_all(&directory).expect("create the corpus directory");
    fs::write(directory.join(name), bytes).expect("write the seed file");
}
