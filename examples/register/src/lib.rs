//! An example of simulating a system other than Mettle: a replicated register with one optional planted bug.
//!
//! The protocol is CASPaxos, which has no log and no leader. A change takes two rounds, each of which needs a quorum.
//! *Prepare* fetches the newest accepted value, and a promise to reject older ballots. *Accept* stores that value with
//! the change applied. A read runs both rounds without a change. The value is the list of all writes, so any revision
//! can be read and a retried write can be deduplicated.

mod api;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use mettle_api::etcdserverpb::kv_server::KvServer;
use mettle_platform::hook::{Fact, fact};
use mettle_platform::transport::{Settings, serve};
use mettle_platform::{Open, Platform, Stream, timeout};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Mutex;

/// The timeout for one round.
const PATIENCE: Duration = Duration::from_millis(300);
/// The number of attempts at a change before the client gets an `Unavailable` error.
const ATTEMPTS: u64 = 8;

/// A ballot number: a round, and a random part that makes it unique.
pub type Ballot = (u64, u64);

/// A client write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    id: u64,
    key: Vec<u8>,
    value: Vec<u8>,
}

/// The persistent state of a member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Kept {
    promised: Ballot,
    accepted: Ballot,
    writes: Vec<Write>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Question {
    Prepare(Ballot),
    Accept(Ballot, Vec<Write>),
}

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The member id.
    pub number: u64,
    /// The listen address for clients.
    pub client_addr: SocketAddr,
    /// The listen address for peers.
    pub peer_addr: SocketAddr,
    /// The peer addresses of all members, including this one.
    pub peers: Vec<SocketAddr>,
    /// Enables the planted bug: the member responds without an fsync of its state.
    pub forgets_to_sync: bool,
}

/// A member of the register.
pub struct Register {
    config: Config,
    platform: Platform,
    kept: Mutex<Kept>,
}

/// Runs a member until `stop` completes.
///
/// # Errors
/// Fails if the member cannot listen or accept a peer connection, or on a disk error during startup.
pub async fn run(
    config: Config,
    platform: Platform,
    stop: BoxFuture<'static, ()>,
) -> io::Result<()> {
    let mut peers = platform.net.listen(config.peer_addr).await?;
    let clients = platform.net.listen(config.client_addr).await?;
    let kept = recover(&platform).await?;
    fact(Fact::Other { what: "found", number: kept.accepted.0 });
    let register = Arc::new(Register { config, platform, kept: Mutex::new(kept) });
    let heard = async {
        loop {
            let (stream, _) = peers.accept().await?;
            let register = register.clone();
            // On an error the connection closes, which the peer sees as a failed request.
            tokio::spawn(async move { register.hear(stream).await });
        }
    };
    let service = tonic::service::Routes::new(KvServer::from_arc(register.clone()));
    let served = serve(clients, service, register.platform.clock.clone(), Settings::client_api());
    tokio::select! {
        biased;
        () = stop => Ok(()),
        ended = heard => ended,
        () = served => Ok(()),
    }
}

/// The file that holds the persistent state.
const FILE: &str = "wal/register";

async fn recover(platform: &Platform) -> io::Result<Kept> {
    platform.disk.create_dir("wal").await?;
    // Without this fsync, a power loss can remove the new directory.
    platform.disk.sync_dir("").await?;
    let file = match platform.disk.open(FILE, Open::Existing).await {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Kept::default()),
        Err(error) => return Err(error),
    };
    let bytes = file.read_at(0, usize::MAX).await?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}

impl Register {
    /// Replaces the state file by a rename, so that a crash leaves either the old or the new state.
    async fn keep(&self, kept: &Kept) -> io::Result<()> {
        let disk = &self.platform.disk;
        let bytes = postcard::to_stdvec(kept).map_err(io::Error::other)?;
        let file = disk.open("wal/next", Open::Truncate).await?;
        file.write_at(0, bytes.into()).await?;
        if !self.config.forgets_to_sync {
            file.sync_data().await?;
        }
        disk.rename("wal/next", FILE).await?;
        if !self.config.forgets_to_sync {
            disk.sync_dir("wal").await?;
        }
        Ok(())
    }

    /// Handles a prepare or accept. Returns the accepted ballot and value, or `None` if a newer ballot was promised.
    async fn answer(&self, question: Question) -> io::Result<Option<(Ballot, Vec<Write>)>> {
        let mut kept = self.kept.lock().await;
        let (Question::Prepare(ballot) | Question::Accept(ballot, _)) = question;
        if ballot < kept.promised {
            return Ok(None);
        }
        let mut next = Kept { promised: ballot, ..kept.clone() };
        if let Question::Accept(ballot, writes) = question {
            next = Kept { accepted: ballot, writes, ..next };
        }
        self.keep(&next).await?;
        *kept = next;
        fact(Fact::Other { what: "accepted", number: kept.accepted.0 });
        Ok(Some((kept.accepted, kept.writes.clone())))
    }

    /// Serves one peer request. Each request uses its own connection.
    async fn hear(&self, mut stream: Box<dyn Stream>) -> io::Result<()> {
        let question = read(&mut stream).await?;
        let answer = self.answer(question).await?;
        write(&mut stream, &answer).await
    }

    async fn ask(
        &self,
        to: SocketAddr,
        question: &Question,
    ) -> io::Result<Option<(Ballot, Vec<Write>)>> {
        let mut stream = self.platform.net.connect(to).await?;
        write(&mut stream, question).await?;
        read(&mut stream).await
    }

    /// Sends a request to all members. Returns the newest value among the first quorum that grants it.
    async fn quorum(&self, question: Question) -> Option<Vec<Write>> {
        let peers = &self.config.peers;
        let mut asked: FuturesUnordered<_> =
            peers.iter().map(|peer| self.ask(*peer, &question)).collect();
        let mut values = Vec::new();
        let enough = async {
            while let Some(answer) = asked.next().await {
                values.extend(answer.ok().flatten());
                if values.len() > peers.len() / 2 {
                    return;
                }
            }
        };
        timeout(&*self.platform.clock, PATIENCE, enough).await.ok()?;
        let newest =
            values.iter().max_by_key(|(ballot, _)| *ballot).map(|(_, writes)| writes.clone());
        newest.filter(|_| values.len() > peers.len() / 2)
    }

    /// Applies `change`, if any, and returns all writes so far. Returns `None` if no attempt reaches a quorum; the outcome
    /// of the change is then unknown.
    async fn change(&self, change: Option<Write>) -> Option<Vec<Write>> {
        for attempt in 0..ATTEMPTS {
            let drawn = self.platform.entropy.next_u64();
            let round = self.kept.lock().await.promised.0 + 1 + attempt;
            let ballot = (round, drawn);
            if let Some(mut writes) = self.quorum(Question::Prepare(ballot)).await {
                // An earlier attempt may already have applied the write.
                let missing = change.iter().find(|change| !writes.contains(change));
                writes.extend(missing.cloned());
                if self.quorum(Question::Accept(ballot, writes.clone())).await.is_some() {
                    return Some(writes);
                }
            }
            // Another proposer is competing, or no quorum is reachable. Back off for a random time.
            self.platform.clock.sleep(Duration::from_millis(drawn % (20 << attempt))).await;
        }
        None
    }
}

async fn write(stream: &mut Box<dyn Stream>, message: &impl Serialize) -> io::Result<()> {
    let bytes = postcard::to_stdvec(message).map_err(io::Error::other)?;
    stream.write_u32(bytes.len() as u32).await?;
    stream.write_all(&bytes).await?;
    stream.flush().await
}

async fn read<T: for<'a> Deserialize<'a>>(stream: &mut Box<dyn Stream>) -> io::Result<T> {
    let mut bytes = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut bytes).await?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}
