//! The TLS flags, and their conversion to a per-address TLS configuration.

use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use mettle_core::config::{host, is_secure, peer_addr};
use mettle_core::platform::real::{ClientAuth, Credentials, Files, Security, TlsPolicy, Version};

use super::addresses::{address, addresses, in_url};
use super::{FlagError, Flags};

/// The error for an `https` metrics URL without a certificate.
///
/// # Source
/// etcd `embed/etcd.go`, `ErrMissingClientTLSInfoForMetricsURL`.
const NO_CERTIFICATE: &str =
    "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url";

/// The TLS flags, which apply to URLs that begin with `https://`.
#[derive(Clone, Debug, Args)]
pub(super) struct SecurityFlags {
    /// Server certificate for https client URLs
    #[arg(long, env = "ETCD_CERT_FILE", value_name = "FILE")]
    cert_file: Option<PathBuf>,
    /// Private key for --cert-file
    #[arg(long, env = "ETCD_KEY_FILE", value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Require clients to present a certificate signed by --trusted-ca-file
    #[arg(long, env = "ETCD_CLIENT_CERT_AUTH", action = ArgAction::Set, default_value = "false")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    pub(super) client_cert_auth: bool,
    /// CA certificate that verifies client certificates
    #[arg(long, env = "ETCD_TRUSTED_CA_FILE", value_name = "FILE")]
    trusted_ca_file: Option<PathBuf>,
    /// Generate a self-signed certificate for https client URLs
    #[arg(long, env = "ETCD_AUTO_TLS", action = ArgAction::Set, default_value = "false")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    auto_tls: bool,
    /// Certificate for https peer URLs, used for both incoming and outgoing connections
    #[arg(long, env = "ETCD_PEER_CERT_FILE", value_name = "FILE")]
    peer_cert_file: Option<PathBuf>,
    /// Private key for --peer-cert-file
    #[arg(long, env = "ETCD_PEER_KEY_FILE", value_name = "FILE")]
    peer_key_file: Option<PathBuf>,
    /// Require peers to present a certificate signed by --peer-trusted-ca-file; false allows peer TLS without that file
    #[arg(long, env = "ETCD_PEER_CLIENT_CERT_AUTH", action = ArgAction::Set)]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    peer_client_cert_auth: Option<bool>,
    /// CA certificate that verifies peer certificates
    #[arg(long, env = "ETCD_PEER_TRUSTED_CA_FILE", value_name = "FILE")]
    peer_trusted_ca_file: Option<PathBuf>,
    /// Generate a self-signed certificate for https peer URLs, and skip verification of peers
    #[arg(long, env = "ETCD_PEER_AUTO_TLS", action = ArgAction::Set, default_value = "false")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    peer_auto_tls: bool,
    /// Client certificate for outgoing peer connections [default: --peer-cert-file]
    #[arg(long, env = "ETCD_PEER_CLIENT_CERT_FILE", value_name = "FILE")]
    peer_client_cert_file: Option<PathBuf>,
    /// Private key for --peer-client-cert-file
    #[arg(long, env = "ETCD_PEER_CLIENT_KEY_FILE", value_name = "FILE")]
    peer_client_key_file: Option<PathBuf>,
    /// Certificate revocation list for clients
    #[arg(long, env = "ETCD_CLIENT_CRL_FILE", value_name = "FILE")]
    client_crl_file: Option<PathBuf>,
    /// Certificate revocation list for peers
    #[arg(long, env = "ETCD_PEER_CRL_FILE", value_name = "FILE")]
    peer_crl_file: Option<PathBuf>,
    /// Allowed host names; a client certificate must match one of them
    #[arg(long, env = "ETCD_CLIENT_CERT_ALLOWED_HOSTNAME", value_delimiter = ',')]
    #[arg(value_name = "NAMES")]
    client_cert_allowed_hostname: Vec<String>,
    /// Allowed common names of client certificates; hidden because etcd only offers it in the configuration file
    #[arg(long, env = "ETCD_CLIENT_CERT_ALLOWED_CN", value_delimiter = ',', hide = true)]
    client_cert_allowed_cn: Vec<String>,
    /// Allowed common names; a peer certificate must have one of them
    #[arg(long, env = "ETCD_PEER_CERT_ALLOWED_CN", value_delimiter = ',', value_name = "NAMES")]
    peer_cert_allowed_cn: Vec<String>,
    /// Allowed host names; a peer certificate must match one of them
    #[arg(long, env = "ETCD_PEER_CERT_ALLOWED_HOSTNAME", value_delimiter = ',')]
    #[arg(value_name = "NAMES")]
    peer_cert_allowed_hostname: Vec<String>,
    /// Accept a peer certificate even if it has no SANs, or they do not match the peer's IP address
    #[arg(long, env = "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION", action = ArgAction::Set)]
    #[arg(default_value = "false", value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    peer_skip_client_san_verification: bool,
    /// Allowed TLS 1.2 cipher suites, such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 [default: all secure suites]
    #[arg(long, env = "ETCD_CIPHER_SUITES", value_delimiter = ',', value_name = "NAMES")]
    cipher_suites: Vec<String>,
    /// Minimum TLS version: TLS1.2 or TLS1.3
    #[arg(long, env = "ETCD_TLS_MIN_VERSION", default_value = "TLS1.2", value_name = "VERSION")]
    tls_min_version: String,
    /// Maximum TLS version [default: TLS1.3]
    #[arg(long, env = "ETCD_TLS_MAX_VERSION", default_value = "", value_name = "VERSION")]
    #[arg(hide_default_value = true)]
    tls_max_version: String,
}

/// Builds the error for a missing `flag` that the flag `given` requires.
pub(super) fn needed(flag: &'static str, given: &str) -> FlagError {
    FlagError { flag, value: String::new(), why: format!("required when --{given} is set") }
}

/// Pairs a certificate flag with its key flag, named in `names`. Fails if only one is set.
pub(super) fn both_or_none(
    files: [&Option<PathBuf>; 2],
    names: [&'static str; 2],
) -> Result<Option<Files>, FlagError> {
    match files.map(Option::clone) {
        [Some(certificate), Some(key)] => Ok(Some(Files { certificate, key })),
        [Some(_), None] => Err(needed(names[1], names[0])),
        [None, Some(_)] => Err(needed(names[0], names[1])),
        [None, None] => Ok(None),
    }
}

impl SecurityFlags {
    /// Returns the separate client certificate for outgoing peer connections, if configured.
    fn abroad(&self) -> Result<Option<Files>, FlagError> {
        let files = [&self.peer_client_cert_file, &self.peer_client_key_file];
        both_or_none(files, ["peer-client-cert-file", "peer-client-key-file"])
    }

    /// Fails if the flags promise a protection that no listener gives.
    fn check_effect(&self, security: &Security) -> Result<(), FlagError> {
        let client = [
            ("client-cert-auth", self.client_cert_auth),
            ("trusted-ca-file", self.trusted_ca_file.is_some()),
            ("client-crl-file", self.client_crl_file.is_some()),
            ("client-cert-allowed-hostname", !given(&self.client_cert_allowed_hostname).is_empty()),
            ("client-cert-allowed-cn", !given(&self.client_cert_allowed_cn).is_empty()),
            ("cert-file", self.cert_file.is_some()),
            ("key-file", self.key_file.is_some()),
            ("auto-tls", self.auto_tls),
        ];
        // The other peer flags also apply to outgoing connections, as while a cluster moves to TLS.
        let peer = [
            ("peer-client-cert-auth", self.peer_client_cert_auth == Some(true)),
            ("peer-crl-file", self.peer_crl_file.is_some()),
            ("peer-cert-allowed-cn", !given(&self.peer_cert_allowed_cn).is_empty()),
            ("peer-cert-allowed-hostname", !given(&self.peer_cert_allowed_hostname).is_empty()),
        ];
        let listener = |whose| security.listens.values().find(|it| it.whose == whose);
        for (whose, flags) in [("client", &client[..]), ("peer", &peer[..])] {
            if let Some((flag, _)) = flags.iter().find(|it| it.1 && listener(whose).is_none()) {
                let why = format!(
                    "has no effect, because no URL in --listen-{whose}-urls begins with https://"
                );
                return Err(FlagError { flag, value: String::new(), why });
            }
        }
        let admits_anybody = listener("peer")
            .is_some_and(|it| it.certificate.is_some() && it.guests.trusted_ca.is_none());
        if admits_anybody && self.peer_client_cert_auth.is_none() {
            let why = "required to verify peers; to accept any, set --peer-client-cert-auth=false";
            let (value, why) = (String::new(), why.to_owned());
            return Err(FlagError { flag: "peer-trusted-ca-file", value, why });
        }
        Ok(())
    }

    fn dialect(&self) -> Result<TlsPolicy, FlagError> {
        tls_policy(
            &self.tls_min_version,
            &self.tls_max_version,
            ("cipher-suites", &self.cipher_suites),
        )
    }
}

/// Validates the TLS version and cipher suite flags.
///
/// # Source
/// etcd `embed/config.go`: cipher suites cannot be set if only TLS 1.3 is enabled.
pub(crate) fn tls_policy(
    min: &str,
    max: &str,
    (ciphers_flag, ciphers): (&'static str, &[String]),
) -> Result<TlsPolicy, FlagError> {
    let oldest = version("tls-min-version", min, Version::Tls12)?;
    let newest = version("tls-max-version", max, Version::Tls13)?;
    let wrong = |flag, value: &str, why: &str| {
        Err(FlagError { flag, value: value.to_owned(), why: why.to_owned() })
    };
    if oldest > newest {
        return wrong("tls-min-version", min, "higher than --tls-max-version");
    }
    let ciphers: Vec<String> = given(ciphers);
    if oldest == Version::Tls13 && !ciphers.is_empty() {
        return wrong(
            ciphers_flag,
            &ciphers.join(","),
            "cipher suites are not configurable in TLS 1.3",
        );
    }
    let all = [Version::Tls12, Version::Tls13].into_iter();
    let left_out = all.filter(|version| !(oldest..=newest).contains(version)).collect();
    Ok(TlsPolicy { ciphers, left_out })
}

fn version(flag: &'static str, text: &str, usual: Version) -> Result<Version, FlagError> {
    match text {
        "" => Ok(usual),
        "TLS1.2" => Ok(Version::Tls12),
        "TLS1.3" => Ok(Version::Tls13),
        _ => Err(FlagError {
            flag,
            value: text.to_owned(),
            why: "expected TLS1.2 or TLS1.3".to_owned(),
        }),
    }
}

/// Returns the non-empty items of a list flag.
fn given(list: &[String]) -> Vec<String> {
    list.iter().filter(|word| !word.is_empty()).cloned().collect()
}

/// The TLS flags for one kind of endpoint: client or peer.
struct Side<'a> {
    whose: &'static str,
    files: [&'a Option<PathBuf>; 2],
    names: [&'static str; 2],
    abroad: Option<Files>,
    guests: ClientAuth,
    trusted_ca: &'static str,
    dialect: TlsPolicy,
    must_verify: bool,
    is_auto_tls: bool,
}

impl Side<'_> {
    /// Returns whether a certificate is configured, either from files or by auto TLS.
    fn is_given(&self) -> bool {
        self.is_auto_tls || self.files.iter().all(|file| file.is_some())
    }

    /// Builds the TLS configuration for an https URL. Fails if a required file flag is missing.
    ///
    /// # Source
    /// etcd `client/pkg/transport/listener.go`: setting a CA is enough to require client certificates.
    fn credentials(&self, url: &str) -> Result<Credentials, FlagError> {
        let [certificate, key] = self.files;
        let missing = |flag, why: &str| {
            Err(FlagError { flag, value: String::new(), why: format!("required for {url}{why}") })
        };
        let certificate = match (certificate, key) {
            (Some(certificate), Some(key)) => {
                Some(Files { certificate: certificate.clone(), key: key.clone() })
            }
            (None, None) if self.is_auto_tls => None,
            (None, _) => return missing(self.names[0], ""),
            (_, None) => return missing(self.names[1], ""),
        };
        let ClientAuth { trusted_ca, revoked, hosts, common_names, .. } = &self.guests;
        let asks = revoked.is_some() || !hosts.is_empty() || !common_names.is_empty();
        if (self.must_verify || asks) && trusted_ca.is_none() {
            return missing(self.trusted_ca, ", to verify certificates");
        }
        let (whose, abroad, guests) = (self.whose, self.abroad.clone(), self.guests.clone());
        Ok(Credentials { whose, certificate, abroad, guests, dialect: self.dialect.clone() })
    }
}

impl Flags {
    /// Builds the TLS configuration for all listen and peer addresses.
    ///
    /// # Errors
    /// Fails if an https URL has no certificate, or if the TLS flags are inconsistent.
    pub fn security(&self) -> Result<Security, FlagError> {
        let flags = &self.security;
        let dialect = flags.dialect()?;
        let client = Side {
            whose: "client",
            files: [&flags.cert_file, &flags.key_file],
            names: ["cert-file", "key-file"],
            abroad: None,
            guests: ClientAuth {
                trusted_ca: flags.trusted_ca_file.clone(),
                revoked: flags.client_crl_file.clone(),
                hosts: given(&flags.client_cert_allowed_hostname),
                common_names: given(&flags.client_cert_allowed_cn),
                checks_origin: false,
            },
            trusted_ca: "trusted-ca-file",
            dialect: dialect.clone(),
            must_verify: flags.client_cert_auth,
            is_auto_tls: flags.auto_tls,
        };
        let peer = Side {
            whose: "peer",
            files: [&flags.peer_cert_file, &flags.peer_key_file],
            names: ["peer-cert-file", "peer-key-file"],
            abroad: flags.abroad()?,
            guests: ClientAuth {
                trusted_ca: flags.peer_trusted_ca_file.clone(),
                revoked: flags.peer_crl_file.clone(),
                hosts: given(&flags.peer_cert_allowed_hostname),
                common_names: given(&flags.peer_cert_allowed_cn),
                checks_origin: !flags.peer_skip_client_san_verification,
            },
            trusted_ca: "peer-trusted-ca-file",
            dialect,
            must_verify: flags.peer_client_cert_auth == Some(true),
            is_auto_tls: flags.peer_auto_tls,
        };
        let mut security = Security::default();
        let served = [
            ("listen-client-urls", &self.listen_client_urls, &client),
            ("listen-client-http-urls", &self.listen_client_http_urls, &client),
            ("listen-metrics-urls", &self.listen_metrics_urls, &client),
            ("listen-peer-urls", &self.listen_peer_urls, &peer),
        ];
        for (flag, urls, side) in served {
            let (secure, plain): (Vec<_>, Vec<_>) = urls.iter().partition(|url| is_secure(url));
            for url in secure {
                if flag == "listen-metrics-urls" && !side.is_given() {
                    return Err(FlagError { flag, value: url.clone(), why: NO_CERTIFICATE.into() });
                }
                security.listens.insert(address(flag, url)?, side.credentials(url)?);
            }
            if side.is_given() && flag != "listen-metrics-urls" {
                for url in &plain {
                    tracing::warn!(
                        "--{flag} {url} is served without TLS, although a certificate is configured"
                    );
                }
            }
            security.plain.extend(addresses(flag, plain)?);
        }
        flags.check_effect(&security)?;
        security.plain.retain(|addr| security.listens.contains_key(addr));
        security.peers = peer.is_given().then(|| peer.credentials("a new peer")).transpose()?;
        let cluster = self.cluster();
        let urls = cluster.split(',').filter_map(|member| Some(member.split_once('=')?.1));
        for url in urls.filter(|url| is_secure(url)) {
            let addr = in_url("initial-cluster", url, peer_addr)?;
            security.connects.insert(addr, (host(url), peer.credentials(url)?));
        }
        Ok(security)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn security(args: &[&str]) -> Result<Security, String> {
        let flags = Flags::try_parse_from(std::iter::once(&"mettled").chain(args)).expect("flags");
        flags.security().map_err(|error| error.to_string())
    }

    #[test]
    fn https_urls_need_certificates_and_http_urls_none() {
        assert_eq!(security(&[]), Ok(Security::default()));
        let client = ["--listen-client-urls", "https://127.0.0.1:1"];
        let text = "--cert-file \"\": required for https://127.0.0.1:1";
        assert_eq!(security(&client).unwrap_err(), text);
        let made_up = [&client[..], &["--auto-tls=true"]].concat();
        assert_eq!(security(&made_up).unwrap().listens.len(), 1);
        let files = ["--cert-file", "c", "--key-file", "k", "--client-cert-auth", "true"];
        let asked = security(&[&client[..], &files].concat()).unwrap_err();
        assert!(asked.starts_with("--trusted-ca-file"), "{asked}");
    }

    #[test]
    fn peers_are_verified_against_their_url_hosts() {
        let peer = ["--initial-cluster", "a=https://localhost:2380,b=http://127.0.0.1:2"];
        let found = security(&[&peer[..], &["--peer-auto-tls", "true"]].concat()).unwrap();
        let names: Vec<&str> = found.connects.values().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["localhost"]);
        assert_eq!(host("https://[::1]:2380/"), "::1");
        let half = security(&["--peer-client-cert-file", "c"]).unwrap_err();
        assert_eq!(
            half,
            "--peer-client-key-file \"\": required when --peer-client-cert-file is set"
        );
    }
}
