//! Tests what a change of users or roles does to watchers, observers and waiters.

use serde_json::{Value, json};

use super::locks::{lease, wait_for_queue};
use super::{Binary, DENIED, INVALID, Lines, OK, User, b64, enable, send, start};

fn create(key: &str) -> Value {
    json!({ "create_request": { "key": b64(key) } })
}

#[test]
fn a_watcher_outlives_its_token_but_not_its_permission() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let mut anonymous = Lines::of(User::anonymous(&cluster, 0).begin("watch", &create("r")));
    assert_eq!(anonymous.next()["created"], true);
    let root = enable(&cluster);
    assert!(anonymous.next().to_string().contains("authentication was enabled"));

    let token = format!("Authorization: {}\r\n", User::log_in(&cluster, 0, "alice").token);
    let requests = format!("{}{}", create("b"), create("r"));
    let mut stream = Lines::of(send(root.to, "/v3/watch", &token, &requests));
    assert!(stream.next()["created"] == true && stream.next()["created"] == true);
    root.ok("auth/role/add", json!({ "name": "unrelated" }));
    assert_eq!(root.put("r"), OK);
    assert_eq!(stream.next()["events"][0]["kv"]["key"], b64("r"));

    let reason = format!("rpc error: code = PermissionDenied desc = {DENIED}");
    root.ok("auth/role/revoke", json!({ "role": "staff", "key": b64("r"), "range_end": b64("s") }));
    assert_eq!([root.put("r"), root.put("b")], [OK; 2]);
    let ended = stream.next();
    assert!(ended["watch_id"] == "1" && ended["created"].is_null(), "{ended}");
    assert_eq!(ended["cancel_reason"], reason);
    assert_eq!(stream.next()["events"][0]["kv"]["key"], b64("b"));
    root.ok("auth/user/delete", json!({ "name": "alice" }));
    assert_eq!(stream.next()["cancel_reason"], reason);
}

#[test]
fn observers_and_waiters_end_with_their_user() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let root = enable(&cluster);
    let alice = User::log_in(&cluster, 0, "alice");
    root.ok("election/campaign", lease(&root, 1));
    let mut observed =
        Lines::of(alice.begin("election/observe", &json!({ "name": b64("b/lock") })));
    assert_eq!(observed.next()["kv"]["lease"], "1");
    let mut waiter = Lines::of(alice.begin("lock/lock", &lease(&alice, 2)));
    wait_for_queue(&root, 2);
    root.ok("auth/user/delete", json!({ "name": "alice" }));
    for ended in [observed.next(), waiter.next()] {
        assert!(ended.to_string().contains(DENIED), "{ended}");
    }
    wait_for_queue(&root, 1);
}

#[test]
fn a_watcher_ends_with_the_password_of_its_user() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let root = enable(&cluster);
    let mut stream = Lines::of(User::log_in(&cluster, 0, "alice").begin("watch", &create("r")));
    assert_eq!(stream.next()["created"], true);
    root.ok("auth/user/changepw", json!({ "name": "alice", "password": "another" }));
    assert_eq!(root.put("r"), OK);
    let ended = stream.next().to_string();
    assert!(ended.contains("the password was changed"), "{ended}");
}

#[test(slow)]
fn a_download_examines_its_credentials_once_authentication_is_enabled() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let client = User { token: "stale".to_owned(), ..User::anonymous(&cluster, 0) };
    // More than the socket buffers hold, so that the download is still running afterwards.
    let value = b64(&"v".repeat(1 << 20));
    for key in 0..24 {
        client.ok("kv/put", json!({ "key": b64(&key.to_string()), "value": value }));
    }
    let mut download = Lines::of(client.begin("maintenance/snapshot", &json!({})));
    assert!(download.next()["blob"].is_string());
    enable(&cluster);
    let end = std::iter::repeat_with(|| download.next()).find(|piece| piece["blob"].is_null());
    let end = end.unwrap().to_string();
    assert!(end.contains(INVALID), "{end}");
}
