//! Command-line arguments of `real`.

use std::path::PathBuf;

use clap::Args;

use super::seed;
use crate::error::HarnessError;
use mettle_cluster::target::real::{Address, Allowed, Endpoints};

/// Arguments of `real`
#[derive(Args, Debug)]
pub(crate) struct RealArgs {
    /// Scenario file, scenario name such as faults/kill-leader, or a report's plan.json
    #[arg(required_unless_present = "endpoints")]
    pub(crate) scenario: Option<String>,
    /// Server binary, mettled or etcd [default: the installed mettled; under Cargo, built from this checkout]
    #[arg(long, value_name = "PATH")]
    pub(crate) server: Option<PathBuf>,
    /// Extra flag for each member, such as --server-flag=--quota-backend-bytes=100000000; can be repeated
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    pub(crate) server_flag: Vec<String>,
    /// Also apply Mettle's own guarantees, such as its latency and recovery limits, to another server
    #[arg(long)]
    pub(crate) mettle_promises: bool,
    /// Duration of client traffic, such as 10m [default: from the scenario; 30s without one]
    #[arg(long, value_name = "TIME", value_parser = mettle_scenarios::time::parse_ns, requires = "endpoints")]
    pub(crate) duration: Option<u64>,
    /// Cluster size [default: from the scenario]
    #[arg(long, value_name = "N", value_parser = members)]
    pub(crate) members: Option<u32>,
    /// Seed of the first run; later runs count up from it [default: a random one, which is printed]
    #[arg(long, value_name = "N", value_parser = seed, allow_negative_numbers = true)]
    pub(crate) seed: Option<u64>,
    /// Number of runs
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) runs: u64,
    /// Number of parallel runs; they share this machine and slow each other down
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) jobs: u16,
    /// Print one JSON object per run on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
    /// Report directory [default: target/simulations/SCENARIO/real-seed-N]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: EndpointArgs,
}

/// Options for checking an existing cluster
#[derive(Args, Debug)]
#[command(next_help_heading = "Check an existing cluster (no faults are injected)")]
pub(crate) struct EndpointArgs {
    /// Client URLs of the cluster, separated by commas
    #[arg(long, value_name = "URLS", value_delimiter = ',', value_parser = url)]
    #[arg(conflicts_with_all = ["server", "server_flag", "members", "mettle_promises"])]
    endpoints: Vec<Url>,
    /// Verify the servers' certificates with this CA bundle [default: the system's]
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    cacert: Option<PathBuf>,
    /// The client's TLS certificate
    #[arg(long, value_name = "FILE", requires_all = ["endpoints", "key"])]
    cert: Option<PathBuf>,
    /// The client's TLS key
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Do not verify the servers' certificates
    #[arg(long, requires = "endpoints")]
    insecure_skip_tls_verify: bool,
    /// Key prefix; each run uses a new, randomly named key range under it
    #[arg(long, default_value = "/mettle-real/", requires = "endpoints")]
    prefix: String,
    /// Also send these requests, which affect the whole cluster
    #[arg(long, value_name = "CALLS", value_delimiter = ',', requires = "endpoints")]
    allow: Vec<Allowed>,
}

/// Maximum number of URLs in `--endpoints`.
const ENDPOINTS_MAX: usize = 16;

/// A parsed `--endpoints` URL.
#[derive(Clone, Debug)]
struct Url {
    address: Address,
    has_scheme: bool,
}

impl EndpointArgs {
    /// Returns the cluster given with `--endpoints`, if any. As with etcdctl, an endpoint without a scheme uses TLS if
    /// a TLS flag is set.
    pub(crate) fn cluster(&self) -> Result<Option<Endpoints>, HarnessError> {
        if self.endpoints.len() > ENDPOINTS_MAX {
            let reason = format!("{} endpoints were given", self.endpoints.len());
            return Err(HarnessError::Endpoints {
                reason,
                remedy: format!("give at most {ENDPOINTS_MAX}"),
            });
        }
        let has_tls = self.cacert.is_some() || self.cert.is_some() || self.insecure_skip_tls_verify;
        let address = |Url { address, has_scheme }: &Url| Address {
            is_tls: if *has_scheme { address.is_tls } else { has_tls },
            ..address.clone()
        };
        Ok((!self.endpoints.is_empty()).then(|| Endpoints {
            addresses: self.endpoints.iter().map(address).collect(),
            cacert: self.cacert.clone(),
            identity: self.cert.clone().zip(self.key.clone()),
            skip_verify: self.insecure_skip_tls_verify,
            prefix: self.prefix.clone(),
            allowed: self.allow.clone(),
        }))
    }
}

fn url(text: &str) -> Result<Url, String> {
    let wrong = || "expected a URL such as https://10.0.0.1:2379".to_owned();
    let uri: http::Uri = text.trim().parse().map_err(|_| wrong())?;
    let is_tls = match uri.scheme_str() {
        None | Some("http") => false,
        Some("https") => true,
        Some(_) => return Err(wrong()),
    };
    let host = uri.host().ok_or_else(wrong)?.trim_matches(['[', ']']).to_owned();
    let address = Address { host, port: uri.port_u16().ok_or_else(wrong)?, is_tls };
    Ok(Url { address, has_scheme: uri.scheme().is_some() })
}

/// Parses a cluster size.
fn members(text: &str) -> Result<u32, String> {
    match text {
        "1" | "3" | "5" => Ok(text.parse().expect("these are numbers")),
        _ => Err("expected 1, 3 or 5".to_owned()),
    }
}
