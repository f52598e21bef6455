//! Fuzzes the JSON gateway.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use crate::calls::MEMBER;
use crate::member::{CALL_TIMEOUT, WATCH_TIMEOUT, WITHOUT_CODE};

/// Each path with a sample body, since the fuzzer rarely guesses field names. `member/add` and `alarm` are omitted
/// because they would change the member for all later inputs.
pub(crate) const PATHS: [(&str, &str); 22] = [
    (
        "kv/range",
        r#"{"key":"YQ==","range_end":"AA==","limit":"5","revision":0,"sort_order":"DESCEND","sort_target":3,
        "serializable":true,"keys_only":true,"count_only":false,"min_mod_revision":1,"max_mod_revision":9,
        "min_create_revision":1,"max_create_revision":9}"#,
    ),
    (
        "kv/put",
        r#"{"key":"YQ==","value":"YQ==","lease":0,"prev_kv":true,"ignore_value":false,"ignore_lease":false}"#,
    ),
    ("kv/deleterange", r#"{"key":"YQ==","range_end":"AA==","prev_kv":true}"#),
    (
        "kv/txn",
        r#"{"compare":[{"key":"YQ==","result":"LESS","target":"MOD","mod_revision":"2"}],
        "success":[{"request_put":{"key":"YQ=="}},{"request_range":{"key":"YQ=="}}],
        "failure":[{"request_txn":{"success":[{"request_delete_range":{"key":"YQ=="}}]}}]}"#,
    ),
    ("kv/compaction", r#"{"revision":"2","physical":true}"#),
    (
        "watch",
        r#"{"create_request":{"key":"YQ==","range_end":"AA==","start_revision":1,"progress_notify":true,
        "filters":["NODELETE"],"prev_kv":true,"watch_id":1,"fragment":true}}
        {"progress_request":{}}{"cancel_request":{"watch_id":1}}"#,
    ),
    ("lease/grant", r#"{"ID":"1","TTL":5}"#),
    ("lease/revoke", r#"{"ID":"1"}"#),
    ("lease/keepalive", r#"{"ID":"1"}{"ID":2}"#),
    ("lease/timetolive", r#"{"ID":"1","keys":true}"#),
    ("lease/leases", "{}"),
    ("cluster/member/list", r#"{"linearizable":true}"#),
    ("cluster/member/remove", r#"{"ID":"1"}"#),
    ("cluster/member/update", r#"{"ID":"1","peerURLs":["http://a:1"]}"#),
    ("cluster/member/promote", r#"{"ID":"1"}"#),
    ("maintenance/status", "{}"),
    ("maintenance/defragment", "{}"),
    ("maintenance/downgrade", r#"{"action":"VALIDATE","version":"3.6"}"#),
    ("maintenance/hash", "{}"),
    ("maintenance/hashkv", r#"{"revision":2}"#),
    ("maintenance/snapshot", "{}"),
    ("maintenance/transfer-leadership", r#"{"targetID":"1"}"#),
];

/// Posts the input to the path selected by its first byte. The request must complete without an internal server error.
pub fn gateway(bytes: &[u8]) {
    let Some((path, body)) = bytes.split_first() else { return };
    let (path, _) = PATHS[usize::from(*path) % PATHS.len()];
    let is_watch = path == "watch";
    let mut stream = TcpStream::connect(MEMBER.address).expect("connect to the member");
    stream
        .set_read_timeout(Some(if is_watch { WATCH_TIMEOUT } else { CALL_TIMEOUT }))
        .expect("set the read timeout");
    let length = body.len();
    let head = format!(
        "POST /v3/{path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.write_all(&[head.as_bytes(), body].concat()).expect("send the request");
    let mut answer = Vec::new();
    let read = stream.read_to_end(&mut answer);
    let answer = String::from_utf8_lossy(&answer);
    assert!(
        is_watch || read.is_ok() && answer.starts_with("HTTP/1.1 "),
        "no HTTP response from {path}: {read:?}"
    );
    let is_as_in_etcd = WITHOUT_CODE.iter().any(|(refusal, method)| {
        path.replace('/', "").ends_with(&method[1..].to_lowercase())
            && answer.contains(refusal.code_and_text().1)
    });
    assert!(
        is_as_in_etcd || !answer.starts_with("HTTP/1.1 500"),
        "internal error from {path}: {answer}"
    );
}
