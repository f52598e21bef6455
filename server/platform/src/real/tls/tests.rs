//! Tests of certificate rotation and revocation while a member runs.

use std::path::Path;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, IsCa, Issuer,
    KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::Net;
use crate::real::{Syncs, secure_platform};

const HOST: &str = "127.0.0.1";
/// The serial number of every test certificate.
const SERIAL: u64 = 7;

/// Creates a CA and writes its certificate to `to`.
fn authority(to: &Path) -> Issuer<'static, KeyPair> {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    std::fs::write(to, params.self_signed(&key).unwrap().pem()).unwrap();
    Issuer::new(params, key)
}

/// Writes a certificate signed by `authority`, and its key.
fn certify(files: &Files, authority: &Issuer<'_, KeyPair>) {
    certify_for(files, HOST, authority);
}

fn certify_for(files: &Files, host: &str, authority: &Issuer<'_, KeyPair>) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
    params.serial_number = Some(SERIAL.into());
    write(&files.certificate, &params.signed_by(&key, authority).unwrap().pem());
    write(&files.key, &key.serialize_pem());
}

/// Writes a CRL that revokes `serial`.
fn revoke(to: &Path, serial: u64, authority: &Issuer<'_, KeyPair>) {
    let revoked = RevokedCertParams {
        serial_number: serial.into(),
        revocation_time: date_time_ymd(2020, 1, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 1, 1),
        next_update: date_time_ymd(2999, 1, 1),
        crl_number: serial.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    write(to, &list.signed_by(authority).unwrap().pem().unwrap());
}

/// Writes a file and advances its mtime, because file timestamps can be several milliseconds coarse.
fn write(to: &Path, text: &str) {
    let before = files::changed(to);
    std::fs::write(to, text).unwrap();
    if let Some(before) = before {
        std::fs::File::open(to).unwrap().set_modified(before + Duration::from_secs(1)).unwrap();
    }
}

/// A listening peer and a connecting peer, with certificates from a CA that both trust.
struct Peers {
    dir: tempfile::TempDir,
    trusted: Issuer<'static, KeyPair>,
    listens: Files,
    connects: Files,
    net: Arc<dyn Net>,
    addr: SocketAddr,
}

impl Peers {
    async fn start(dialect: TlsPolicy) -> Peers {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path();
        let trusted = authority(&dir.join("trusted.pem"));
        revoke(&dir.join("revoked.pem"), SERIAL + 1, &trusted);
        let [listens, connects] = ["listens", "connects"].map(|name| Files {
            certificate: dir.join(format!("{name}.pem")),
            key: dir.join(format!("{name}.key")),
        });
        let credentials = |files: &Files| {
            certify(files, &trusted);
            let [trusted_ca, revoked] = ["trusted.pem", "revoked.pem"].map(|it| Some(dir.join(it)));
            Credentials {
                whose: "peer",
                certificate: Some(files.clone()),
                abroad: None,
                guests: ClientAuth {
                    trusted_ca,
                    revoked,
                    checks_origin: true,
                    ..ClientAuth::default()
                },
                dialect: dialect.clone(),
            }
        };
        let addr = std::net::TcpListener::bind((HOST, 0)).unwrap().local_addr().unwrap();
        let security = Security {
            listens: [(addr, credentials(&listens))].into(),
            connects: [(addr, (HOST.to_owned(), credentials(&connects)))].into(),
            ..Security::default()
        };
        let net = secure_platform(&dir.join("data"), security, Syncs::Real).unwrap().net;
        let mut listener = net.listen(addr).await.unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _ = stream.write_all(b"!").await;
            }
        });
        Peers { dir: scratch, trusted, listens, connects, net, addr }
    }

    async fn can_talk(&self) -> bool {
        let Ok(mut stream) = self.net.connect(self.addr).await else { return false };
        // A rejected client only sees the error on its first read after the handshake.
        stream.read_u8().await.is_ok()
    }
}

#[tokio::test]
async fn both_sides_present_a_rotated_certificate() {
    let peers = Peers::start(TlsPolicy::default()).await;
    let stranger = authority(&peers.dir.path().join("stranger.pem"));
    for files in [&peers.connects, &peers.listens] {
        certify(files, &stranger);
        assert!(!peers.can_talk().await, "{files:?} are signed by an untrusted CA");
        certify(files, &peers.trusted);
        assert!(peers.can_talk().await, "{files:?}");
    }
}

#[tokio::test]
async fn a_san_mismatch_is_accepted_only_on_a_unix_socket() {
    let peers = Peers::start(TlsPolicy::default()).await;
    certify_for(&peers.connects, "127.0.0.9", &peers.trusted);
    assert!(!peers.can_talk().await);
    peers.net.named(peers.addr, &format!("unixs://{}", peers.dir.path().join("socket").display()));
    let mut listener = peers.net.listen(peers.addr).await.unwrap();
    let greeted = async { listener.accept().await.unwrap().0.write_all(b"!").await };
    let (greeted, can_talk) = tokio::join!(greeted, peers.can_talk());
    assert!(can_talk, "{greeted:?}");
}

#[tokio::test]
async fn a_revoked_peer_resumes_no_session() {
    for left_out in [Version::Tls12, Version::Tls13] {
        let dialect = TlsPolicy { left_out: vec![left_out], ..TlsPolicy::default() };
        let peers = Peers::start(dialect.clone()).await;
        assert!(peers.can_talk().await, "{dialect:?}");
        revoke(&peers.dir.path().join("revoked.pem"), SERIAL, &peers.trusted);
        assert!(!peers.can_talk().await, "{dialect:?}");
    }
}

#[tokio::test]
async fn all_crls_apply_and_an_invalid_file_rejects_all_clients() {
    let peers = Peers::start(TlsPolicy::default()).await;
    let (file, stranger) =
        (peers.dir.path().join("revoked.pem"), peers.dir.path().join("stranger.pem"));
    let harmless = std::fs::read_to_string(&file).unwrap();
    revoke(&file, SERIAL, &authority(&stranger));
    let listed = std::fs::read_to_string(&file).unwrap();
    for (text, is_welcome) in [
        (format!("words before the list\n{harmless}"), true),
        (String::new(), false),
        (harmless[..harmless.len() / 2].to_owned(), false),
        (format!("{harmless}{listed}"), false),
        (harmless, true),
    ] {
        std::fs::write(&file, &text).unwrap();
        assert_eq!(peers.can_talk().await, is_welcome, "{text}");
    }
}

#[tokio::test]
async fn a_member_without_a_certificate_does_not_fall_back_to_plaintext() {
    let Peers { dir: _dir, net, .. } = Peers::start(TlsPolicy::default()).await;
    let newcomer = std::net::TcpListener::bind((HOST, 0)).unwrap();
    let addr = newcomer.local_addr().unwrap();
    net.secure(addr, HOST);
    assert!(net.connect(addr).await.is_err_and(|it| it.to_string().contains("--peer-cert-file")));
    net.plain(addr);
    assert!(net.connect(addr).await.is_ok(), "a URL changed to plaintext must connect");
}
