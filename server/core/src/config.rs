//! A member's configuration: names, addresses, timing, and the ids derived from them.

use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use sha1::{Digest, Sha1};

use crate::consensus::types::MemberKind;
use crate::identity::Identity;
use crate::limits::Limits;
use crate::remedy::{Advice, DROP_ARBITER};

/// A member's configuration. `mettled` builds it from etcd's flags.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member's name; must appear in `initial_cluster`.
    pub name: String,
    /// Listen addresses for clients.
    pub listen_client: Vec<SocketAddr>,
    /// Listen addresses for HTTP-only clients. If there are any, `listen_client` serves only gRPC.
    pub listen_client_http: Vec<SocketAddr>,
    /// Listen addresses for peers.
    pub listen_peer: Vec<SocketAddr>,
    /// Additional listen addresses that serve only health checks and metrics.
    pub listen_metrics: Vec<SocketAddr>,
    /// The client URLs that this member advertises.
    pub advertise_client_urls: Vec<String>,
    /// The initial members, including this one.
    pub initial_cluster: Vec<InitialMember>,
    /// Whether this member was added to a running cluster (`--initial-cluster-state existing`).
    pub joins: bool,
    /// Whether to remove all other members and continue alone (`--force-new-cluster`).
    pub stands_alone: bool,
    /// Whether to reject membership changes that could lose the quorum (`--strict-reconfig-check`).
    pub is_strict: bool,
    /// Maximum number of learners.
    pub learners_max: u32,
    /// Whether learners are promoted automatically once they have caught up.
    pub promotes_learners: bool,
    /// A token that distinguishes clusters with the same peer URLs.
    pub initial_cluster_token: String,
    /// The interval between a leader's heartbeats, which is also the length of a tick.
    pub heartbeat_interval: Duration,
    /// Time without a leader after which a member campaigns.
    pub election_timeout: Duration,
    /// Number of applied entries between two log truncations.
    pub snapshot_count: u64,
    /// Number of entries kept after a truncation for lagging followers, subject to the log's memory limit.
    pub snapshot_catchup_entries: u64,
    /// Store size in bytes above which writes are rejected; 0 for no limit.
    pub quota_backend_bytes: u64,
    /// Maximum size of a client request, in bytes.
    pub max_request_bytes: usize,
    /// Maximum number of operations in one transaction.
    pub max_txn_ops: usize,
    /// Interval between progress notifications, for watchers that request them.
    pub watch_progress_interval: Duration,
    /// Duration above which a unary call is logged as slow.
    pub slow_call: Duration,
    /// The auto-compaction policy; `None` keeps all history.
    pub retention: Option<Retention>,
    /// Size in bytes at which the WAL rolls over to a new segment.
    pub wal_segment_bytes: u64,
    /// Queue, batch and memory limits.
    pub limits: Limits,
}

/// How much key history auto-compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// The history of this period.
    Time(Duration),
    /// This number of revisions.
    Revisions(i64),
}

/// One member of `--initial-cluster`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    /// The member's name.
    pub name: String,
    /// The member's peer URLs, as written in the flag.
    pub peer_urls: Vec<String>,
    /// The address of the first peer URL ([`peer_addr`]).
    pub peer_addr: SocketAddr,
}

/// An invalid configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The member's name is not in the initial cluster.
    #[error("--name {name:?} is not in --initial-cluster ({members}): add it, or correct the name")]
    UnknownName {
        /// The value of `--name`.
        name: String,
        /// The names in `--initial-cluster`.
        members: String,
    },
    /// Two members share a name or an address.
    #[error("--initial-cluster names {what} twice: every member needs its own")]
    Twice {
        /// The duplicate name or address.
        what: String,
    },
    /// The election timeout is less than five heartbeat intervals.
    #[error(
        "--election-timeout {election:?} must be at least 5 times --heartbeat-interval {heartbeat:?}"
    )]
    Timing {
        /// The configured election timeout.
        election: Duration,
        /// The configured heartbeat interval.
        heartbeat: Duration,
    },
    /// A read replica is a voter.
    #[error(
        "--read-replica is set, but this member is a voter: start it without the flag. A read replica must be added \
         with `etcdctl member add --learner`"
    )]
    ReplicaVotes,
    /// An arbiter is the only voter.
    #[error(
        "--arbiter is set, but this member is the only voter: an arbiter needs data members{}",
        Advice(&[DROP_ARBITER])
    )]
    ArbiterAlone,
}

impl Config {
    /// Returns what this member stores and serves.
    pub fn kind(&self) -> MemberKind {
        match (self.limits.store.is_keyless, self.limits.is_read_replica) {
            (true, _) => MemberKind::Arbiter,
            (false, true) => MemberKind::ReadReplica,
            (false, false) => MemberKind::Data,
        }
    }

    /// Returns the number of listen addresses that share the client connection limit.
    pub fn addresses_for_clients(&self) -> usize {
        self.listen_client.len() + self.listen_client_http.len() + self.listen_metrics.len()
    }

    /// Validates the initial cluster and the timing, without any I/O.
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

    /// Validates only the heartbeat interval and election timeout. Unlike the initial cluster, they matter on restarts.
    pub fn check_times(&self) -> Result<(), ConfigError> {
        if self.election_timeout < self.heartbeat_interval * 5 {
            return Err(ConfigError::Timing {
                election: self.election_timeout,
                heartbeat: self.heartbeat_interval,
            });
        }
        Ok(())
    }

    /// Returns this member's peer URLs, sorted.
    pub fn own_peer_urls(&self) -> Vec<String> {
        let mut urls = self.declared_urls().to_vec();
        urls.sort();
        urls
    }

    /// Returns this member's first peer URL, unless it is the default.
    pub fn own_peer_url(&self) -> Option<String> {
        self.declared_urls().first().filter(|url| *url != UNSAID).cloned()
    }

    /// Returns this member's peer URLs in the order of the flags.
    fn declared_urls(&self) -> &[String] {
        let own = self.initial_cluster.iter().find(|member| member.name == self.name);
        own.map_or(&[], |member| &member.peer_urls)
    }

    /// Returns the id for a member that is added at `now_s`, in seconds since the Unix epoch.
    ///
    /// # Source
    /// etcd `member.go`, `computeMemberID`, with an empty cluster name and a timestamp.
    pub fn new_member_id(peer_urls: &[String], now_s: u64) -> u64 {
        let mut urls = peer_urls.to_vec();
        urls.sort();
        first_8(Sha1::new().chain_update(urls.concat()).chain_update(now_s.to_string()))
    }

    /// Returns the id of an initial member: the first 8 bytes of the SHA-1 of its sorted peer URLs and the cluster
    /// token.
    ///
    /// # Source
    /// etcd `server/etcdserver/api/membership/member.go`, `computeMemberID`.
    pub fn member_id(&self, member: &InitialMember) -> u64 {
        self.founder_id(&member.peer_urls)
    }

    /// Returns the id of an initial member with these peer URLs, ignoring trailing slashes.
    pub fn founder_id(&self, peer_urls: &[String]) -> u64 {
        let mut urls: Vec<_> = peer_urls.iter().map(|url| url.trim_end_matches('/')).collect();
        urls.sort_unstable();
        first_8(Sha1::new().chain_update(urls.concat()).chain_update(&self.initial_cluster_token))
    }

    /// Derives the cluster id and this member's id from the initial cluster.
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
            .expect("`validate` checked that this member is listed");
        Ok(Identity { cluster_id: cluster_id(ids), member_id: own })
    }
}

/// The default peer URL, used when the flags give none.
pub const UNSAID: &str = "http://localhost:2380";

/// Returns the id of the cluster whose initial members have these ids.
pub fn cluster_id(mut founders: Vec<u64>) -> u64 {
    founders.sort_unstable();
    let ids = founders.iter().map(|id| id.to_be_bytes());
    first_8(ids.fold(Sha1::new(), Digest::chain_update))
}

/// Resolves `http://HOST:PORT` to an address, or a Unix socket URL to a placeholder address. Errors are for the user.
pub fn resolve(url: &str) -> Result<SocketAddr, String> {
    if is_socket(url) {
        return peer_addr(url);
    }
    let found = place(url)?.to_socket_addrs();
    let mut found =
        found.map_err(|cause| format!("cannot be resolved ({cause}); expected HOST:PORT"))?;
    let first = found.next().ok_or_else(|| "resolves to no address".to_owned())?;
    // Prefer IPv4, as Go does when it listens on a name that has both kinds of address.
    Ok(if first.is_ipv4() { first } else { found.find(SocketAddr::is_ipv4).unwrap_or(first) })
}

/// Returns the address in a peer URL, or a placeholder address if the URL has a host name. The name is resolved for
/// each connection ([`Net::named`](crate::platform::Net::named)), because its address may change, or may not exist yet
/// at startup.
pub fn peer_addr(url: &str) -> Result<SocketAddr, String> {
    let place = place(url)?;
    if let Ok(addr) = place.parse() {
        return Ok(addr);
    }
    if is_socket(url) {
        return Ok(placeholder_addr(place, 1));
    }
    // Reject separators: two URLs joined by a semicolon would otherwise parse as one long host name.
    let is_name = |host: &str| {
        let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let has_colon = inner.is_none() && host.contains(':');
        let name = inner.unwrap_or(host);
        !name.is_empty() && !has_colon && !name.contains([' ', '/', ';', ',', '=', '[', ']'])
    };
    let name = place.rsplit_once(':').filter(|(host, _)| is_name(host));
    let port = name.and_then(|(_, port)| port.parse().ok()).ok_or("expected HOST:PORT")?;
    Ok(placeholder_addr(&place.to_lowercase(), port))
}

/// Returns the placeholder address for a host name, in the discard-only IPv6 prefix (RFC 6666).
fn placeholder_addr(name: &str, port: u16) -> SocketAddr {
    let hash = u128::from(first_8(Sha1::new().chain_update(name)));
    SocketAddr::new(Ipv6Addr::from_bits(0x100 << 112 | hash).into(), port)
}

/// Returns whether `url` names a Unix socket: `unix://PATH`, or `unixs://PATH` for TLS.
pub fn is_socket(url: &str) -> bool {
    url.trim().split_once("://").is_some_and(|(scheme, _)| matches!(scheme, "unix" | "unixs"))
}

/// Returns the `HOST:PORT` part of `url`, or the whole URL for a Unix socket. Errors are for the user.
pub fn place(url: &str) -> Result<&str, String> {
    // Prevent log injection: URLs are logged, and clients choose the URLs of new members.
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

/// Returns whether the scheme of `url` requires TLS.
pub fn is_secure(url: &str) -> bool {
    let scheme = url.trim().split_once("://").map(|(scheme, _)| scheme.to_lowercase());
    scheme.is_some_and(|scheme| matches!(scheme.as_str(), "https" | "unixs"))
}

/// Returns the host in `https://HOST:PORT`.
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
