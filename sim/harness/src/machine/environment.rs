//! The environment of real processes: this machine's clock, and the links between hosts.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use mettle_server::platform::{BoxFuture, Clock, Entropy, Listener, Net, Platform, Stream, real};

use super::doors::{self, Doors};
use super::links::Links;
use super::relay::Relay;
use crate::clock::Now;
use crate::disk::{DiskConfig, DiskHandle};
use crate::host::{ClientNumber, Host};
use crate::member::Member;
use crate::stream::Streams;
use crate::trace::Trace;

/// Links, clock and trace of one run; clones are handles to the same ones.
#[derive(Clone)]
pub struct Environment {
    /// The random streams of the run.
    pub streams: Streams,
    /// The links between hosts.
    pub net: Links,
    /// No fault strikes a disk here: these know of none.
    pub disk: DiskHandle,
    /// What happened.
    pub trace: Trace,
    pub(super) platform: Platform,
    pub(super) doors: Arc<BTreeMap<Member, Doors>>,
    now: Now,
}

/// What a client gets of the world.
#[derive(Clone)]
pub struct ClientPlatform {
    /// Its sockets.
    pub net: Arc<dyn Net>,
    /// This machine's clocks and timers.
    pub clock: Arc<dyn Clock>,
    /// This machine's randomness.
    pub entropy: Arc<dyn Entropy>,
}

impl Environment {
    /// The environment of so many members, and the sockets of their proxies. `folder` is for files of
    /// this process.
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
            let (doors, proxy) = doors::find(member)?;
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

    /// The random streams.
    pub fn streams_now(&self) -> Streams {
        self.streams
    }

    /// Nanoseconds since the start of the run.
    pub fn now_ns(&self) -> u64 {
        self.now.ns()
    }

    /// Where the time is read.
    pub fn now(&self) -> Now {
        self.now.clone()
    }

    /// Waits.
    pub async fn sleep(&self, duration: Duration) {
        self.platform.clock.sleep(duration).await;
    }

    /// A client.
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

/// A client's sockets: its host's links lie between them and the members.
struct ClientNet {
    environment: Environment,
    host: Host,
}

/// Bytes between a client and its relay.
const BUFFER: usize = 256 << 10;

impl Net for ClientNet {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        self.environment.platform.net.listen(address)
    }

    /// Connects to the member that has this address in the simulated world.
    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let Environment { net, platform, doors, .. } = &self.environment;
            let member = Host::of(address.ip()).and_then(Host::member);
            let Some((member, doors)) =
                member.and_then(|member| Some((member, doors.get(&member)?)))
            else {
                return Err(io::Error::other(format!("{address} is no member's address")));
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
