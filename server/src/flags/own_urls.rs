//! What a member says of its own URLs: of those for clients, and of those for peers, which a new member names once by
//! itself and once among all members.
//!
//! # Source
//! etcd `server/config/config.go`, `advertiseMatchesCluster`: asked when a data directory is begun. What cannot be
//! looked up there is refused; here it is left to the members, who look names up at each connection.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};

use super::addresses::in_url;
use super::{FlagError, Flags};
use crate::config::{InitialMember, UNSAID, host, place};

impl Flags {
    /// The URLs that clients are told to connect to: the listen URLs, unless others are named.
    ///
    /// # Source
    /// etcd `embed/config.go`, `ErrUnsetAdvertiseClientURLsFlag`: there `--listen-client-urls` always asks for the other
    /// flag. Here only an address does that which stands for all addresses of a machine: nobody can connect to it.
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
        let why = "clients would be told to connect to it, and cannot; name an address that they reach in \
                   --advertise-client-urls";
        Err(FlagError { flag: "listen-client-urls", value: url.clone(), why: why.to_owned() })
    }

    /// Refuses `--initial-advertise-peer-urls` that are others than those of this member in `--initial-cluster`.
    pub(super) fn check_own_urls(&self, cluster: &[InitialMember]) -> Result<(), FlagError> {
        let said = &self.initial_advertise_peer_urls;
        let own = cluster.iter().find(|member| member.name == self.name);
        let Some(own) = own else { return Ok(()) };
        // Most members need no look at names, which can take long.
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
        let why = format!("--initial-cluster has {}={}", self.name, own.peer_urls.join(","));
        Err(FlagError { flag: "initial-advertise-peer-urls", value: said.join(","), why })
    }
}

/// The addresses to which each URL leads; nothing when a name in one is not known.
fn addresses(urls: &[String]) -> Option<Vec<BTreeSet<SocketAddr>>> {
    let addresses = |url: &String| Some(place(url).ok()?.to_socket_addrs().ok()?.collect());
    urls.iter().map(addresses).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn clients_are_not_sent_to_the_address_that_stands_for_all() {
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
    fn a_new_member_says_the_same_twice() {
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
                   --initial-cluster has m1=http://10.0.0.1:2";
        assert_eq!(refused("http://10.0.0.1:1", "m1=http://10.0.0.1:2").as_deref(), Some(why));
    }
}
