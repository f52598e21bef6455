//! The environment of a run of real processes: the host's clock, and the links between members and clients.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use mettle_platform::{BoxFuture, Clock, Entropy, Listener, Net, Platform, Stream, real};
use mettle_world::clock::Now;
use mettle_world::disk::{DiskConfig, DiskHandle};
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::stream::Streams;
use mettle_world::trace::Trace;

use super::links::Links;
use super::ports::{self, MemberAddresses};
use super::relay::Relay;

/// The links, clock and trace of one run. Clones share the same state.
#[derive(Clone)]
pub struct Environment {
    /// The random streams of the run.
    pub streams: Streams,
    /// The links between hosts.
    pub net: Links,
    /// A placeholder whose counters stay zero, because real processes get no disk faults.
    pub disk: DiskHandle,
    /// The event trace.
    pub trace: Trace,
    pub(super) platform: Platform,
    pub(super) doors: Arc<BTreeMap<Member, MemberAddresses>>,
    now: Now,
}

/// The platform services that a client uses.
#[derive(Clone)]
pub struct ClientPlatform {
    /// The client's network.
    pub net: Arc<dyn Net>,
    /// This machine's clocks and timers.
    pub clock: Arc<dyn Clock>,
    /// This machine's randomness.
    pub entropy: Arc<dyn Entropy>,
}

impl Environment {
    /// Creates the environment for `members` members, and returns it with the listeners of their proxies. `folder` is
    /// the harness's own data directory.
    pub fn new(
        streams: Streams,
        trace: Trace,
        members: u32,
        folder: &Path,
    ) -> io::Result<(Environment, Vec<(Member, TcpListener)>)> {
        let platform = real::platform(folder)?;
        let (clock, start) = (platform.clock.clone(), platform.clock.now());
        let now = Now::new(move || clock.now().duration_since(start).as_nanos() as u64);
        let (mut all, mut proxies) = (BTreeMap::new(), Vec::new());
        for member in Member::all(members) {
            let (doors, proxy) = ports::find(member)?;
            all.insert(member, doors);
            proxies.push((member, proxy));
        }
        let environment = Environment {
            streams,
            net: Links::new(streams, now.clone()),
            disk: DiskHandle::new(streams, DiskConfig::default(), now.clone(), trace.clone()),
            trace,
            platform,
            doors: Arc::new(all),
            now,
        };
        Ok((environment, proxies))
    }

    /// Returns the random streams.
    pub fn streams_now(&self) -> Streams {
        self.streams
    }

    /// Returns the nanoseconds since the start of the run.
    pub fn now_ns(&self) -> u64 {
        self.now.ns()
    }

    /// Returns a handle that reads the run's time.
    pub fn now(&self) -> Now {
        self.now.clone()
    }

    /// Sleeps for `duration`.
    pub async fn sleep(&self, duration: Duration) {
        self.platform.clock.sleep(duration).await;
    }

    /// Registers a client and returns its platform services.
    pub fn client_platform(&self, client: ClientNumber) -> ClientPlatform {
        let host = Host::Client(client);
        self.net.introduce(host);
        ClientPlatform {
            net: Arc::new(ClientNet { environment: self.clone(), host }),
            clock: self.platform.clock.clone(),
            entropy: self.platform.entropy.clone(),
        }
    }
}

/// A client's network, which routes each connection through a fault-injecting relay.
struct ClientNet {
    environment: Environment,
    host: Host,
}

/// Buffer size between a client and its relay, in bytes.
const BUFFER: usize = 256 << 10;

impl Net for ClientNet {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        self.environment.platform.net.listen(address)
    }

    /// Maps a simulated member address to the real one, and connects to it.
    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let Environment { net, platform, doors, .. } = &self.environment;
            let member = Host::of(address.ip()).and_then(Host::member);
            let Some((member, doors)) =
                member.and_then(|member| Some((member, doors.get(&member)?)))
            else {
                return Err(io::Error::other(format!("{address} is not the address of a member")));
            };
            let to = Host::Member(member);
            if !net.dial(self.host, to).await {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let far = platform.net.connect(doors.client).await?;
            let (near, relayed) = tokio::io::duplex(BUFFER);
            let relay =
                Relay { links: net.clone(), clock: platform.clock.clone(), from: self.host, to };
            tokio::spawn(relay.run(relayed, far));
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }
}
