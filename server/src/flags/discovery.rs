//! The flags with which founders find each other, in the place of `--initial-cluster`.
//!
//! # Source
//! etcd 3.6 `embed/config.go`: `Validate` for the flags that exclude each other, `PeerURLsMapAndToken` for the token.

mod endpoint;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};

use super::go_time::time;
use super::security::{both_or_none, needed};
use super::{ClusterState, FlagError, Flags, secrets};
use crate::platform::real::Trust;
pub(crate) use endpoint::Endpoint;

/// What a timeout of 0 stands for.
const USUAL_TIMEOUT: Duration = Duration::from_secs(5);

/// These flags count at a member's first start only.
#[derive(Clone, Debug, Args)]
#[allow(clippy::struct_field_names, reason = "the fields name the flags")]
pub(super) struct DiscoveryFlags {
    /// Client URLs of a cluster at which the founders register, in the place of --initial-cluster
    #[arg(long, env = "ETCD_DISCOVERY_ENDPOINTS", value_delimiter = ',', value_name = "URL,…")]
    discovery_endpoints: Vec<String>,
    /// Name under which the founders register there
    #[arg(long, env = "ETCD_DISCOVERY_TOKEN", value_name = "TOKEN")]
    discovery_token: Option<String>,
    /// Time for a connection to the discovery service
    #[arg(long, env = "ETCD_DISCOVERY_DIAL_TIMEOUT", default_value = "2s")]
    #[arg(value_parser = time, value_name = "TIME")]
    discovery_dial_timeout: Duration,
    /// Time for an answer of the discovery service
    #[arg(long, env = "ETCD_DISCOVERY_REQUEST_TIMEOUT", default_value = "5s")]
    #[arg(value_parser = time, value_name = "TIME")]
    discovery_request_timeout: Duration,
    /// Speak in the clear to a discovery endpoint without a scheme, unless a certificate is named
    #[arg(long, env = "ETCD_DISCOVERY_INSECURE_TRANSPORT", action = ArgAction::Set)]
    #[arg(default_value = "true", value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    discovery_insecure_transport: bool,
    /// Believe any certificate of the discovery service
    #[arg(long, env = "ETCD_DISCOVERY_INSECURE_SKIP_TLS_VERIFY", action = ArgAction::Set)]
    #[arg(default_value = "false", value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    discovery_insecure_skip_tls_verify: bool,
    /// Certificate shown to the discovery service
    #[arg(long, env = "ETCD_DISCOVERY_CERT", value_name = "FILE")]
    discovery_cert: Option<PathBuf>,
    /// Its key
    #[arg(long, env = "ETCD_DISCOVERY_KEY", value_name = "FILE")]
    discovery_key: Option<PathBuf>,
    /// Authority of the discovery service [default: those of the system]
    #[arg(long, env = "ETCD_DISCOVERY_CACERT", value_name = "FILE")]
    discovery_cacert: Option<PathBuf>,
    /// User at the discovery service, or USER:PASSWORD
    #[arg(long, env = "ETCD_DISCOVERY_USER", hide_env_values = true, value_name = "USER")]
    discovery_user: Option<String>,
    /// That user's password
    #[arg(long, env = "ETCD_DISCOVERY_PASSWORD", hide_env_values = true, value_name = "PASSWORD")]
    discovery_password: Option<String>,
    /// URL of a cluster at a v2 discovery service, in the place of --initial-cluster
    #[arg(long = "discovery", env = "ETCD_DISCOVERY", hide_env_values = true, value_name = "URL")]
    discovery_url: Option<String>,
    /// Domain whose SRV records name the members, in the place of --initial-cluster
    #[arg(long, env = "ETCD_DISCOVERY_SRV", value_name = "DOMAIN")]
    discovery_srv: Option<String>,
    /// Keeps the clusters of one domain apart: the records are those of _etcd-server-NAME._tcp
    #[arg(long, env = "ETCD_DISCOVERY_SRV_NAME", value_name = "NAME")]
    discovery_srv_name: Option<String>,
    /// Name server for the SRV records (not in etcd) [default: those of /etc/resolv.conf]
    #[arg(long, env = "ETCD_DISCOVERY_SRV_NAME_SERVER", value_name = "IP:PORT")]
    discovery_srv_name_server: Option<SocketAddr>,
}

/// How the founders find each other.
#[derive(Debug)]
pub(crate) enum Discovery {
    /// At a cluster that speaks etcd's v3 API.
    V3(V3Settings),
    /// In a folder of a service that speaks etcd's v2 API.
    V2 { endpoint: Endpoint, path: String },
    /// In the SRV records of a domain.
    Srv(SrvSettings),
}

/// What the flags say of SRV records.
#[derive(Debug)]
pub(crate) struct SrvSettings {
    pub(crate) domain: String,
    pub(crate) suffix: Option<String>,
    pub(crate) name_server: Option<SocketAddr>,
}

/// What the flags say of a v3 discovery service.
#[derive(Debug)]
pub(crate) struct V3Settings {
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) token: String,
    pub(crate) dial_timeout: Duration,
    pub(crate) request_timeout: Duration,
    /// A user and a password.
    pub(crate) login: Option<(String, String)>,
}

fn wrong(flag: &'static str, value: &str, why: &str) -> FlagError {
    FlagError { flag, value: secrets::shown(value), why: why.to_owned() }
}

impl Flags {
    /// The discovery that is asked for, if any.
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
            let why = format!("--{other} says who the founders are, too; give only one of them");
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

    /// Refuses discovery for a member that begins with data from outside: each founder would go on alone.
    pub(crate) fn refuse_discovery(&self) -> Result<(), String> {
        let why = "discovery does not find the members for data that come from a snapshot: name them \
                   in --initial-cluster";
        let discovery = self.discovery().map_err(|error| error.to_string())?;
        discovery.map_or(Ok(()), |_| Err(why.to_owned()))
    }

    /// Whether the member comes to a cluster that runs already.
    pub(crate) fn joins(&self) -> bool {
        self.initial_cluster_state == ClusterState::Existing
    }

    /// The same flags with the token of a discovery service, from which the ids derive. In v2 the URL is the token.
    pub(crate) fn with_discovery_token(&self) -> Flags {
        let token =
            self.discovery.discovery_token.as_ref().or(self.discovery.discovery_url.as_ref());
        let initial_cluster_token = token.unwrap_or(&self.initial_cluster_token).clone();
        Flags { initial_cluster_token, ..self.clone() }
    }

    /// The same flags with these founders, given as `NAME=URL,…`.
    pub(crate) fn with_founders(self, founders: String) -> Flags {
        Flags { initial_cluster: Some(founders), ..self }
    }
}

impl DiscoveryFlags {
    /// # Source
    /// etcd `client/v3/config.go`, `newTLSConfig`, and `internal/endpoint`: a scheme decides on encryption. Without a
    /// scheme, any flag of TLS asks for encryption.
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
        let or_usual = |time: Duration| if time.is_zero() { USUAL_TIMEOUT } else { time };
        Ok(V3Settings {
            endpoints: self.discovery_endpoints.iter().map(endpoint).collect::<Result<_, _>>()?,
            token: token.to_owned(),
            dial_timeout: or_usual(self.discovery_dial_timeout),
            request_timeout: or_usual(self.discovery_request_timeout),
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
