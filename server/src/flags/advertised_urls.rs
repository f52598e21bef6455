//! Validates the client and peer URLs that a member advertises.
//!
//! # Source
//! etcd `server/config/config.go`, `advertiseMatchesCluster`, which runs when a data directory is created. etcd rejects
//! names that do not resolve. This server accepts them, because members resolve names on every connect.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};

use mettle_core::config::{InitialMember, UNSAID, host, place};

use super::addresses::in_url;
use super::{FlagError, Flags};

impl Flags {
    /// Returns the client URLs to advertise: `--advertise-client-urls`, or else the listen URLs.
    ///
    /// # Source
    /// etcd `embed/config.go`, `ErrUnsetAdvertiseClientURLsFlag`. etcd always requires `--advertise-client-urls` with
    /// `--listen-client-urls`. This server requires it only for a wildcard address, which clients cannot connect to.
    pub(super) fn advertised(&self) -> Result<&[String], FlagError> {
        for url in &self.advertise_client_urls {
            in_url("advertise-client-urls", url, place)?;
        }
        if !self.advertise_client_urls.is_empty() {
            return Ok(&self.advertise_client_urls);
        }
        let stands_for_all =
            |url: &&String| host(url).parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        let Some(url) = self.listen_client_urls.iter().find(stands_for_all) else {
            return Ok(&self.listen_client_urls);
        };
        let why = "a wildcard address cannot be advertised to clients; set a reachable address in \
                   --advertise-client-urls";
        Err(FlagError { flag: "listen-client-urls", value: url.clone(), why: why.to_owned() })
    }

    /// Checks that `--initial-advertise-peer-urls` matches this member's URLs in `--initial-cluster`.
    pub(super) fn check_own_urls(&self, cluster: &[InitialMember]) -> Result<(), FlagError> {
        let said = &self.initial_advertise_peer_urls;
        let own = cluster.iter().find(|member| member.name == self.name);
        let Some(own) = own else { return Ok(()) };
        // Avoid DNS lookups, which can be slow, in the common cases.
        let is_settled = *said == [UNSAID] || *said == own.peer_urls;
        if is_settled || self.data_dir().join("wal").is_dir() {
            return Ok(());
        }
        let (Some(found), Some(expected)) = (addresses(said), addresses(&own.peer_urls)) else {
            return Ok(());
        };
        let is_expected = |led: &BTreeSet<_>| expected.iter().any(|other| !led.is_disjoint(other));
        if found.len() == expected.len() && found.iter().all(is_expected) {
            return Ok(());
        }
        let why = format!(
            "does not match --initial-cluster, which has {}={}",
            self.name,
            own.peer_urls.join(",")
        );
        Err(FlagError { flag: "initial-advertise-peer-urls", value: said.join(","), why })
    }
}

/// Resolves each URL to its set of addresses. Returns `None` if any URL does not resolve.
fn addresses(urls: &[String]) -> Option<Vec<BTreeSet<SocketAddr>>> {
    let addresses = |url: &String| Some(place(url).ok()?.to_socket_addrs().ok()?.collect());
    urls.iter().map(addresses).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn a_wildcard_address_is_not_advertised() {
        let config = |urls: &[&str]| {
            let args = std::iter::once(&"mettled").chain(urls);
            Flags::try_parse_from(args).unwrap().config().map_err(|error| error.to_string())
        };
        for url in ["http://0.0.0.0:2379", "https://[::]:2379/"] {
            let listens = ["--listen-client-urls", url];
            let refused = config(&listens).unwrap_err();
            assert!(refused.starts_with(&format!("--listen-client-urls {url:?}: ")), "{refused}");
            assert!(refused.ends_with("--advertise-client-urls"), "{refused}");
            let told = "--advertise-client-urls=http://10.0.0.1:2379";
            let config = config(&[listens[0], listens[1], told]).unwrap();
            assert_eq!(config.advertise_client_urls, ["http://10.0.0.1:2379"]);
        }
    }

    #[test]
    fn advertised_peer_urls_must_match_the_initial_cluster() {
        let refused = |said: &str, cluster: &str| {
            let args = ["mettled", "--name=m1", "--data-dir=/nowhere"];
            let urls = ["--initial-advertise-peer-urls", said, "--initial-cluster", cluster];
            let config = Flags::try_parse_from(args.into_iter().chain(urls)).unwrap().config();
            config.err().map(|error| error.to_string())
        };
        assert_eq!(refused("http://10.0.0.1:1", "m1=http://10.0.0.1:1,m2=http://10.0.0.2:1"), None);
        assert_eq!(refused("http://localhost:1", "m1=http://127.0.0.1:1"), None);
        assert_eq!(refused("http://a.invalid:1", "m1=http://127.0.0.1:1"), None);
        let why = "--initial-advertise-peer-urls \"http://10.0.0.1:1\": \
                              does not match --initial-cluster, which has m1=http://10.0.0.1:2";
        assert_eq!(refused("http://10.0.0.1:1", "m1=http://10.0.0.1:2").as_deref(), Some(why));
    }
}
