//! Simulated hosts: their identities, addresses and ports.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

use crate::member::Member;

/// Port of the client API.
pub const CLIENT_PORT: u16 = 2379;
/// Port of the JSON gateway, in runs that serve it separately from gRPC.
pub const HTTP_PORT: u16 = 2378;
/// Port for peer traffic.
pub const PEER_PORT: u16 = 2380;

/// Returns the peer URL of `member`, as it appears in the member list.
pub fn peer_url(member: Member) -> String {
    format!("http://{}:{PEER_PORT}", Host::Member(member).ip())
}

/// Returns the client URL that `member` advertises in the given incarnation. It alternates between two forms, so that
/// most restarts change it. Simulated clients do not use it.
pub fn client_url(member: Member, life: u64) -> String {
    let end = if life.is_multiple_of(2) { "/" } else { "" };
    format!("http://{}:{CLIENT_PORT}{end}", Host::Member(member).ip())
}

/// Peer port of a member whose peer URL was updated.
pub const MOVED_PEER_PORT: u16 = 2382;

/// Returns the peer URL of `member` after it has moved to [`MOVED_PEER_PORT`].
pub fn moved_peer_url(member: Member) -> String {
    format!("http://{}:{MOVED_PEER_PORT}", Host::Member(member).ip())
}

/// The unique number of a simulated client.
///
/// Each kind of client has its own range. Random streams are keyed by these numbers, so renumbering clients would
/// change every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientNumber(u16);

impl ClientNumber {
    /// The client that compacts periodically.
    pub const COMPACTOR: ClientNumber = ClientNumber(250);
    /// The client that checks whether the cluster has converged at the end of a run.
    pub const CONVERGER: ClientNumber = ClientNumber(251);

    /// The client that polls the members' status.
    pub const ASKER: ClientNumber = ClientNumber(252);

    /// The client that overloads the cluster with writes.
    pub const OVERLOADER: ClientNumber = ClientNumber(253);

    /// The client that performs operator actions.
    pub const OPERATOR: ClientNumber = ClientNumber(254);

    /// The host of the proxy, which is a client of the members.
    pub const PROXY: ClientNumber = ClientNumber(255);

    /// The client that watches all keys through the proxy.
    pub const PROXY_EVIDENCE: ClientNumber = ClientNumber(ClientNumber::FIRST_EVIDENCE);

    const FIRST_WITH_CACHE: u16 = 240;
    const FIRST_WATCHER: u16 = 100;
    const WATCHERS: u16 = 100;
    const FIRST_EVIDENCE: u16 = 200;
    const MEMBERS: u16 = 49;
    /// Offset for workload clients from 100 on, which places them after all other kinds.
    const FIRST_OF_CROWD: u16 = 0x100;

    /// Returns workload client `number`, counted from 1.
    pub const fn traffic(number: u16) -> ClientNumber {
        assert!(number > 0, "client numbers start at 1");
        if number < ClientNumber::FIRST_WATCHER {
            ClientNumber(number)
        } else {
            ClientNumber(ClientNumber::FIRST_OF_CROWD + number)
        }
    }

    /// Returns host `number`, below 100, of the workloads other than keys and watches.
    pub const fn auxiliary(number: u16) -> ClientNumber {
        assert!(number < ClientNumber::FIRST_WATCHER, "there are at most 100 auxiliary hosts");
        ClientNumber(ClientNumber::FIRST_OF_CROWD + number)
    }

    /// Returns short-lived watch client `number`, counted from 0.
    pub const fn watcher(number: u16) -> ClientNumber {
        assert!(number < ClientNumber::WATCHERS, "there are at most 100 watchers");
        ClientNumber(ClientNumber::FIRST_WATCHER + number)
    }

    /// Returns the client that watches `member` to collect its events as evidence for the checker.
    pub const fn evidence(member: Member) -> ClientNumber {
        let number = member.number() as u16;
        assert!(number <= ClientNumber::MEMBERS, "a cluster has at most 49 members");
        ClientNumber(ClientNumber::FIRST_EVIDENCE + number)
    }

    /// Returns client `number` of those with a watch cache, counted from 0. No cluster needs their numbers for evidence.
    pub const fn with_cache(number: u16) -> ClientNumber {
        assert!(number < 10, "there are at most 10 clients with a cache");
        ClientNumber(ClientNumber::FIRST_WITH_CACHE + number)
    }

    /// Returns, in ascending order, every client number that a run with `clients` workload clients may use.
    pub fn of_run(clients: u64) -> impl Iterator<Item = ClientNumber> {
        let crowd = u64::from(ClientNumber::FIRST_WATCHER)..=clients;
        let crowd = crowd.map(|number| ClientNumber::traffic(number as u16));
        (1..ClientNumber::FIRST_OF_CROWD).map(ClientNumber).chain(crowd)
    }

    /// Returns the raw number.
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl fmt::Display for ClientNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cache = self.0.checked_sub(ClientNumber::FIRST_WITH_CACHE).filter(|it| *it < 10);
        let auxiliary = self.0.checked_sub(ClientNumber::FIRST_OF_CROWD);
        match (*self, cache, auxiliary) {
            (_, Some(cache), _) => write!(f, "cache{}", cache + 1),
            // The epilogue's proxy starts only after the run's has ended.
            (ClientNumber::PROXY, ..) | (.., Some(58)) => f.write_str("proxy"),
            // The cache that returns after an epoch has ended.
            (.., Some(52)) => f.write_str("cache"),
            // The other hosts of the epilogue.
            (.., Some(56)) => f.write_str("relay"),
            (.., Some(57)) => f.write_str("tester"),
            (.., Some(59)) => f.write_str("visitor"),
            _ => write!(f, "c{}", self.0),
        }
    }
}

/// A simulated machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Host {
    /// Member `i`: address `10.0.0.i`.
    Member(Member),
    /// A simulated client. Its address encodes its number, starting at `10.0.1.1`.
    Client(ClientNumber),
}

/// One incarnation of the process that runs on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    /// The host that runs the process.
    pub host: Host,
    /// The host's boot count, including this process.
    pub incarnation: u64,
}

impl Host {
    /// Returns the host's IP address.
    pub const fn ip(self) -> IpAddr {
        match self {
            Host::Member(i) => IpAddr::V4(Ipv4Addr::new(10, 0, 0, i.number())),
            Host::Client(ClientNumber(c)) => {
                let [high, low] = c.to_be_bytes();
                assert!(high < u8::MAX, "no address is left for this client");
                IpAddr::V4(Ipv4Addr::new(10, 0, 1 + high, low))
            }
        }
    }

    /// Returns the host with address `ip`, if any.
    pub const fn of(ip: IpAddr) -> Option<Host> {
        let IpAddr::V4(ip) = ip else { return None };
        match ip.octets() {
            [10, 0, 0, i] if i > 0 => Some(Host::Member(Member::new(i))),
            [10, 0, high, low] if high > 0 => {
                Some(Host::Client(ClientNumber(u16::from_be_bytes([high - 1, low]))))
            }
            _ => None,
        }
    }

    /// Returns the member, or `None` for a client.
    pub const fn member(self) -> Option<Member> {
        match self {
            Host::Member(i) => Some(i),
            Host::Client(_) => None,
        }
    }

    /// Returns whether this host is a watch client, either short-lived or collecting evidence for the checker.
    pub const fn is_watcher(self) -> bool {
        self.member().is_none() && matches!(self.number() - 0x100, 100..250)
    }

    /// Returns a number that is unique among hosts, for keying random streams.
    pub const fn number(self) -> u64 {
        match self {
            Host::Member(i) => i.number() as u64,
            Host::Client(ClientNumber(c)) => 0x100 + c as u64,
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Member(i) => write!(f, "{i}"),
            Host::Client(c) => write!(f, "{c}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns every host that a run may have.
    fn hosts() -> Vec<Host> {
        let clients = (1..=1000).map(ClientNumber::traffic);
        let watchers = (0..ClientNumber::WATCHERS).map(ClientNumber::watcher);
        let evidence = (1..=9).map(|number| ClientNumber::evidence(Member::new(number)));
        let others = [
            ClientNumber::COMPACTOR,
            ClientNumber::CONVERGER,
            ClientNumber::ASKER,
            ClientNumber::OVERLOADER,
            ClientNumber::OPERATOR,
        ];
        let all = clients.chain(watchers).chain(evidence).chain(others).map(Host::Client);
        (1..=9).map(|number| Host::Member(Member::new(number))).chain(all).collect()
    }

    #[test]
    fn no_two_hosts_share_a_number_or_an_address() {
        let hosts = hosts();
        let numbers: BTreeSet<u64> = hosts.iter().map(|host| host.number()).collect();
        let addresses: BTreeSet<IpAddr> = hosts.iter().map(|host| host.ip()).collect();
        assert_eq!((numbers.len(), addresses.len()), (hosts.len(), hosts.len()));
    }

    #[test]
    fn every_client_is_among_those_of_its_run() {
        let of_run: BTreeSet<Host> = ClientNumber::of_run(1000).map(Host::Client).collect();
        let clients = hosts().into_iter().filter(|host| host.member().is_none());
        assert!(clients.into_iter().all(|host| of_run.contains(&host)));
        assert_eq!(
            ClientNumber::of_run(99).count(),
            255,
            "up to 99 clients must fit in the first 255 numbers"
        );
    }

    #[test]
    fn the_proxy_and_the_caches_have_names() {
        let [first, last] = [0, 9].map(ClientNumber::with_cache);
        let names = [ClientNumber::PROXY, first, last, ClientNumber::traffic(100)];
        assert_eq!(names.map(|it| it.to_string()), ["proxy", "cache1", "cache10", "c356"]);
    }

    #[test]
    fn an_address_names_its_host() {
        for host in hosts() {
            assert_eq!(Host::of(host.ip()), Some(host));
        }
        assert_eq!(Host::of(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 0))), None);
        assert_eq!(Host::of(IpAddr::V4(Ipv4Addr::LOCALHOST)), None);
    }

    #[test]
    fn the_client_url_alternates_between_incarnations() {
        let url = |life| client_url(Member::new(2), life);
        assert_eq!([url(1), url(2)], ["http://10.0.0.2:2379", "http://10.0.0.2:2379/"]);
        assert_eq!(url(1), url(3));
    }

    #[test]
    fn host_numbers_that_key_random_streams_are_stable() {
        let number = |client| Host::Client(client).number();
        assert_eq!(number(ClientNumber::traffic(7)), 0x107);
        assert_eq!(number(ClientNumber::watcher(3)), 0x100 + 103);
        assert_eq!(number(ClientNumber::evidence(Member::new(2))), 0x100 + 202);
        assert_eq!(ClientNumber::COMPACTOR.to_string(), "c250");
    }
}
