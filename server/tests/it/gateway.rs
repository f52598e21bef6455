//! Tests the JSON gateway over plain HTTP/1.1. The expected responses are those of etcd 3.4.23, apart from the cluster
//! id, member id and term.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use mettle_server::config::Config;
use mettle_server::limits::JSON_VALUES_MAX;
use mettle_server::platform::real;
use mettle_server::server;
use tokio::sync::oneshot;

use super::boot::{config, temp_dir};
use super::etcdctl::wait_until;
use super::ports::free_addr;

fn post(to: SocketAddr, path: &str, body: &str) -> TcpStream {
    send(to, &format!("POST {path}"), "", body)
}

/// Sends a request on a new connection. Each header in `headers` must end with CRLF.
fn send(to: SocketAddr, what: &str, headers: &str, body: &str) -> TcpStream {
    let mut connection = TcpStream::connect(to).unwrap();
    connection.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let length = body.len();
    let head = format!(
        "{what} HTTP/1.1\r\nhost: m1\r\nconnection: close\r\n{headers}content-length: {length}\r\n\r\n"
    );
    connection.write_all((head + body).as_bytes()).unwrap();
    connection
}

/// Posts `body`, and returns the response's status code and body without the cluster and member ids.
pub(crate) fn ask(to: SocketAddr, path: &str, body: &str) -> String {
    read_response(post(to, path, body))
}

fn read_response(mut connection: TcpStream) -> String {
    let mut reply = String::new();
    connection.read_to_string(&mut reply).unwrap();
    let (head, body) = reply.split_once("\r\n\r\n").unwrap();
    let code = head.split(' ').nth(1).unwrap();
    format!("{code} {}", masked(body))
}

fn masked(body: &str) -> String {
    let ids = |part: &str| part.find("\"revision\"").map(|at| part[at..].to_owned());
    let mut parts = body.split("\"cluster_id\"");
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |text, part| text + &ids(part).unwrap_or_default()).trim_end().to_owned()
}

/// Checks the gateway's responses to a series of requests. Blocks, so it must not run on the member's thread.
fn check_responses(to: SocketAddr) {
    let header = r#"{"header":{"revision":"#;
    let put = r#"{"key":"Zm9v","value":"YmFy"}"#;
    assert_eq!(ask(to, "/v3/kv/put", put), format!(r#"200 {header}"2","raft_term":"1"}}}}"#));
    let range = ask(to, "/v3/kv/range", r#"{"key":"Zm9v","rangeEnd":"enp6","limit":1}"#);
    let kv =
        r#"{"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"}"#;
    let expected = format!(r#"200 {header}"2","raft_term":"1"}},"kvs":[{kv}],"count":"1"}}"#);
    assert_eq!(range, expected);
    let refused = r#"{"error":"etcdserver: key is not provided","code":3,"message":"etcdserver: key is not provided"}"#;
    assert_eq!(ask(to, "/v3/kv/range", ""), format!("400 {refused}"));
    assert_eq!(ask(to, "/v3/kv/range", r#"{"unknown":1}"#), format!("400 {refused}"));
    assert!(ask(to, "/v3/kv/range", "{").starts_with("400"), "truncated JSON must be rejected");
    let missing = "etcdserver: requested lease not found";
    let refused = format!(r#"404 {{"error":"{missing}","code":5,"message":"{missing}"}}"#);
    assert_eq!(ask(to, "/v3/kv/lease/revoke", r#"{"ID":"77"}"#), refused);
    let target = "etcdserver: invalid downgrade target version";
    let refused = format!(r#"400 {{"error":"{target}","code":3,"message":"{target}"}}"#);
    let older = r#"{"action":"VALIDATE","version":"3.3.0"}"#;
    assert_eq!(ask(to, "/v3/maintenance/downgrade", older), refused);
    let unknown = ask(to, "/v3/maintenance/downgrade", r#"{"action":7}"#);
    assert!(unknown.contains("etcdserver: unknown method"), "{unknown}");
    for (path, is_of_keys) in [("/v3/maintenance/hash", false), ("/v3/maintenance/hashkv", true)] {
        let hash = ask(to, path, "{}");
        assert!(hash.contains(r#""hash":"#), "{hash}");
        assert_eq!(hash.contains("compact_revision"), is_of_keys, "{hash}");
    }
    let status = ask(to, "/v3/maintenance/status", "");
    assert!(status.contains(r#""storageVersion":"3.7.0""#), "{status}");
    assert!(status.ends_with(r#""downgradeInfo":{}}"#), "{status}");
    let leader = status.split(r#""leader":""#).nth(1).and_then(|rest| rest.split('"').next());
    let itself = format!(r#"{{"targetID":"{}"}}"#, leader.unwrap());
    assert_eq!(ask(to, "/v3/maintenance/transfer-leadership", &itself), "200 {}");
    assert_eq!(ask(to, "/v3/kv/nothing", "{}"), "404 Not Found");
    let late =
        read_response(send(to, "POST /v3/kv/put", "grpc-timeout: 1n\r\n", r#"{"key":"bA=="}"#));
    assert!(late.starts_with(r#"504 {"error":"context deadline exceeded""#), "{late}");
    assert_eq!(read_response(send(to, "OPTIONS /v3/kv/put", "", "")), "200 ");
    let folded = ask(to, "/v3/kv/range", r#"{"key":"Zm\r\n9v"}"#);
    assert!(folded.ends_with(r#""count":"1"}"#), "{folded}");
    let lease = ask(to, "/v3/lease/grant", r#"{"TTL":"100","ID":"77"}"#);
    assert!(lease.ends_with(r#""ID":"77","TTL":"100"}"#), "{lease}");
    let watch = post(to, "/v3/watch", r#"{"create_request":{"key":"Zm9v","start_revision":"1"}}"#);
    let lines = BufReader::new(watch).lines().map(Result::unwrap);
    let results: Vec<String> =
        lines.filter(|line| line.starts_with(r#"{"result""#)).take(2).collect();
    assert!(results[0].ends_with(r#""created":true}}"#), "{results:?}");
    assert!(results[1].ends_with(&format!(r#""events":[{{"kv":{kv}}}]}}}}"#)), "{results:?}");
    // The `/v3beta` prefix of etcd 3.3 is still served, but `/v3alpha` is not.
    assert!(ask(to, "/v3beta/kv/range", r#"{"key":"Zm9v"}"#).contains(kv));
    assert!(ask(to, "/v3alpha/kv/range", r#"{"key":"Zm9v"}"#).starts_with("404"));
    // A body that arrives in many chunks.
    let large = format!(r#"{{"value":"{}","key":"bGFyZ2U="}}"#, "QUFB".repeat(250_000));
    assert!(ask(to, "/v3/kv/put", &large).starts_with("200"));
    assert!(ask(to, "/v3/lease/grant", r#"{"TTL":"1","ID":"78"}"#).contains(r#""TTL":"1""#));
    let is_over = || {
        let left = ask(to, "/v3/lease/timetolive", r#"{"ID":"78"}"#);
        left.ends_with(r#""ID":"78","TTL":"-1"}"#)
    };
    assert_eq!(wait_until(is_over), Ok(()));
}

/// With a limit of two concurrent requests and two open watches, a third request waits until a watch ends.
fn crowd(to: SocketAddr) {
    let watch = || {
        let watch = post(to, "/v3/watch", r#"{"create_request":{"key":"Zm9v"}}"#);
        let mut lines = BufReader::new(watch).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.contains(r#""created":true"#)));
        lines
    };
    let watches = [watch(), watch()];
    let mut waits = post(to, "/v3/kv/range", r#"{"key":"Zm9v"}"#);
    waits.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    let mut reply = String::new();
    assert!(waits.read_to_string(&mut reply).is_err(), "{reply}");
    drop(watches);
    waits.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    waits.read_to_string(&mut reply).unwrap();
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn json_responses_match_etcds() {
    serve("gateway", |_| (), check_responses).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn the_urls_of_a_new_member_are_sorted() {
    let add = |to| {
        // Wait until the member serves writes.
        assert!(ask(to, "/v3/kv/put", r#"{"key":"Zm9v"}"#).starts_with("200"));
        let learner =
            r#"{"peerURLs":["http://127.0.0.1:2","http://127.0.0.1:1"],"isLearner":true}"#;
        let mut added = String::new();
        post(to, "/v3/cluster/member/add", learner).read_to_string(&mut added).unwrap();
        assert!(added.contains(r#"["http://127.0.0.1:1","http://127.0.0.1:2"]"#), "{added}");
    };
    serve("sorted", |_| (), add).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn concurrent_json_requests_are_limited() {
    serve("crowd", |config| config.limits.client_streams = 2, crowd).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_unknown_enum_name_is_refused_at_any_depth() {
    let requests = |to| {
        let nested =
            r#"{"success":[{"requestTxn":{"compare":[{"key":"aw==","result":"BOGUS"}]}}]}"#;
        for (path, body) in [
            ("/v3/kv/range", r#"{"key":"aw==","sort_order":"BOGUS"}"#),
            ("/v3/kv/txn", nested),
            ("/v3/watch", r#"{"create_request":{"key":"aw==","filters":["NOPUT","BOGUS"]}}"#),
        ] {
            let response = ask(to, path, body);
            assert!(response.starts_with("400") && response.contains("BOGUS"), "{response}");
        }
        let unknown_field = r#"{"key":"aw==","sort_order":"ASCEND","new":{"sort_order":"BOGUS"}}"#;
        assert!(ask(to, "/v3/kv/range", unknown_field).starts_with("200"));
    };
    serve("unknown-enum", |_| (), requests).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_request_with_too_many_json_values_is_refused() {
    let requests = |to| {
        // The request object, the key and the array count as three more values.
        let range =
            |zeros: usize| format!(r#"{{"key":"aw==","new":[{}0]}}"#, "0,".repeat(zeros - 1));
        assert!(ask(to, "/v3/kv/range", &range(JSON_VALUES_MAX - 3)).starts_with("200"));
        let response = ask(to, "/v3/kv/range", &range(JSON_VALUES_MAX - 2));
        assert!(response.starts_with("400") && response.contains("JSON values"), "{response}");
    };
    serve("json-values", |_| (), requests).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_json_transaction_may_have_42_levels() {
    let requests = |to| {
        for (levels, code) in [(42_usize, "200"), (43, "400")] {
            let open = r#"{"success":[{"request_txn":"#.repeat(levels - 1);
            let put = r#"{"success":[{"request_put":{"key":"aw=="}}]}"#;
            let close = "}]}".repeat(levels - 1);
            let response = ask(to, "/v3/kv/txn", &format!("{open}{put}{close}"));
            assert!(response.starts_with(code), "{levels} levels: {response}");
        }
    };
    serve("json-levels", |_| (), requests).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn the_lease_list_is_sorted_by_id() {
    let requests = |to| {
        for (id, ttl) in [(2, 100), (3, 200), (1, 300)] {
            let response = ask(to, "/v3/lease/grant", &format!(r#"{{"ID":{id},"TTL":{ttl}}}"#));
            assert!(response.starts_with("200"), "{response}");
        }
        let list = ask(to, "/v3/lease/leases", "{}");
        assert!(list.contains(r#"[{"ID":"1"},{"ID":"2"},{"ID":"3"}]"#), "{list}");
    };
    serve("lease-order", |_| (), requests).await;
}

/// Starts an in-process member configured by `set`, and runs `ask` against it on a blocking thread.
pub(crate) async fn serve(name: &str, set: impl FnOnce(&mut Config), ask: fn(SocketAddr)) {
    let mut config = config(free_addr(), free_addr());
    set(&mut config);
    let to = config.listen_client[0];
    let (stop, stopped) = oneshot::channel::<()>();
    let platform = real::platform(&temp_dir(name)).unwrap();
    let clock = platform.clock.clone();
    let member = tokio::spawn(server::run(config, platform, async move {
        let _ = stopped.await;
    }));
    while TcpStream::connect(to).is_err() {
        clock.sleep(Duration::from_millis(20)).await;
    }
    tokio::task::spawn_blocking(move || ask(to)).await.unwrap();
    stop.send(()).unwrap();
    member.await.unwrap().unwrap();
}
