//! The discovery flags, which let the initial members find each other without `--initial-cluster`.
//!
//! # Source
//! etcd 3.6 `embed/config.go`: `Validate` for mutually exclusive flags, and `PeerURLsMapAndToken` for the token.

mod endpoint;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use mettle_core::platform::real::Trust;

use super::go_duration::time;
use super::security::{both_or_none, needed};
use super::{ClusterState, FlagError, Flags, secrets};
pub(crate) use endpoint::Endpoint;

/// The value used when a discovery timeout is set to 0.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// These flags only apply to a member's first start.
#[derive(Clone, Debug, Args)]
#[allow(clippy::struct_field_names, reason = "clap derives the flag names from the field names")]
pub(super) struct DiscoveryFlags {
    /// Client URLs of the v3 discovery service used to bootstrap the cluster, instead of --initial-cluster
    #[arg(long, env = "ETCD_DISCOVERY_ENDPOINTS", value_delimiter = ',', value_name = "URL,…")]
    discovery_endpoints: Vec<String>,
    /// Token that identifies this cluster at the v3 discovery service
    #[arg(long, env = "ETCD_DISCOVERY_TOKEN", value_name = "TOKEN")]
    discovery_token: Option<String>,
    /// Timeout for connecting to the v3 discovery service
    #[arg(long, env = "ETCD_DISCOVERY_DIAL_TIMEOUT", default_value = "2s")]
    #[arg(value_parser = time, value_name = "TIME")]
    discovery_dial_timeout: Duration,
    /// Timeout for each request to the v3 discovery service
    #[arg(long, env = "ETCD_DISCOVERY_REQUEST_TIMEOUT", default_value = "5s")]
    #[arg(value_parser = time, value_name = "TIME")]
    discovery_request_timeout: Duration,
    /// Use plaintext for discovery endpoints without a scheme, unless another discovery TLS flag is set
    #[arg(long, env = "ETCD_DISCOVERY_INSECURE_TRANSPORT", action = ArgAction::Set)]
    #[arg(default_value = "true", value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    discovery_insecure_transport: bool,
    /// Skip verification of the discovery service's certificate
    #[arg(long, env = "ETCD_DISCOVERY_INSECURE_SKIP_TLS_VERIFY", action = ArgAction::Set)]
    #[arg(default_value = "false", value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    discovery_insecure_skip_tls_verify: bool,
    /// Client certificate for the discovery service
    #[arg(long, env = "ETCD_DISCOVERY_CERT", value_name = "FILE")]
    discovery_cert: Option<PathBuf>,
    /// Private key for --discovery-cert
    #[arg(long, env = "ETCD_DISCOVERY_KEY", value_name = "FILE")]
    discovery_key: Option<PathBuf>,
    /// CA certificate that verifies the discovery service [default: the system's root CAs]
    #[arg(long, env = "ETCD_DISCOVERY_CACERT", value_name = "FILE")]
    discovery_cacert: Option<PathBuf>,
    /// User name for the discovery service, or USER:PASSWORD
    #[arg(long, env = "ETCD_DISCOVERY_USER", hide_env_values = true, value_name = "USER")]
    discovery_user: Option<String>,
    /// Password for --discovery-user
    #[arg(long, env = "ETCD_DISCOVERY_PASSWORD", hide_env_values = true, value_name = "PASSWORD")]
    discovery_password: Option<String>,
    /// v2 discovery URL used to bootstrap the cluster, instead of --initial-cluster
    #[arg(long = "discovery", env = "ETCD_DISCOVERY", hide_env_values = true, value_name = "URL")]
    discovery_url: Option<String>,
    /// Domain whose DNS SRV records list the initial members, instead of --initial-cluster
    #[arg(long, env = "ETCD_DISCOVERY_SRV", value_name = "DOMAIN")]
    discovery_srv: Option<String>,
    /// Suffix that distinguishes clusters in one domain; the records queried are _etcd-server-NAME._tcp
    #[arg(long, env = "ETCD_DISCOVERY_SRV_NAME", value_name = "NAME")]
    discovery_srv_name: Option<String>,
    /// DNS server for SRV queries (not in etcd) [default: the servers in /etc/resolv.conf]
    #[arg(long, env = "ETCD_DISCOVERY_SRV_NAME_SERVER", value_name = "IP:PORT")]
    discovery_srv_name_server: Option<SocketAddr>,
}

/// The mechanism by which the initial members find each other.
#[derive(Debug)]
pub(crate) enum Discovery {
    /// Registration at a cluster that serves etcd's v3 API.
    V3(V3Settings),
    /// Registration in a directory of a service that serves etcd's v2 API.
    V2 { endpoint: Endpoint, path: String },
    /// Lookup of a domain's DNS SRV records.
    Srv(SrvSettings),
}

/// The settings for DNS SRV discovery.
#[derive(Debug)]
pub(crate) struct SrvSettings {
    pub(crate) domain: String,
    pub(crate) suffix: Option<String>,
    pub(crate) name_server: Option<SocketAddr>,
}

/// The settings for v3 discovery.
#[derive(Debug)]
pub(crate) struct V3Settings {
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) token: String,
    pub(crate) dial_timeout: Duration,
    pub(crate) request_timeout: Duration,
    /// The user name and password.
    pub(crate) login: Option<(String, String)>,
}

fn wrong(flag: &'static str, value: &str, why: &str) -> FlagError {
    FlagError { flag, value: secrets::shown(value), why: why.to_owned() }
}

impl Flags {
    /// Returns the configured discovery mechanism, if any.
    pub(crate) fn discovery(&self) -> Result<Option<Discovery>, FlagError> {
        let flags = &self.discovery;
        let endpoints = Some(flags.discovery_endpoints.join(",")).filter(|list| !list.is_empty());
        let ways = [
            ("discovery", &flags.discovery_url),
            ("discovery-endpoints", &endpoints),
            ("discovery-srv", &flags.discovery_srv),
            ("initial-cluster", &self.initial_cluster),
        ];
        let mut given = ways.iter().filter_map(|(flag, value)| Some((*flag, value.as_ref()?)));
        if let (Some((flag, value)), Some((other, _))) = (given.next(), given.next()) {
            let why = format!(
                "conflicts with --{other}, which also defines the initial members; set only one of them"
            );
            return Err(wrong(flag, value, &why));
        }
        match (&endpoints, &flags.discovery_token) {
            (Some(_), Some(token)) => return Ok(Some(Discovery::V3(flags.v3(token)?))),
            (Some(_), None) => return Err(needed("discovery-token", "discovery-endpoints")),
            (None, Some(_)) => return Err(needed("discovery-endpoints", "discovery-token")),
            (None, None) => {}
        }
        if let Some(url) = &flags.discovery_url {
            let why = "expected a URL such as https://discovery.etcd.io/TOKEN";
            let read = Endpoint::read(url, &Trust::default()).filter(|(_, path)| !path.is_empty());
            let (endpoint, path) = read.ok_or_else(|| wrong("discovery", url, why))?;
            return Ok(Some(Discovery::V2 { endpoint, path }));
        }
        Ok(flags.discovery_srv.clone().map(|domain| {
            let suffix = flags.discovery_srv_name.clone();
            Discovery::Srv(SrvSettings {
                domain,
                suffix,
                name_server: flags.discovery_srv_name_server,
            })
        }))
    }

    /// Rejects discovery flags when restoring a snapshot, because each member would start as a cluster of one.
    pub(crate) fn refuse_discovery(&self) -> Result<(), String> {
        let why = "discovery cannot be used when restoring a snapshot: list the members in \
                   --initial-cluster";
        let discovery = self.discovery().map_err(|error| error.to_string())?;
        discovery.map_or(Ok(()), |_| Err(why.to_owned()))
    }

    /// Returns whether the member joins an existing cluster.
    pub(crate) fn joins(&self) -> bool {
        self.initial_cluster_state == ClusterState::Existing
    }

    /// Returns a copy that uses the discovery token (in v2, the URL) as the cluster token, from which ids are derived.
    pub(crate) fn with_discovery_token(&self) -> Flags {
        let token =
            self.discovery.discovery_token.as_ref().or(self.discovery.discovery_url.as_ref());
        let initial_cluster_token = token.unwrap_or(&self.initial_cluster_token).clone();
        Flags { initial_cluster_token, ..self.clone() }
    }

    /// Returns the flags with `--initial-cluster` set to `founders` (`NAME=URL,…`).
    pub(crate) fn with_founders(self, founders: String) -> Flags {
        Flags { initial_cluster: Some(founders), ..self }
    }
}

impl DiscoveryFlags {
    /// Builds the v3 settings. An endpoint's scheme decides whether it uses TLS; without one, any TLS flag enables it.
    ///
    /// # Source
    /// etcd `client/v3/config.go`, `newTLSConfig`, and `internal/endpoint`.
    fn v3(&self, token: &str) -> Result<V3Settings, FlagError> {
        let files = [&self.discovery_cert, &self.discovery_key];
        let shown = both_or_none(files, ["discovery-cert", "discovery-key"])?;
        let trust = Trust {
            authority: self.discovery_cacert.clone(),
            believes_anybody: self.discovery_insecure_skip_tls_verify,
            shown,
        };
        let is_plain = self.discovery_insecure_transport && trust == Trust::default();
        let scheme = if is_plain { "http" } else { "https" };
        let endpoint = |url: &String| {
            let whole = if url.contains("://") { url.clone() } else { format!("{scheme}://{url}") };
            let why = "expected HOST:PORT, or a URL such as http://10.0.0.9:2379";
            let read = Endpoint::read(&whole, &trust).map(|(endpoint, _)| endpoint);
            read.ok_or_else(|| wrong("discovery-endpoints", url, why))
        };
        let or_default = |time: Duration| if time.is_zero() { DEFAULT_TIMEOUT } else { time };
        Ok(V3Settings {
            endpoints: self.discovery_endpoints.iter().map(endpoint).collect::<Result<_, _>>()?,
            token: token.to_owned(),
            dial_timeout: or_default(self.discovery_dial_timeout),
            request_timeout: or_default(self.discovery_request_timeout),
            login: self.login(),
        })
    }

    fn login(&self) -> Option<(String, String)> {
        let user = self.discovery_user.as_deref()?;
        let apart = self.discovery_password.as_deref().map(|password| (user, password));
        let (user, password) = apart.or_else(|| user.split_once(':'))?;
        Some((user.to_owned(), password.to_owned()))
    }
}
