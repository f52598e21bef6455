//! Sends the same random calls of several users to `mettled` and etcd, and compares codes, texts and responses.
//!
//! `AuthStatus` and the Maintenance service are left out, because etcd 3.5 and 3.7 disagree on who may call them and on
//! the errors. `mettled` follows 3.7.

use mettle_testing::Need;
use proptest::prelude::RngExt as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use serde_json::{Value, json};

use super::{DENIED, PASSWORD, User, b64, enable, start};
use crate::etcdctl::cluster::{Binary, which};

const CALLS: usize = 10_000;

/// Test prerequisite: a patched etcd. Earlier etcd releases lack permission checks that `mettled` has.
const PATCHED_ETCD: Need = Need {
    what: "an etcd 3.5 of at least 3.5.30 on the PATH",
    is_met: || {
        let version = which("etcd")
            .ok()
            .and_then(|it| std::process::Command::new(it).arg("--version").output().ok());
        let text =
            version.map(|it| String::from_utf8_lossy(&it.stdout).into_owned()).unwrap_or_default();
        let patch =
            text.lines().next().and_then(|line| line.split_once(" 3.5.")?.1.parse::<u32>().ok());
        patch.is_some_and(|patch| patch >= 30)
    },
    is_installed_by_ci: false,
};

const USERS: [&str; 5] = ["root", "alice", "bob", "carol", ""];
const ROLES: [&str; 5] = ["staff", "one", "two", "root", ""];
/// The key ranges to grant. Each has its own start key, because etcd mishandles two permissions with the same one.
const GRANTS: [(&str, &str); 7] =
    [("a", ""), ("b", "c"), ("c", "e"), ("d", ""), ("r", "s"), ("s", "\0"), ("z", "a")];
const KEYS: [&str; 8] = ["a", "b", "c", "d", "e", "r", "s", "w"];

struct Dice(TestRng);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0.random_range(0..limit)
    }

    fn one<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }

    fn range(&mut self) -> Value {
        // No range ends before its start, because etcd denies a few of those to a user who may read the start key.
        let (a, b) = (self.one(&KEYS), self.one(&KEYS));
        let (key, end) = (a.min(b), if a == b { "" } else { a.max(b) });
        json!({ "key": b64(key), "range_end": b64(self.one(&["", "", end, end, "\0"])) })
    }

    fn put(&mut self) -> Value {
        json!({ "key": b64(self.one(&KEYS)), "prev_kv": self.below(3) == 0, "lease": self.one(&[0, 0, 1, 2]) })
    }

    fn delete(&mut self) -> Value {
        let mut request = self.range();
        request["prev_kv"] = (self.below(3) == 0).into();
        request
    }

    fn op(&mut self) -> Value {
        match self.below(4) {
            0 => json!({ "request_range": self.range() }),
            1 => json!({ "request_put": self.put() }),
            2 => json!({ "request_delete_range": self.delete() }),
            _ => json!({ "request_txn": { "success": [self.op()] } }),
        }
    }

    fn on_keys(&mut self) -> (&'static str, Value) {
        let lease = self.one(&[1, 2]);
        match self.below(12) {
            0..=2 => ("kv/range", self.range()),
            3..=5 => ("kv/put", self.put()),
            6 => ("kv/deleterange", self.delete()),
            7 => (
                "kv/txn",
                json!({ "compare": [self.range()], "success": [self.op()], "failure": [self.op()] }),
            ),
            8 => ("lease/grant", json!({ "ID": lease, "TTL": 100_000 })),
            9 => ("lease/revoke", json!({ "ID": lease })),
            10 => ("lease/timetolive", json!({ "ID": lease, "keys": self.below(2) == 0 })),
            _ => (self.one(&["lease/leases", "cluster/member/list"]), json!({})),
        }
    }

    fn on_policy(&mut self) -> (&'static str, Value) {
        let (user, role, (key, end)) = (self.one(&USERS[1..]), self.one(&ROLES), self.one(&GRANTS));
        let perm = json!({ "permType": self.below(3), "key": b64(key), "range_end": b64(end) });
        match self.below(23) {
            0 | 1 => ("auth/user/add", json!({ "name": user, "password": PASSWORD })),
            2 => ("auth/user/delete", json!({ "name": self.one(&[user, "absent"]) })),
            3 => ("auth/user/changepw", json!({ "name": user, "password": PASSWORD })),
            4..=6 => (
                "auth/user/grant",
                json!({ "user": user, "role": self.one(&[role, "staff", "one"]) }),
            ),
            7 | 8 => {
                ("auth/user/revoke", json!({ "name": user, "role": self.one(&[role, "root"]) }))
            }
            9 => ("auth/user/get", json!({ "name": user })),
            10 | 11 => ("auth/role/add", json!({ "name": role })),
            12 => ("auth/role/delete", json!({ "role": self.one(&[role, "absent"]) })),
            13..=16 => ("auth/role/grant", json!({ "name": role, "perm": perm })),
            17 => (
                "auth/role/revoke",
                json!({ "role": role, "key": b64(key), "range_end": b64(end) }),
            ),
            // For `root`, etcd 3.5 lists the stored permissions, and 3.7 the whole key space.
            18 => ("auth/role/get", json!({ "role": role.replace("root", "absent") })),
            19 => (self.one(&["auth/user/list", "auth/role/list"]), json!({})),
            20 => ("auth/authenticate", json!({ "name": user, "password": "wrong" })),
            // Deleting the role `root` revokes it, and authentication could then never be enabled again.
            21 => ("auth/user/grant", json!({ "user": "root", "role": "root" })),
            _ => (
                self.one(&["auth/enable", "auth/enable", "auth/enable", "auth/disable"]),
                json!({}),
            ),
        }
    }
}

/// Removes the parts of a response that always differ between clusters.
fn normalize(response: &mut Value) {
    match response {
        Value::Object(fields) => {
            fields.retain(|name, _| {
                !["header", "members", "TTL", "token", "error"].contains(&&**name)
            });
            for name in ["keys", "leases"] {
                fields
                    .get_mut(name)
                    .and_then(Value::as_array_mut)
                    .into_iter()
                    .for_each(|it| it.sort_by_key(Value::to_string));
            }
            fields.values_mut().for_each(normalize);
        }
        Value::Array(items) => items.iter_mut().for_each(normalize),
        _ => {}
    }
}

#[test(needs(PATCHED_ETCD), slow)]
fn random_calls_of_several_users_get_the_same_responses_as_from_etcd() {
    let clusters =
        [Binary::Mettled, Binary::Etcd].map(|binary| start(binary, 1, &["--unsafe-no-fsync"]));
    for cluster in &clusters {
        enable(cluster);
    }
    let mut users = USERS.map(|_| clusters.each_ref().map(|cluster| User::anonymous(cluster, 0)));
    let (mut dice, mut denied) = (Dice(TestRng::deterministic_rng(RngAlgorithm::ChaCha)), 0);
    let mut differences = std::collections::BTreeMap::new();
    for number in 0..CALLS {
        let (who, (path, request)) = match dice.below(20) {
            0 | 1 => {
                let who = dice.below(USERS.len() - 1);
                (who, ("auth/authenticate", json!({ "name": USERS[who], "password": PASSWORD })))
            }
            2..=6 => (dice.one(&[0, 0, 0, 0, 1, 4]), dice.on_policy()),
            _ => (dice.below(USERS.len()), dice.on_keys()),
        };
        let [ours, theirs] = users[who].each_mut().map(|user| {
            let mut response = user.call(path, request.clone());
            response["token"]
                .as_str()
                .into_iter()
                .for_each(|token| token.clone_into(&mut user.token));
            normalize(&mut response);
            response
        });
        if ours != theirs {
            let kind = (path, ours["message"].to_string(), theirs["message"].to_string());
            let call = format!(
                "call {number} by {:?}: {path} {request}\n  ours {ours}\n  etcd {theirs}",
                USERS[who]
            );
            differences.entry(kind).or_insert((number, call));
        }
        denied += usize::from(ours["message"] == DENIED);
    }
    // Report only the earliest differences, because later ones may be mere consequences.
    let first: std::collections::BTreeMap<_, _> = differences.into_values().collect();
    assert!(first.is_empty(), "{}", first.into_values().take(12).collect::<Vec<_>>().join("\n"));
    assert!((CALLS / 10..CALLS / 2).contains(&denied), "{denied} calls were denied");
}
