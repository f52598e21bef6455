//! Tests `real --endpoints` against an etcd cluster with TLS that another client also uses.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::Value;

use crate::{read, wait_until};

const TLS: [&str; 3] = ["--cacert=ca.pem", "--cert=own.pem", "--key=own.key"];

/// A local three-member etcd cluster that requires client certificates.
struct Cluster {
    directory: PathBuf,
    endpoints: String,
    members: Vec<Child>,
}

impl Cluster {
    fn start(name: &str) -> Cluster {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("endpoints-{name}"));
        let _ = std::fs::remove_dir_all(&directory);
        std::fs::create_dir_all(&directory).unwrap();
        certify(&directory);
        let sockets = [(); 6].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let ports = sockets.map(|socket| socket.local_addr().unwrap().port());
        let client = |at: usize| format!("https://127.0.0.1:{}", ports[at]);
        let peer = |at: usize| format!("http://127.0.0.1:{}", ports[3 + at]);
        let initial = [0, 1, 2].map(|at| format!("e{at}={}", peer(at))).join(",");
        let member = |at: usize| {
            let mut etcd = Command::new("etcd");
            etcd.args(["--name", &format!("e{at}"), "--initial-cluster", &initial]);
            etcd.args([
                "--listen-client-urls",
                &client(at),
                "--advertise-client-urls",
                &client(at),
            ]);
            etcd.args([
                "--listen-peer-urls",
                &peer(at),
                "--initial-advertise-peer-urls",
                &peer(at),
            ]);
            etcd.args([
                "--cert-file=own.pem",
                "--key-file=own.key",
                "--trusted-ca-file=ca.pem",
                "--client-cert-auth",
            ]);
            etcd.current_dir(&directory).stderr(Stdio::null()).spawn().unwrap()
        };
        let (endpoints, members) = ([0, 1, 2].map(client).join(","), (0..3).map(member).collect());
        let cluster = Cluster { directory, endpoints, members };
        wait_until("the cluster serves", || cluster.etcdctl("put other/first 1").contains("OK"));
        cluster
    }

    /// Runs etcdctl against the cluster and returns its stdout.
    fn etcdctl(&self, words: &str) -> String {
        let mut etcdctl = Command::new("etcdctl");
        etcdctl.args(["--endpoints", &self.endpoints]).args(TLS).args(words.split(' '));
        String::from_utf8(etcdctl.current_dir(&self.directory).output().unwrap().stdout).unwrap()
    }

    fn revision(&self) -> i64 {
        let response: Value =
            serde_json::from_str(&self.etcdctl("get other/first -w json")).unwrap();
        response["header"]["revision"].as_i64().unwrap()
    }

    fn real(&self, flags: &[&str]) -> Command {
        let mut real = Command::new(env!("CARGO_BIN_EXE_mettle-sim"));
        real.args(["real", "--report-dir", "report", "--endpoints", &self.endpoints]).args(flags);
        real.current_dir(&self.directory).stdout(Stdio::null());
        real
    }

    /// Starts a long run, and waits until it has written a key; returns that key.
    fn begin(&self) -> (Child, String) {
        let run = self.real(&TLS).args(["--duration", "10m"]).spawn().unwrap();
        let mut keys = String::new();
        wait_until("the run writes", || {
            keys = self.etcdctl("get --prefix --keys-only /mettle-real/");
            !keys.is_empty()
        });
        (run, keys.lines().next().unwrap().to_owned())
    }

    /// Stops a run with SIGINT, checks that it deleted its keys, and returns its verdict.
    fn end(&self, mut run: Child) -> Value {
        kill(Pid::from_raw(run.id() as i32), Signal::SIGINT).unwrap();
        run.wait().unwrap();
        assert_eq!(self.etcdctl("get --prefix --keys-only /mettle-real/"), "", "the run cleans up");
        read(&self.directory.join("report/verdict.json"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            let _ = (member.kill(), member.wait());
        }
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

/// Writes a CA certificate, and one certificate and key that servers and clients share.
fn certify(directory: &Path) {
    let (authority_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let mut authority = CertificateParams::new(vec![]).unwrap();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "authority");
    std::fs::write(directory.join("ca.pem"), authority.self_signed(&authority_key).unwrap().pem())
        .unwrap();
    let own = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    let own = own.signed_by(&key, &Issuer::new(authority, authority_key)).unwrap();
    std::fs::write(directory.join("own.pem"), own.pem()).unwrap();
    std::fs::write(directory.join("own.key"), key.serialize_pem()).unwrap();
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn other_clients_cause_no_violation_and_keep_their_data() {
    let cluster = Cluster::start("shared");
    let lease = cluster.etcdctl("lease grant 600").split(' ').nth(1).unwrap().to_owned();
    let (run, _) = cluster.begin();
    for round in 0..10 {
        cluster.etcdctl(&format!("put other/{round} x --lease {lease}"));
        cluster.etcdctl(&format!("del other/{}", round / 2 + 5));
    }
    assert_eq!(
        cluster.etcdctl("get other/first --rev 2 --print-value-only"),
        "1\n",
        "nothing is compacted"
    );
    cluster.etcdctl(&format!("compact {}", cluster.revision()));
    cluster.etcdctl("put other/last 1");
    let verdict = cluster.end(run);
    assert_eq!(verdict["verdict"], "pass", "{verdict:#}");
    assert!(verdict["operations"]["ok"].as_u64().unwrap() >= 20, "{verdict:#}");
    assert_eq!(cluster.etcdctl("lease list"), format!("found 1 leases\n{lease}\n"));
    assert_eq!(cluster.etcdctl("get other/0 --print-value-only"), "x\n");

    let (run, key) = cluster.begin();
    cluster.etcdctl(&format!("put {key} intruder"));
    let verdict = cluster.end(run);
    assert_eq!(verdict["verdict"], "unknown", "{verdict:#}");
    assert!(
        verdict["reason"].as_str().unwrap().contains("probably by another client"),
        "{verdict:#}"
    );
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn a_member_may_die_and_a_compaction_may_be_allowed() {
    let mut cluster = Cluster::start("faults");
    let refused = cluster.real(&TLS[..1]).output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(4) && said.contains("TLS flags"), "{said}");
    let mut run =
        cluster.real(&TLS).args(["--duration", "8s", "--allow", "compact"]).spawn().unwrap();
    wait_until("the run compacts", || cluster.etcdctl("get other/first --rev 2").is_empty());
    cluster.members[0].kill().unwrap();
    run.wait().unwrap();
    let verdict = read(&cluster.directory.join("report/verdict.json"));
    // Known etcd 3.4 bug: a watch that starts at the compact revision misses a delete at that revision.
    assert!(verdict["verdict"] == "pass" || verdict["checker"] == "watch.resumable", "{verdict:#}");
    assert!(verdict["operations"]["fail"].as_u64().unwrap() > 0, "{verdict:#}");
}
