//! Tests the permissions that each request requires. Comments cite the etcd bugs that these cases guard against.

use bytes::Bytes;
use http_body_util::Full;
use mettle_server::platform::real;
use prost_reflect::DescriptorPool;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service as _;

use super::*;

fn single() -> (Cluster, User, User) {
    let cluster = start(Binary::Mettled, 1, &[]);
    let root = enable(&cluster);
    let alice = User::log_in(&cluster, 0, "alice");
    (cluster, root, alice)
}

/// CVE-2026-33413 and etcd#14663: some RPCs needed no credentials.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn every_unary_rpc_but_two_needs_credentials() {
    let (cluster, ..) = single();
    let platform = real::platform(cluster.path("client").as_ref()).unwrap();
    let mut channel = cluster.channel(0, &platform.net, &platform.clock);
    let mut open = Vec::new();
    let protos = DescriptorPool::decode(mettle_api::DESCRIPTORS).unwrap();
    let is_etcds = |name: &str| name == "etcdserverpb" || name.starts_with("v3");
    for service in protos.services().filter(|service| is_etcds(service.package_name())) {
        for method in service.methods().filter(|method| !method.is_client_streaming()) {
            // The smallest requests that pass validation.
            let message: &[u8] = match method.name() {
                "Range" | "RangeStream" | "Put" | "DeleteRange" | "Unlock" | "UserGet" => {
                    b"\x0a\x01k"
                }
                "Txn" => b"\x0a\x03\x1a\x01k",
                "Proclaim" | "Resign" => b"\x0a\x03\x12\x01k",
                _ => b"",
            };
            let body = Bytes::from([&[0, 0, 0, 0, message.len() as u8], message].concat());
            let call = ::http::Request::post(format!("/{}/{}", service.full_name(), method.name()));
            let call =
                call.header("content-type", "application/grpc").body(Body::new(Full::from(body)));
            let status =
                Status::from_header_map(channel.call(call.unwrap()).await.unwrap().headers());
            if status.is_none_or(|status| status.message() != ANONYMOUS) {
                open.push(method.name().to_owned());
            }
        }
    }
    assert_eq!(open, ["AuthStatus", "Authenticate"]);
}

/// etcd#14663: any user could call the Maintenance service.
#[test]
fn maintenance_and_membership_need_the_role_root() {
    let (_cluster, _, alice) = single();
    let maintenance = ["defragment", "hash", "hashkv", "transfer-leadership", "downgrade"]
        .map(|it| format!("maintenance/{it}"));
    let members = ["add", "remove", "update", "promote"].map(|it| format!("cluster/member/{it}"));
    for path in maintenance.iter().chain(&members) {
        assert_eq!(alice.result(path, json!({})), DENIED, "{path}");
    }
    let snapshot = Lines::of(alice.begin("maintenance/snapshot", &json!({}))).next();
    assert!(snapshot.to_string().contains(DENIED), "{snapshot}");
}

#[test]
fn streams_are_checked_for_each_request() {
    let (cluster, root, alice) = single();
    let denied = format!("rpc error: code = PermissionDenied desc = {DENIED}");
    assert_eq!([alice.watch("r", "s"), alice.watch("w", "")], [OK, &denied]);
    // GHSA-xg4h-6gfc-h4m8: for an open-ended watch range, etcd checked permission only for the first key.
    assert_eq!(alice.watch("r", "\0"), denied);
    let anonymous = User::anonymous(&cluster, 0);
    assert!(anonymous.watch("r", "").ends_with(ANONYMOUS));

    root.ok("lease/grant", json!({ "ID": 1, "TTL": 600 }));
    let renew = |user: &User| Lines::of(user.begin("lease/keepalive", &json!({ "ID": 1 }))).next();
    assert_eq!(
        (&renew(&alice)["TTL"], &renew(&anonymous)["message"]),
        (&json!("600"), &json!(ANONYMOUS))
    );
    root.ok("kv/put", json!({ "key": b64("r"), "lease": 1 }));
    assert_eq!(renew(&alice)["message"], DENIED);
}

#[test]
fn a_transaction_is_checked_in_both_branches_and_at_every_depth() {
    let (_cluster, root, alice) = single();
    let txn = |op: Value| alice.result("kv/txn", json!({ "failure": [op] }));
    let put = |key| json!({ "request_put": { "key": b64(key) } });
    assert_eq!([txn(put("w")), txn(put("r"))], [OK, DENIED]);
    // CVE-2026-33343: nested transactions were not checked.
    let nested = |op| json!({ "request_txn": { "success": [op] } });
    assert_eq!([txn(nested(nested(put("w")))), txn(nested(nested(put("r"))))], [OK, DENIED]);
    // CVE-2026-44283: a put in a transaction skipped the checks of `prev_kv` and of the lease.
    assert_eq!(txn(json!({ "request_put": { "key": b64("w"), "prev_kv": true } })), DENIED);
    root.ok("lease/grant", json!({ "ID": 1, "TTL": 600 }));
    root.ok("kv/put", json!({ "key": b64("r"), "lease": 1 }));
    assert_eq!(txn(json!({ "request_put": { "key": b64("w"), "lease": 1 } })), DENIED);
}

#[test]
fn a_lease_gives_no_access_to_its_keys() {
    let (_cluster, root, alice) = single();
    root.ok("lease/grant", json!({ "ID": 1, "TTL": 600 }));
    root.ok("kv/put", json!({ "key": b64("secret"), "lease": 1 }));
    // CVE-2023-32082: the keys were listed without read permission.
    let time_to_live = |keys| alice.result("lease/timetolive", json!({ "ID": 1, "keys": keys }));
    assert_eq!([time_to_live(false), time_to_live(true)], [OK, DENIED]);
    assert_eq!(alice.result("lease/leases", json!({})), DENIED);
    // etcd#8031: a revocation deleted keys without write permission.
    assert_eq!(alice.result("lease/revoke", json!({ "ID": 1 })), DENIED);
    assert_eq!(root.ok("kv/range", json!({ "key": b64("secret") }))["count"], "1");
}

/// etcd#22386: during a NOSPACE alarm, etcd applied requests without checking permissions.
#[test]
fn an_alarm_changes_no_permission() {
    let (_cluster, root, alice) = single();
    root.ok("lease/grant", json!({ "ID": 1, "TTL": 600 }));
    root.ok("kv/put", json!({ "key": b64("r"), "lease": 1 }));
    let raise = json!({ "action": "ACTIVATE", "alarm": "NOSPACE", "memberID": 1 });
    assert_eq!(
        [&alice, &root].map(|user| user.result("maintenance/alarm", raise.clone())),
        [DENIED, OK]
    );
    assert_eq!(alice.result("kv/deleterange", json!({ "key": b64("r") })), DENIED);
    assert_eq!(alice.result("lease/revoke", json!({ "ID": 1 })), DENIED);
}

/// etcd#13086 and etcd#15619: a grant without a permission crashed the member, and empty ranges were accepted.
#[test]
fn a_grant_needs_a_range_with_keys() {
    let (_cluster, root, _) = single();
    let grant =
        |perm: Value| root.result("auth/role/grant", json!({ "name": "staff", "perm": perm }));
    assert_eq!(grant(Value::Null), "etcdserver: permission not given");
    for (key, range_end) in [("", ""), ("b", "b"), ("b", "a")] {
        let perm = json!({ "key": b64(key), "range_end": b64(range_end) });
        assert_eq!(grant(perm), "etcdserver: invalid auth management");
    }
    let role = root.ok("auth/role/get", json!({ "role": "staff" }));
    assert_eq!(role["perm"][0]["permType"], "READWRITE");
    assert_eq!(root.ok("auth/status", json!({}))["authRevision"], "9");
}
