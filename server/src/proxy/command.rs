//! The command line of `mettled proxy`, which follows that of `etcd grpc-proxy start`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Parser};
use mettle_client::{CacheOptions, Client, Login, Options, Tls};

use super::config::ProxyConfig;
use crate::api::STREAMS;
use crate::config::resolve;
use crate::flags::{LogFormat, LogLevel, time};
use crate::platform::real::{self, ClientAuth, Credentials, Files, Security, TlsPolicy};
use crate::process::signals::Stop;
use crate::process::{descriptors, log, runtime};
use crate::transport::{Settings, SlowClients};

/// Timeout for a client's handshake, and for each part of a unary request.
const SLOW_CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// A gRPC proxy that serves watches and serializable reads from a cache, and forwards all other requests.
#[derive(Parser)]
#[command(
    name = "mettled proxy",
    bin_name = "mettled proxy",
    max_term_width = 100,
    args_override_self = true
)]
pub struct ProxyFlags {
    /// Client URLs of the cluster's members
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:2379", value_name = "URL,…")]
    endpoints: Vec<String>,
    /// Address to listen on for clients
    #[arg(long, default_value = "127.0.0.1:23790", value_name = "HOST:PORT", value_parser = address)]
    listen_addr: SocketAddr,
    /// URL that MemberList returns instead of the cluster's members
    #[arg(long, value_name = "URL")]
    advertise_client_url: Option<String>,
    /// Additional address that serves only /health and /metrics, without TLS
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    metrics_addr: Option<SocketAddr>,
    /// Prefix to add to every key
    #[arg(long, default_value = "", value_name = "PREFIX", hide_default_value = true)]
    namespace: String,
    /// Maximum size of a request
    #[arg(long, default_value_t = ProxyConfig::default().request_bytes, value_name = "BYTES")]
    max_send_bytes: usize,
    /// Maximum concurrent streams per client connection
    #[arg(long, default_value_t = u32::MAX, value_name = "COUNT", hide_default_value = true)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    max_concurrent_streams: u32,
    /// Idle time after which a client is pinged; 0 disables pings
    #[arg(long, default_value = "2h", value_parser = time, value_name = "TIME")]
    grpc_keepalive_interval: Duration,
    /// Time to wait for the response to a ping
    #[arg(long, default_value = "20s", value_parser = time, value_name = "TIME")]
    grpc_keepalive_timeout: Duration,
    /// CA certificate that verifies the members
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Client certificate for connections to the members; callers never act as its user
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// Private key for --cert
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Accept any certificate from the members, for tests only
    #[arg(long, action = ArgAction::Set, default_value = "false", value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    insecure_skip_tls_verify: bool,
    /// Server certificate of the proxy, which then requires TLS
    #[arg(long, value_name = "FILE", requires = "key_file")]
    cert_file: Option<PathBuf>,
    /// Private key for --cert-file
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
    /// CA certificate that verifies the clients, which must then present a certificate
    #[arg(long, value_name = "FILE")]
    trusted_ca_file: Option<PathBuf>,
    /// Certificate revocation list for clients
    #[arg(long, value_name = "FILE", requires = "trusted_ca_file")]
    client_crl_file: Option<PathBuf>,
    /// Serve TLS with a generated certificate
    #[arg(long, action = ArgAction::Set, default_value = "false", value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    auto_tls: bool,
    /// Log debug messages too
    #[arg(long, action = ArgAction::Set, default_value = "false", value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    debug: bool,
    /// Prefix of the keys to cache, within the namespace [default: all keys] (not in etcd)
    #[arg(long, default_value = "", value_name = "PREFIX", hide_default_value = true)]
    cache_prefix: String,
    /// Maximum size of the cached keys; above it, all requests are forwarded (not in etcd)
    #[arg(long, default_value_t = CacheOptions::default().bytes_max, value_name = "BYTES")]
    cache_bytes: usize,
    /// User that fills the cache if authentication is enabled; needs read access to the cached keys (not in etcd)
    #[arg(long, env = "METTLE_CACHE_USER", value_name = "NAME:PASSWORD", hide_env_values = true)]
    cache_user: Option<String>,
    /// Interval between progress notifications to idle watchers that request them (not in etcd)
    #[arg(long, default_value = "10m", value_parser = time, value_name = "TIME")]
    watch_progress_notify_interval: Duration,
    /// Accepted for compatibility: the proxy stores nothing on disk
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

fn address(text: &str) -> Result<SocketAddr, String> {
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    // As in Go, a missing host means all interfaces.
    let host = if text.starts_with(':') { "0.0.0.0" } else { "" };
    resolve(&format!("http://{host}{text}"))
}

impl ProxyFlags {
    /// Parses the arguments that follow `proxy`. A leading `start` is skipped.
    pub fn read(args: impl Iterator<Item = String>) -> Result<ProxyFlags, clap::Error> {
        let mut args = args.peekable();
        args.next_if(|arg| arg == "start");
        ProxyFlags::try_parse_from(std::iter::once("proxy".to_owned()).chain(args))
    }

    /// Runs the proxy until it receives a stop signal.
    ///
    /// # Errors
    /// Returns a message for the operator.
    pub fn run(self) -> Result<(), String> {
        log::to_stderr(if self.debug { LogLevel::Debug } else { LogLevel::Info }, LogFormat::Json);
        let client =
            Client::new(&self.endpoints, self.options()?).map_err(|error| error.to_string())?;
        let net = real::net(self.security()?).map_err(|error| error.to_string())?;
        let stop = Stop::listen().map_err(|error| format!("listen for signals: {error}"))?;
        let runtime = runtime::start().map_err(|error| format!("start the runtime: {error}"))?;
        runtime.block_on(async {
            let listen = async |addr| net.listen(addr).await.map_err(|error| error.to_string());
            let clients = (listen(self.listen_addr).await?, self.settings());
            let monitoring = match self.metrics_addr {
                Some(addr) => Some(listen(addr).await?),
                None => None,
            };
            tracing::info!(address = %self.listen_addr, "listening for client traffic");
            tokio::spawn(super::run(self.config(), client, real::clock(), clients, monitoring));
            stop.wait().await;
            Ok(())
        })
    }

    fn config(&self) -> ProxyConfig {
        let defaults = ProxyConfig::default();
        let interval =
            Some(self.watch_progress_notify_interval).filter(|interval| !interval.is_zero());
        ProxyConfig {
            namespace: self.namespace.clone().into(),
            cache_prefix: self.cache_prefix.clone().into(),
            cache: CacheOptions { bytes_max: self.cache_bytes, ..defaults.cache },
            advertise_client_url: self.advertise_client_url.clone(),
            has_certificate: self.cert.is_some(),
            request_bytes: self.max_send_bytes,
            progress_interval: interval.unwrap_or(defaults.progress_interval),
        }
    }

    fn options(&self) -> Result<Options, String> {
        let login = self.cache_user.as_ref().map(|text| {
            let (user, password) =
                text.split_once(':').ok_or("--cache-user: expected NAME:PASSWORD")?;
            Ok::<_, String>(Login { user: user.to_owned(), password: password.to_owned() })
        });
        let (ca_file, skip_verify) = (self.cacert.clone(), self.insecure_skip_tls_verify);
        let identity = self.cert.clone().zip(self.key.clone());
        let has_tls = ca_file.is_some() || identity.is_some() || skip_verify;
        let tls = has_tls.then_some(Tls { ca_file, identity, skip_verify });
        Ok(Options { tls, login: login.transpose()?, ..Options::default() })
    }

    fn security(&self) -> Result<Security, String> {
        let files = self.cert_file.clone().zip(self.key_file.clone());
        let certificate = files.map(|(certificate, key)| Files { certificate, key });
        if certificate.is_none() && !self.auto_tls {
            let is_wanted = self.trusted_ca_file.is_some();
            return if is_wanted {
                Err("--trusted-ca-file needs --cert-file or --auto-tls".to_owned())
            } else {
                Ok(Security::default())
            };
        }
        let guests = ClientAuth {
            trusted_ca: self.trusted_ca_file.clone(),
            revoked: self.client_crl_file.clone(),
            ..ClientAuth::default()
        };
        let own = Credentials {
            whose: "client",
            certificate,
            abroad: None,
            guests,
            dialect: TlsPolicy::default(),
        };
        Ok(Security { listens: [(self.listen_addr, own)].into(), ..Security::default() })
    }

    fn settings(&self) -> Settings {
        let interval = Some(self.grpc_keepalive_interval)
            .filter(|it| !it.is_zero() && !self.grpc_keepalive_timeout.is_zero());
        Settings {
            max_connections: descriptors::for_clients(),
            max_concurrent_streams: self.max_concurrent_streams,
            slow_clients: Some(SlowClients { patience: SLOW_CLIENT_TIMEOUT, streams: STREAMS }),
            ..Settings::new(interval, self.grpc_keepalive_timeout)
        }
    }
}
