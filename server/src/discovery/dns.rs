//! A minimal DNS client for SRV records, which `getaddrinfo` cannot look up.
//!
//! # Source
//! RFC 1035, 4.2, for UDP and TCP; resolv.conf(5) for the search list, `ndots`, `timeout` and `attempts`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use mettle_core::platform::{Platform, timeout};
use resolv_conf::Config;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};

const PORT: u16 = 53;

/// The host and the port of an SRV record.
pub(super) type Target = (String, u16);

/// The name servers to query, and the search domains for relative names.
pub(super) struct Resolver<'a> {
    servers: Vec<SocketAddr>,
    config: Config,
    platform: &'a Platform,
}

impl Resolver<'_> {
    /// Creates a resolver that queries only `server`, or else follows `/etc/resolv.conf`.
    pub(super) fn new(server: Option<SocketAddr>, platform: &Platform) -> Resolver<'_> {
        if let Some(server) = server {
            return Resolver { servers: vec![server], config: Config::new(), platform };
        }
        // As in the C library, a missing file or an invalid line falls back to the defaults.
        let file = std::fs::read("/etc/resolv.conf").unwrap_or_default();
        let (config, _) = Config::parse_with_errors(&file);
        let servers = config.get_nameservers_or_local();
        let servers = servers.iter().map(|ip| SocketAddr::new(ip.into(), PORT)).collect();
        Resolver { servers, config, platform }
    }

    /// Returns the SRV targets of `name`, unordered. The list is empty if the name does not exist.
    pub(super) async fn targets(&self, name: &str) -> io::Result<Vec<Target>> {
        let mut outcome = Ok(Vec::new());
        for name in candidate_names(name, &self.config) {
            match self.query_each_server(&name).await {
                Ok(targets) if targets.is_empty() => {}
                Ok(targets) => return Ok(targets),
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    async fn query_each_server(&self, name: &str) -> io::Result<Vec<Target>> {
        let limit = Duration::from_secs(self.config.timeout.max(1).into());
        let mut failure = io::Error::other("no name server is configured");
        for server in (0..self.config.attempts.max(1)).flat_map(|_| &self.servers) {
            let id = self.platform.entropy.next_u64() as u16;
            let asked =
                timeout(&*self.platform.clock, limit, query_server(*server, id, name)).await;
            match asked.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                Ok(targets) => return Ok(targets),
                Err(error) => failure = io::Error::other(format!("name server {server}: {error}")),
            }
        }
        Err(failure)
    }
}

/// Returns the fully qualified candidates for `name`, in search order.
fn candidate_names(name: &str, config: &Config) -> Vec<String> {
    if let Some(whole) = name.strip_suffix('.') {
        return vec![whole.to_owned()];
    }
    let domains = config.get_last_search_or_domain().map(|domain| domain.trim_matches('.'));
    let domains = domains.filter(|domain| !domain.is_empty());
    let mut names: Vec<String> = domains.map(|domain| format!("{name}.{domain}")).collect();
    let is_likely_whole = name.matches('.').count() >= config.ndots as usize;
    names.insert(if is_likely_whole { 0 } else { names.len() }, name.to_owned());
    names
}

async fn query_server(server: SocketAddr, id: u16, name: &str) -> io::Result<Vec<Target>> {
    let name = Name::new(name).map_err(io::Error::other)?;
    let mut query = Packet::new_query(id);
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(name.clone(), TYPE::SRV.into(), CLASS::IN.into(), false));
    let query = query.build_bytes_vec().map_err(io::Error::other)?;
    let mut bytes = over_udp(server, &query).await?;
    // Retry over TCP if truncated: a partial record set would define a different cluster. It may not even parse.
    if Packet::parse(&bytes).map_or(true, |answer| answer.has_flags(PacketFlag::TRUNCATION)) {
        bytes = over_tcp(server, &query).await?;
    }
    let answer = Packet::parse(&bytes).map_err(io::Error::other)?;
    if !matches!(answer.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(io::Error::other(format!("the response code is {:?}", answer.rcode())));
    }
    let is_asked = answer.questions.first().is_some_and(|question| question.qname == name);
    if answer.id() != id || !answer.has_flags(PacketFlag::RESPONSE) || !is_asked {
        return Err(io::Error::other("the response does not match the query"));
    }
    let targets = answer.answers.iter().filter_map(|record| match &record.rdata {
        RData::SRV(srv) => Some((srv.target.to_string(), srv.port)),
        _ => None,
    });
    Ok(targets.collect())
}

async fn over_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut answer = vec![0; u16::MAX.into()];
    let len = socket.recv(&mut answer).await?;
    answer.truncate(len);
    Ok(answer)
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&[&(query.len() as u16).to_be_bytes(), query].concat()).await?;
    let mut answer = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}

#[test]
fn a_short_name_is_completed_first() {
    let config = Config::parse("search ns.svc.local. local\noptions ndots:2\n").unwrap();
    assert_eq!(candidate_names("a.b", &config), ["a.b.ns.svc.local", "a.b.local", "a.b"]);
    assert_eq!(candidate_names("a.b.c", &config), ["a.b.c", "a.b.c.ns.svc.local", "a.b.c.local"]);
    assert_eq!(candidate_names("a.b.", &config), ["a.b"]);
}

#[cfg(test)]
mod tests {
    use simple_dns::ResourceRecord;
    use simple_dns::rdata::SRV;

    use super::*;

    type Edit = fn(&mut Packet<'_>);

    /// Queries a mock server on loopback, which applies `edit` to a response with one SRV record.
    async fn query_mock(edit: Edit) -> io::Result<Vec<Target>> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let server = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let mut query = [0; 512];
            let (len, from) = socket.recv_from(&mut query).await.unwrap();
            let mut reply = Packet::parse(&query[..len]).unwrap().into_reply();
            let name = reply.questions[0].qname.clone();
            let srv =
                SRV { priority: 0, weight: 0, port: 2380, target: Name::new("m1.test").unwrap() };
            reply.answers.push(ResourceRecord::new(name, CLASS::IN, 60, RData::SRV(srv)));
            edit(&mut reply);
            let bytes = reply.build_bytes_vec().unwrap();
            socket.send_to(&bytes, from).await.unwrap();
        });
        query_server(server, 7, "cluster.test").await
    }

    #[tokio::test]
    async fn only_a_successful_response_to_the_query_is_accepted() {
        assert_eq!(query_mock(|_| {}).await.unwrap(), [("m1.test".to_owned(), 2380)]);
        let unknown_name: Edit = |reply| {
            reply.answers.clear();
            *reply.rcode_mut() = RCODE::NameError;
        };
        assert!(query_mock(unknown_name).await.unwrap().is_empty());
        let mismatch = "the response does not match the query";
        let cases: [(Edit, &str); 5] = [
            (|reply| *reply.rcode_mut() = RCODE::Refused, "the response code is Refused"),
            (|reply| reply.set_id(8), mismatch),
            (|reply| reply.remove_flags(PacketFlag::RESPONSE), mismatch),
            (|reply| reply.questions.clear(), mismatch),
            (|reply| reply.questions[0].qname = Name::new("other.test").unwrap(), mismatch),
        ];
        for (edit, expected) in cases {
            assert_eq!(query_mock(edit).await.unwrap_err().to_string(), expected);
        }
    }
}
