//! Tests authentication, locks and elections with real processes, mostly through the JSON gateway.

mod backups;
mod certificates;
mod differential;
mod downgrade;
mod http;
mod locks;
mod permissions;
mod replication;
mod streams;
mod tokens;

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use base64::Engine as _;
use serde_json::{Value, json};

use super::cluster::{Binary, Cluster, wait_until};

const OK: &str = "ok";
const DENIED: &str = "etcdserver: permission denied";
const INVALID: &str = "etcdserver: invalid auth token";
const ANONYMOUS: &str = "etcdserver: user name is empty";

/// Every user's password.
const PASSWORD: &str = "correct-horse-battery";

/// Encodes a key or value for the gateway.
fn b64(text: &str) -> String {
    base64::engine::general_purpose::STANDARD.encode(text)
}

/// Sends an HTTP/1.0 request, and returns the connection.
fn send(to: SocketAddr, path: &str, headers: &str, body: &str) -> TcpStream {
    let mut connection = TcpStream::connect(to).unwrap();
    let length = body.len();
    write!(connection, "POST {path} HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}")
        .unwrap();
    connection
}

/// Returns the head and the body of a response.
fn receive(mut connection: TcpStream) -> (String, String) {
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.to_owned(), body.to_owned())
}

/// A client of the gateway. An empty token means no credentials.
#[derive(Clone)]
struct User {
    to: SocketAddr,
    token: String,
}

impl User {
    fn anonymous(cluster: &Cluster, n: usize) -> User {
        User { to: cluster.client_addr(n), token: String::new() }
    }

    fn log_in(cluster: &Cluster, n: usize, name: &str) -> User {
        let anonymous = User::anonymous(cluster, n);
        let response =
            anonymous.ok("auth/authenticate", json!({ "name": name, "password": PASSWORD }));
        User { token: response["token"].as_str().unwrap().to_owned(), ..anonymous }
    }

    /// Returns the same credentials for member `n`.
    fn at(&self, cluster: &Cluster, n: usize) -> User {
        User { to: cluster.client_addr(n), token: self.token.clone() }
    }

    /// Starts a call of `/v3/PATH`.
    fn begin(&self, path: &str, request: &Value) -> TcpStream {
        let header = format!("Authorization: {}\r\n", self.token);
        let header = if self.token.is_empty() { "" } else { &header };
        send(self.to, &format!("/v3/{path}"), header, &request.to_string())
    }

    fn call(&self, path: &str, request: Value) -> Value {
        let (_, body) = receive(self.begin(path, &request));
        serde_json::from_str(&body).unwrap_or_else(|_| panic!("{path}: {body}"))
    }

    /// Returns [`OK`], or the error's text.
    fn result(&self, path: &str, request: Value) -> String {
        self.call(path, request)["message"].as_str().unwrap_or(OK).to_owned()
    }

    #[track_caller]
    fn ok(&self, path: &str, request: Value) -> Value {
        let response = self.call(path, request);
        assert!(response["message"].is_null(), "{path}: {response}");
        response
    }

    fn put(&self, key: &str) -> String {
        self.result("kv/put", json!({ "key": b64(key) }))
    }

    fn get(&self, key: &str) -> String {
        self.result("kv/range", json!({ "key": b64(key) }))
    }

    fn grant(&self, role: &str, kind: &str, key: &str, range_end: &str) {
        let perm = json!({ "permType": kind, "key": b64(key), "range_end": b64(range_end) });
        self.ok("auth/role/grant", json!({ "name": role, "perm": perm }));
    }

    /// Returns [`OK`], or the reason for which a new watcher is cancelled.
    fn watch(&self, key: &str, range_end: &str) -> String {
        let create = json!({ "create_request": { "key": b64(key), "range_end": b64(range_end) } });
        let created = Lines::of(self.begin("watch", &create)).next();
        created["cancel_reason"].as_str().unwrap_or(OK).to_owned()
    }
}

/// The responses of a stream.
struct Lines(std::io::Lines<std::io::BufReader<TcpStream>>);

impl Lines {
    fn of(connection: TcpStream) -> Lines {
        connection.set_read_timeout(Some(std::time::Duration::from_secs(20))).unwrap();
        Lines(std::io::BufRead::lines(std::io::BufReader::new(connection)))
    }

    fn next(&mut self) -> Value {
        let line = self.0.by_ref().map(Result::unwrap).find(|line| line.starts_with('{'));
        let mut response: Value = serde_json::from_str(&line.unwrap()).unwrap();
        if response["result"].is_null() { response } else { response["result"].take() }
    }
}

/// Flags for short election timeouts and fast password hashing.
const QUICK: [&str; 3] = ["--bcrypt-cost=4", "--heartbeat-interval=50", "--election-timeout=500"];

fn restart(cluster: &mut Cluster, n: usize, flags: &[&str]) {
    cluster.start_member_with(n, &[&QUICK, flags].concat());
}

fn start(binary: Binary, size: usize, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_some(binary, size, 0);
    for n in 0..size {
        restart(&mut cluster, n, flags);
    }
    wait_until_ready(&cluster, 0..size);
    cluster
}

/// Waits until these members serve. Unlike a read, this needs no credentials.
fn wait_until_ready(cluster: &Cluster, members: impl IntoIterator<Item = usize>) {
    for addr in members.into_iter().map(|n| cluster.client_addr(n)) {
        let is_ready = || {
            let Ok(mut connection) = TcpStream::connect(addr) else { return false };
            let mut response = String::new();
            let _ = write!(connection, "GET /health HTTP/1.0\r\n\r\n");
            let _ = connection.read_to_string(&mut response);
            response.contains(r#""health":"true""#)
        };
        wait_until(is_ready).expect("the member must serve");
    }
}

/// Enables authentication, and returns a client for root. The user `alice` may read keys with the prefix `r`, write
/// keys with the prefix `w`, and do both with the prefix `b`.
fn enable(cluster: &Cluster) -> User {
    let admin = User::anonymous(cluster, 0);
    admin.ok("auth/role/add", json!({ "name": "staff" }));
    for (user, role) in [("root", "root"), ("alice", "staff")] {
        admin.ok("auth/user/add", json!({ "name": user, "password": PASSWORD }));
        admin.ok("auth/user/grant", json!({ "user": user, "role": role }));
    }
    for (kind, key, range_end) in [("READ", "r", "s"), ("WRITE", "w", "x"), ("READWRITE", "b", "c")]
    {
        admin.grant("staff", kind, key, range_end);
    }
    admin.ok("auth/enable", json!({}));
    User::log_in(cluster, 0, "root")
}
