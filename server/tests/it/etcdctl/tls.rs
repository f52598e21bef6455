//! Tests client and peer TLS: only a valid certificate from the trusted CA is accepted.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, IsCa, Issuer,
    KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber, date_time_ymd,
};

use super::cluster::{wait_until, which};
use crate::ports::free_addrs;

/// Writes `NAME.pem` and `NAME.key` for 127.0.0.1, signed by `authority`.
pub(super) fn certify(dir: &Path, name: &str, authority: &Issuer<'_, KeyPair>) {
    certify_for(dir, name, "127.0.0.1", authority);
}

/// Like [`certify`], but for `host`. The serial number is the length of `name`.
pub(super) fn certify_for(dir: &Path, name: &str, host: &str, authority: &Issuer<'_, KeyPair>) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
    params.serial_number = Some(SerialNumber::from(name.len() as u64));
    let certificate = params.signed_by(&key, authority).unwrap();
    std::fs::write(dir.join(format!("{name}.pem")), certificate.pem()).unwrap();
    std::fs::write(dir.join(format!("{name}.key")), key.serialize_pem()).unwrap();
}

/// Creates a CA and writes its certificate to `NAME.pem`.
pub(super) fn authority(dir: &Path, name: &str) -> Issuer<'static, KeyPair> {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // OpenSSL takes a certificate for self-signed if its subject equals its issuer.
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    let certificate = params.self_signed(&key).unwrap();
    std::fs::write(dir.join(format!("{name}.pem")), certificate.pem()).unwrap();
    Issuer::new(params, key)
}

/// Child processes that are killed on drop.
pub(super) struct Members(pub(super) Vec<Child>);

impl Drop for Members {
    fn drop(&mut self) {
        for member in &mut self.0 {
            let _ = member.kill();
            let _ = member.wait();
        }
    }
}

#[test(needs(ETCDCTL))]
fn clients_and_peers_are_encrypted_and_verified() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let (ours, other) = (authority(dir, "ca"), authority(dir, "other-ca"));
    certify(dir, "member", &ours);
    certify(dir, "client", &ours);
    certify(dir, "stranger", &other);
    let file = |name: &str| dir.join(name).display().to_string();
    let addrs = free_addrs(8);
    let cluster: Vec<String> =
        (0..4).map(|n| format!("m{n}=https://{}", addrs[2 * n + 1])).collect();
    let start = |n: usize, known: usize, state: &str| {
        let (client, peer) =
            (format!("https://{}", addrs[2 * n]), format!("https://{}", addrs[2 * n + 1]));
        Command::new(env!("CARGO_BIN_EXE_mettled"))
            .env_clear()
            .args(["--name", &format!("m{n}"), "--data-dir", &file(&format!("m{n}"))])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &cluster[..known].join(",")])
            .args(["--initial-cluster-state", state])
            .args(["--cert-file", &file("member.pem"), "--key-file", &file("member.key")])
            .args(["--client-cert-auth", "--trusted-ca-file", &file("ca.pem")])
            .args(["--peer-cert-file", &file("member.pem"), "--peer-key-file", &file("member.key")])
            .args(["--peer-client-cert-auth", "--peer-trusted-ca-file", &file("ca.pem")])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };
    let mut members = Members((0..3).map(|n| start(n, 3, "new")).collect());
    let run = |identity: &str, endpoint: String, arguments: &[&str]| {
        let mut etcdctl = Command::new(which("etcdctl").expect("the test declares this need"));
        let (certificate, key) =
            (file(&format!("{identity}.pem")), file(&format!("{identity}.key")));
        let args = ["--cacert", &file("ca.pem"), "--cert", &certificate, "--key", &key];
        let etcdctl = etcdctl.env_clear().env("ETCDCTL_API", "3").args(args);
        let etcdctl =
            etcdctl.args(["--endpoints", &endpoint, "--command-timeout=2s"]).args(arguments);
        String::from_utf8(etcdctl.output().unwrap().stdout).unwrap()
    };
    let put =
        |identity: &str, endpoint: String| run(identity, endpoint, &["put", "k", "v"]) == "OK\n";
    for n in 0..3 {
        let endpoint = || format!("https://{}", addrs[2 * n]);
        wait_until(|| put("client", endpoint()))
            .expect("a client with a trusted certificate must be served");
    }
    assert!(
        !put("stranger", format!("https://{}", addrs[0])),
        "a certificate from another CA must be rejected"
    );
    assert!(!put("client", format!("http://{}", addrs[0])), "plaintext must be rejected");

    // A member that joins later and the existing members must verify each other's certificates.
    let urls = format!("--peer-urls=https://{}", addrs[7]);
    let add = ["member", "add", "m3", &urls];
    let is_added =
        || run("client", format!("https://{}", addrs[0]), &add).contains("added to cluster");
    wait_until(is_added).expect("`member add` must eventually succeed");
    members.0.push(start(3, 4, "existing"));
    wait_until(|| put("client", format!("https://{}", addrs[6])))
        .expect("the new member must serve");
}

/// Writes `crl.pem`, which revokes the certificate called `name`, or is empty for `None`.
pub(super) fn revoke(dir: &Path, name: Option<&str>, authority: &Issuer<'_, KeyPair>) {
    let revoked = name.map(|name| RevokedCertParams {
        serial_number: SerialNumber::from(name.len() as u64),
        revocation_time: date_time_ymd(2026, 1, 1),
        reason_code: None,
        invalidity_date: None,
    });
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2026, 1, 1),
        next_update: date_time_ymd(2126, 1, 1),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: revoked.into_iter().collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let list = list.signed_by(authority).unwrap();
    std::fs::write(dir.join("crl.pem"), list.pem().unwrap()).unwrap();
}

#[test(needs(ETCDCTL))]
fn clients_are_refused_for_their_names_and_when_they_are_revoked() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let ca = authority(dir, "ca");
    certify(dir, "member", &ca);
    certify_for(dir, "client", "client.test", &ca);
    certify_for(dir, "stolen-one", "client.test", &ca);
    certify_for(dir, "elsewhere", "other.test", &ca);
    revoke(dir, None, &ca);
    let file = |name: &str| dir.join(name).display().to_string();
    let addrs = free_addrs(2);
    let (client, peer) = (format!("https://{}", addrs[0]), format!("http://{}", addrs[1]));
    let member = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .args(["--name", "m", "--data-dir", &file("m"), "--listen-client-urls", &client])
        .args(["--advertise-client-urls", &client, "--listen-peer-urls", &peer])
        .args(["--initial-advertise-peer-urls", &peer])
        .args(["--cert-file", &file("member.pem"), "--key-file", &file("member.key")])
        .args(["--client-cert-auth", "--trusted-ca-file", &file("ca.pem")])
        .args(["--client-crl-file", &file("crl.pem")])
        .args(["--client-cert-allowed-hostname", "client.test,another.test"])
        .args(["--cipher-suites", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"])
        .args(["--tls-max-version", "TLS1.2"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let _member = Members(vec![member]);
    let put = |identity: &str| {
        let mut etcdctl = Command::new(which("etcdctl").expect("the test declares this need"));
        let (certificate, key) =
            (file(&format!("{identity}.pem")), file(&format!("{identity}.key")));
        let args = ["--cacert", &file("ca.pem"), "--cert", &certificate, "--key", &key];
        let etcdctl = etcdctl.env_clear().env("ETCDCTL_API", "3").args(args);
        let args = ["--endpoints", &client, "--command-timeout=2s", "put", "k", "v"];
        etcdctl.args(args).output().unwrap().stdout == b"OK\n"
    };
    wait_until(|| put("client")).expect("a client with an allowed host name must be served");
    assert!(!put("elsewhere"), "a host name that is not allowed must be rejected");
    assert!(put("stolen-one"), "the certificate must be accepted until it is revoked");
    revoke(dir, Some("stolen-one"), &ca);
    assert!(!put("stolen-one"), "a revoked certificate must be rejected");
    assert!(put("client"));
}
