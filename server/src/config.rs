//! What a member is told at start: names, addresses, timing, and the ids derived from them.

use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use sha1::{Digest, Sha1};

use crate::identity::Identity;
use crate::limits::Limits;

/// Everything a member needs to know; `mettled` fills it from etcd's flags.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member's name; one of `initial_cluster`.
    pub name: String,
    /// Where clients connect to.
    pub listen_client: Vec<SocketAddr>,
    /// Where clients connect to without gRPC. With any of these, `listen_client` is for gRPC alone.
    pub listen_client_http: Vec<SocketAddr>,
    /// Where peers connect to.
    pub listen_peer: Vec<SocketAddr>,
    /// Where health and metrics are served beside the clients' addresses.
    pub listen_metrics: Vec<SocketAddr>,
    /// What clients are told to connect to.
    pub advertise_client_urls: Vec<String>,
    /// All members at the start, this member included.
    pub initial_cluster: Vec<InitialMember>,
    /// The cluster runs already, and has added this member (`--initial-cluster-state existing`).
    pub joins: bool,
    /// Whoever else belongs to the cluster is gone: this member goes on alone (`--force-new-cluster`).
    pub stands_alone: bool,
    /// A change of members that a quorum might not survive is refused.
    pub is_strict: bool,
    /// Most learners.
    pub learners_max: u32,
    /// A learner that has caught up votes from then on, without being promoted by hand.
    pub promotes_learners: bool,
    /// Keeps clusters with the same URLs apart.
    pub initial_cluster_token: String,
    /// How often a leader speaks; the length of a tick.
    pub heartbeat_interval: Duration,
    /// Without a leader for so long, a member campaigns.
    pub election_timeout: Duration,
    /// Entries applied before the log is cut.
    pub snapshot_count: u64,
    /// Entries kept below the cut for members that lag a little, as far as memory goes.
    pub snapshot_catchup_entries: u64,
    /// Size of the state above which writes are refused; 0 for none.
    pub quota_backend_bytes: u64,
    /// Largest request taken from a client.
    pub max_request_bytes: usize,
    /// Most operations in one transaction.
    pub max_txn_ops: usize,
    /// How often a watcher that asked for it is told of progress.
    pub watch_progress_interval: Duration,
    /// A unary call that takes longer is logged.
    pub slow_call: Duration,
    /// What is kept of history by itself; everything when nothing is said.
    pub retention: Option<Retention>,
    /// A segment of the log is closed at this size.
    pub wal_segment_bytes: u64,
    /// How much is taken, kept and done at a time.
    pub limits: Limits,
}

/// How much history is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// That of so long.
    Time(Duration),
    /// So many revisions.
    Revisions(i64),
}

/// One member as the cluster was declared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    /// Its name.
    pub name: String,
    /// Its peer URLs, as written.
    pub peer_urls: Vec<String>,
    /// Where the first of them is ([`peer_addr`]).
    pub peer_addr: SocketAddr,
}

/// A configuration that cannot be run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The member is not part of the cluster it is to start.
    #[error("--name {name:?} is not in --initial-cluster ({members}): add it, or correct the name")]
    UnknownName {
        /// The name given.
        name: String,
        /// The names known.
        members: String,
    },
    /// Two members share a name or an address.
    #[error("--initial-cluster names {what} twice: every member needs its own")]
    Twice {
        /// What is shared.
        what: String,
    },
    /// An election must outlast several heartbeats.
    #[error(
        "--election-timeout {election:?} must be at least 5 times --heartbeat-interval {heartbeat:?}"
    )]
    Timing {
        /// As given.
        election: Duration,
        /// As given.
        heartbeat: Duration,
    },
}

impl Config {
    /// How many addresses share the connections of clients.
    pub fn addresses_for_clients(&self) -> usize {
        self.listen_client.len() + self.listen_client_http.len() + self.listen_metrics.len()
    }

    /// Checks what can be checked without touching the world.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let names = |members: &[InitialMember]| {
            members.iter().map(|m| m.name.as_str()).collect::<Vec<_>>().join(", ")
        };
        if !self.initial_cluster.iter().any(|m| m.name == self.name) {
            return Err(ConfigError::UnknownName {
                name: self.name.clone(),
                members: names(&self.initial_cluster),
            });
        }
        for (i, member) in self.initial_cluster.iter().enumerate() {
            for other in &self.initial_cluster[..i] {
                if other.name == member.name {
                    return Err(ConfigError::Twice { what: format!("the name {}", member.name) });
                }
                if other.peer_addr == member.peer_addr {
                    return Err(ConfigError::Twice { what: member.peer_urls.join(", ") });
                }
            }
        }
        self.check_times()
    }

    /// Checks what counts at each start; the rest does at the first one only.
    pub fn check_times(&self) -> Result<(), ConfigError> {
        if self.election_timeout < self.heartbeat_interval * 5 {
            return Err(ConfigError::Timing {
                election: self.election_timeout,
                heartbeat: self.heartbeat_interval,
            });
        }
        Ok(())
    }

    /// The peer URLs of this member, in order.
    pub fn own_peer_urls(&self) -> Vec<String> {
        let mut urls = self.declared_urls().to_vec();
        urls.sort();
        urls
    }

    /// The URL at which peers reach this member, if the flags name one: the first that is declared.
    pub fn own_peer_url(&self) -> Option<String> {
        self.declared_urls().first().filter(|url| *url != UNSAID).cloned()
    }

    /// The peer URLs of this member as the flags list them.
    fn declared_urls(&self) -> &[String] {
        let own = self.initial_cluster.iter().find(|member| member.name == self.name);
        own.map_or(&[], |member| &member.peer_urls)
    }

    /// The id of a member that is added at this moment (seconds since 1970).
    ///
    /// # Source
    /// etcd `member.go`, `computeMemberID`: without a cluster's name, and with the time.
    pub fn new_member_id(peer_urls: &[String], now_s: u64) -> u64 {
        let mut urls = peer_urls.to_vec();
        urls.sort();
        first_8(Sha1::new().chain_update(urls.concat()).chain_update(now_s.to_string()))
    }

    /// The id of a declared member: the first 8 bytes of the SHA-1 of its sorted peer URLs and the
    /// cluster token.
    ///
    /// # Source
    /// etcd `server/etcdserver/api/membership/member.go`, `computeMemberID`.
    pub fn member_id(&self, member: &InitialMember) -> u64 {
        self.founder_id(&member.peer_urls)
    }

    /// The id of a founder with these peer URLs. A slash at the end of a URL does not count.
    pub(crate) fn founder_id(&self, peer_urls: &[String]) -> u64 {
        let mut urls: Vec<_> = peer_urls.iter().map(|url| url.trim_end_matches('/')).collect();
        urls.sort_unstable();
        first_8(Sha1::new().chain_update(urls.concat()).chain_update(&self.initial_cluster_token))
    }

    /// This cluster and this member.
    ///
    /// # Source
    /// etcd `membership/cluster.go`, `genID`: SHA-1 of the sorted member ids, big endian.
    pub fn identity(&self) -> Result<Identity, ConfigError> {
        self.validate()?;
        let ids = self.initial_cluster.iter().map(|m| self.member_id(m)).collect();
        let own = self
            .initial_cluster
            .iter()
            .find(|m| m.name == self.name)
            .map(|m| self.member_id(m))
            .expect("validate found this member");
        Ok(Identity { cluster_id: cluster_id(ids), member_id: own })
    }
}

/// The peer URL of a member whose flags name none.
pub const UNSAID: &str = "http://localhost:2380";

/// The id of the cluster that began with these members.
pub fn cluster_id(mut founders: Vec<u64>) -> u64 {
    founders.sort_unstable();
    let ids = founders.iter().map(|id| id.to_be_bytes());
    first_8(ids.fold(Sha1::new(), Digest::chain_update))
}

/// The address behind `http://HOST:PORT`, or the one that stands for a socket file; else what is wrong with the URL.
pub fn resolve(url: &str) -> Result<SocketAddr, String> {
    if is_socket(url) {
        return peer_addr(url);
    }
    let found = place(url)?.to_socket_addrs();
    let mut found =
        found.map_err(|cause| format!("cannot be resolved ({cause}); expected HOST:PORT"))?;
    let first = found.next().ok_or_else(|| "resolves to no address".to_owned())?;
    // Go listens on the IPv4 address of a name that has both.
    Ok(if first.is_ipv4() { first } else { found.find(SocketAddr::is_ipv4).unwrap_or(first) })
}

/// Where a peer is reached: the address in its URL, or one that stands for the name in it. A name is looked up at
/// each connection ([`Net::named`](crate::platform::Net::named)): another address may be behind it then, and
/// none yet when the member starts.
pub fn peer_addr(url: &str) -> Result<SocketAddr, String> {
    let place = place(url)?;
    if let Ok(addr) = place.parse() {
        return Ok(addr);
    }
    if is_socket(url) {
        return Ok(stand_in(place, 1));
    }
    // A semicolon between two URLs would make one long name of them.
    let is_name = |host: &str| {
        let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let has_colon = inner.is_none() && host.contains(':');
        let name = inner.unwrap_or(host);
        !name.is_empty() && !has_colon && !name.contains([' ', '/', ';', ',', '=', '[', ']'])
    };
    let name = place.rsplit_once(':').filter(|(host, _)| is_name(host));
    let port = name.and_then(|(_, port)| port.parse().ok()).ok_or("expected HOST:PORT")?;
    Ok(stand_in(&place.to_lowercase(), port))
}

/// The address that stands for a name. Nobody has one of this prefix (RFC 6666).
fn stand_in(name: &str, port: u16) -> SocketAddr {
    let stands = u128::from(first_8(Sha1::new().chain_update(name)));
    SocketAddr::new(Ipv6Addr::from_bits(0x100 << 112 | stands).into(), port)
}

/// Whether a URL names a socket file, as `unix://PATH` does; behind `unixs` it is encrypted.
pub fn is_socket(url: &str) -> bool {
    url.trim().split_once("://").is_some_and(|(scheme, _)| matches!(scheme, "unix" | "unixs"))
}

/// `HOST:PORT` in a URL, or the whole URL of a socket file; else what is wrong with it.
pub fn place(url: &str) -> Result<&str, String> {
    // URLs are logged, and clients choose the URLs of new members.
    if url.trim().contains(char::is_control) {
        return Err("contains a control character".to_owned());
    }
    let scheme = |name: &str, found: &str| found.eq_ignore_ascii_case(name);
    match url.trim().split_once("://") {
        Some((found, place)) if scheme("http", found) || scheme("https", found) => {
            Ok(place.trim_end_matches('/'))
        }
        Some((_, path)) if is_socket(url) && !path.is_empty() => Ok(url.trim()),
        _ => Err("expected a URL such as http://127.0.0.1:2379".to_owned()),
    }
}

/// Whether a URL asks for encryption.
pub fn is_secure(url: &str) -> bool {
    let scheme = url.trim().split_once("://").map(|(scheme, _)| scheme.to_lowercase());
    scheme.is_some_and(|scheme| matches!(scheme.as_str(), "https" | "unixs"))
}

/// The host in `https://HOST:PORT`.
pub fn host(url: &str) -> String {
    let after = url.split_once("://").map_or(url, |(_, after)| after).trim_end_matches('/');
    let host = after.rsplit_once(':').map_or(after, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']').to_owned()
}

fn first_8(sha: Sha1) -> u64 {
    let digest = sha.finalize();
    u64::from_be_bytes(digest[..8].try_into().expect("a SHA-1 has 20 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_with_a_control_character_is_refused() {
        for url in ["unix://a\nb", "http://a\u{1b}[2Jb:1", "https://a:1/\0", "unixs://a\u{9b}b"] {
            assert_eq!(place(url).unwrap_err(), "contains a control character", "{url:?}");
        }
        // etcd trims URLs too.
        assert_eq!(place(" http://a:1\n"), Ok("a:1"));
    }
}
