//! The command line of `mettled proxy`, which follows that of `etcd grpc-proxy start`.

mod unset;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Parser};
use mettle_client::{CacheOptions, Client, ClientBuilder, Login, Options, Tls};
use mettle_core::config::resolve;
use mettle_core::limits::{DRAIN_TIMEOUT, Limits};
use mettle_core::platform::real::{self, ClientAuth, Credentials, Files, Security};
use mettle_core::transport::{Settings, SlowClients};

use super::config::{ProxyConfig, Setup};
use super::state::State;
use crate::api::STREAMS;
use crate::flags::{LogFormat, LogLevel, time, tls_policy};
use crate::process::signals::Stop;
use crate::process::{descriptors, log, runtime};

/// Timeout for a client's handshake, and for each part of a unary request.
const SLOW_CLIENT_TIMEOUT: Duration = Duration::from_secs(30);
/// What grpc-go makes of a ping timeout of 0.
const GRPC_PING_TIMEOUT: Duration = Duration::from_secs(20);

/// A gRPC proxy that serves watches and serializable reads from a cache, and forwards all other requests.
#[derive(Parser)]
#[command(
    name = "mettled proxy",
    bin_name = "mettled proxy",
    max_term_width = 100,
    args_override_self = true
)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct ProxyFlags {
    /// Client URLs of the cluster's members
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:2379", value_name = "URL,…")]
    endpoints: Vec<String>,
    /// Interval at which the client URLs of the current members are added to the endpoints; 0 disables this
    #[arg(long, default_value = "0s", value_parser = time, value_name = "TIME")]
    endpoints_auto_sync_interval: Duration,
    /// Address to listen on for clients
    #[arg(long, default_value = "127.0.0.1:23790", value_name = "HOST:PORT", value_parser = address)]
    listen_addr: SocketAddr,
    /// URL that MemberList returns; if empty, it returns the cluster's members [default: the proxy's address]
    #[arg(long, value_name = "URL")]
    advertise_client_url: Option<String>,
    /// Additional address that serves only /health and /metrics; with https://, it has the TLS settings of --listen-addr
    #[arg(long, value_name = "URL", value_parser = metrics_url)]
    metrics_addr: Option<(SocketAddr, bool)>,
    /// Prefix to add to every key
    #[arg(long, default_value = "", value_name = "PREFIX", hide_default_value = true)]
    namespace: String,
    /// Maximum size of a request; 0 means the default
    #[arg(long, default_value_t = ProxyConfig::default().request_bytes, value_name = "BYTES")]
    max_send_bytes: usize,
    /// Maximum size of a response; 0 disables the limit
    #[arg(long, default_value_t = i32::MAX as usize, value_name = "BYTES")]
    max_recv_bytes: usize,
    /// Memory for responses that clients have not read yet (not in etcd)
    #[arg(long, default_value_t = Limits::default().answers_bytes as u64, value_name = "BYTES")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=3 << 30))]
    bound_answers_bytes: u64,
    /// Maximum concurrent streams per client connection; 0 disables the limit
    #[arg(long, default_value_t = u32::MAX, value_name = "COUNT", hide_default_value = true)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    max_concurrent_streams: u32,
    /// Idle time after which a client is pinged; 0 disables pings
    #[arg(long, default_value = "2h", value_parser = time, value_name = "TIME")]
    grpc_keepalive_interval: Duration,
    /// Time to wait for the response to a ping
    #[arg(long, default_value = "20s", value_parser = time, value_name = "TIME")]
    grpc_keepalive_timeout: Duration,
    /// Idle time after which a member is pinged, raised to at least 10s; 0 disables pings
    #[arg(long, default_value = "10s", value_parser = time, value_name = "TIME")]
    dial_keepalive_time: Duration,
    /// Time to wait for a member's response to a ping; 0 means 20s
    #[arg(long, default_value = "5s", value_parser = time, value_name = "TIME")]
    dial_keepalive_timeout: Duration,
    /// Ping a member even if no call to it is open
    #[arg(long, action = ArgAction::Set, default_value = "false", value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    permit_without_stream: bool,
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
    /// TLS 1.2 cipher suites that clients may use [default: all secure suites]
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    listen_cipher_suites: Vec<String>,
    /// Minimum TLS version for clients: TLS1.2 or TLS1.3
    #[arg(long, default_value = "TLS1.2", value_name = "VERSION")]
    tls_min_version: String,
    /// Maximum TLS version for clients
    #[arg(long, default_value = "TLS1.3", value_name = "VERSION")]
    tls_max_version: String,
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
    /// Accepted for compatibility: client pings are not rate-limited
    #[arg(long, value_parser = time, value_name = "TIME")]
    grpc_keepalive_min_time: Option<Duration>,
    /// Accepted for compatibility: generated certificates do not expire
    #[arg(long, value_name = "YEARS")]
    self_signed_cert_validity: Option<u32>,
    /// Accepted for compatibility: pprof is not supported; profile with perf
    #[arg(long, action = ArgAction::Set, default_value = "false", value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    enable_pprof: bool,
}

/// Returns the address, and whether it requires TLS.
fn metrics_url(text: &str) -> Result<(SocketAddr, bool), String> {
    match &*text.split_once("://").map_or("http", |(scheme, _)| scheme).to_ascii_lowercase() {
        scheme @ ("http" | "https") => Ok((address(text)?, scheme == "https")),
        _ => Err("expected an http or https URL".to_owned()),
    }
}

/// Returns the interval between pings, unless either setting disables them.
fn pings(interval: Duration, timeout: Duration) -> Option<Duration> {
    (!interval.is_zero() && !timeout.is_zero()).then_some(interval)
}

async fn sync_periodically(client: Client, interval: Duration) {
    loop {
        if let Err(error) = client.sync_endpoints().await {
            tracing::warn!(%error, "cannot sync the endpoints");
        }
        real::clock().sleep(interval).await;
    }
}

fn address(text: &str) -> Result<SocketAddr, String> {
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    // As in Go, a missing host means all interfaces, and an empty address also means any port.
    let text = if text.is_empty() { ":0" } else { text };
    let host = if text.starts_with(':') { "0.0.0.0" } else { "" };
    resolve(&format!("http://{host}{text}"))
}

impl ProxyFlags {
    /// Parses the arguments that follow `proxy`. A leading `start` is skipped, and so are flags whose value
    /// means "not set".
    pub fn read(args: impl Iterator<Item = String>) -> Result<ProxyFlags, clap::Error> {
        let mut args = args.peekable();
        args.next_if(|arg| arg == "start");
        ProxyFlags::try_parse_from(std::iter::once("proxy".to_owned()).chain(unset::omit(args)))
    }

    /// Runs the proxy until it receives a stop signal, and then lets the calls in flight finish.
    ///
    /// # Errors
    /// Returns a message for the operator.
    pub fn run(self) -> Result<(), String> {
        log::to_stderr(if self.debug { LogLevel::Debug } else { LogLevel::Info }, LogFormat::Json);
        for (flag, is_set) in [
            ("--grpc-keepalive-min-time", self.grpc_keepalive_min_time.is_some()),
            ("--self-signed-cert-validity", self.self_signed_cert_validity.is_some()),
            ("--enable-pprof", self.enable_pprof),
        ] {
            if is_set {
                tracing::warn!(flag, "this flag has no effect; see --help");
            }
        }
        let timeout = Some(self.dial_keepalive_timeout).filter(|timeout| !timeout.is_zero());
        let timeout = timeout.unwrap_or(GRPC_PING_TIMEOUT);
        let client = ClientBuilder::new(self.options()?)
            .keepalive(pings(self.dial_keepalive_time, timeout), timeout)
            .ping_when_idle(self.permit_without_stream)
            .build(self.endpoints.iter().filter(|url| !url.is_empty()))
            .map_err(|error| error.to_string())?;
        let net = real::net(self.security()?).map_err(|error| error.to_string())?;
        let stop = Stop::listen().map_err(|error| format!("listen for signals: {error}"))?;
        let runtime = runtime::start().map_err(|error| format!("start the runtime: {error}"))?;
        runtime.block_on(async {
            let listen = async |addr| net.listen(addr).await.map_err(|error| error.to_string());
            let clients = (listen(self.listen_addr).await?, self.settings());
            let monitoring = match self.metrics_addr {
                Some((addr, _)) => Some(listen(addr).await?),
                None => None,
            };
            tracing::info!(address = %self.listen_addr, "listening for client traffic");
            if !self.endpoints_auto_sync_interval.is_zero() {
                tokio::spawn(sync_periodically(client.clone(), self.endpoints_auto_sync_interval));
            }
            let state = Arc::new(State::new(self.setup(), client, real::clock()));
            tokio::spawn(super::serve_all(Arc::clone(&state), clients, monitoring));
            // Scripts for etcd's proxy wait for this line.
            tracing::info!("started gRPC proxy");
            stop.wait().await;
            tracing::info!("stopping: waiting for the calls in flight");
            state.setup.drain.run(&*state.clock, DRAIN_TIMEOUT).await;
            Ok(())
        })
    }

    fn setup(&self) -> Setup {
        let files = self
            .cert
            .clone()
            .zip(self.key.clone())
            .map(|(certificate, key)| Files { certificate, key });
        let is_nameless = |files: &Files| matches!(files.has_common_name(), Ok(false));
        // An open connection keeps the certificate that it started with.
        let nameless = files.filter(is_nameless);
        Setup {
            response_bytes: if self.max_recv_bytes == 0 { usize::MAX } else { self.max_recv_bytes },
            budget_bytes: self.bound_answers_bytes as usize,
            has_cache_user: self.cache_user.is_some(),
            advertises_authority: self.advertise_client_url.is_none()
                && self.listen_addr.ip().is_unspecified(),
            names_no_user: Box::new(move || nameless.as_ref().is_some_and(is_nameless)),
            ..Setup::new(self.config())
        }
    }

    fn own_url(&self) -> String {
        let scheme = if self.cert_file.is_some() || self.auto_tls { "https" } else { "http" };
        let mut addr = self.listen_addr;
        if addr.ip().is_unspecified() {
            addr.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        format!("{scheme}://{addr}")
    }

    fn config(&self) -> ProxyConfig {
        let defaults = ProxyConfig::default();
        let interval =
            Some(self.watch_progress_notify_interval).filter(|interval| !interval.is_zero());
        ProxyConfig {
            namespace: self.namespace.clone().into(),
            cache_prefix: self.cache_prefix.clone().into(),
            cache: CacheOptions { bytes_max: self.cache_bytes, ..defaults.cache },
            advertise_client_url: self
                .advertise_client_url
                .clone()
                .or_else(|| Some(self.own_url()))
                .filter(|url| !url.is_empty()),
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
        let ciphers = ("listen-cipher-suites", &self.listen_cipher_suites[..]);
        let dialect = tls_policy(&self.tls_min_version, &self.tls_max_version, ciphers)
            .map_err(|error| error.to_string())?;
        let metrics = self.metrics_addr.and_then(|(addr, has_tls)| has_tls.then_some(addr));
        if certificate.is_none() && !self.auto_tls {
            let flag = match (&self.trusted_ca_file, metrics) {
                (Some(_), _) => "--trusted-ca-file",
                (_, Some(_)) => "--metrics-addr with https",
                _ => return Ok(Security::default()),
            };
            return Err(format!("{flag} needs --cert-file or --auto-tls"));
        }
        let guests = ClientAuth {
            trusted_ca: self.trusted_ca_file.clone(),
            revoked: self.client_crl_file.clone(),
            ..ClientAuth::default()
        };
        let own = Credentials { whose: "client", certificate, abroad: None, guests, dialect };
        let listens =
            metrics.into_iter().chain([self.listen_addr]).map(|addr| (addr, own.clone())).collect();
        Ok(Security { listens, ..Security::default() })
    }

    fn settings(&self) -> Settings {
        let interval = pings(self.grpc_keepalive_interval, self.grpc_keepalive_timeout);
        Settings {
            drain_timeout: DRAIN_TIMEOUT,
            max_connections: descriptors::for_clients(),
            max_concurrent_streams: self.max_concurrent_streams,
            slow_clients: Some(SlowClients { patience: SLOW_CLIENT_TIMEOUT, streams: STREAMS }),
            ..Settings::new(interval, self.grpc_keepalive_timeout)
        }
    }
}
