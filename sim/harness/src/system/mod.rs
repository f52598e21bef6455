//! What the simulator asks of a server that it puts into its world.
//!
//! A [`System`] runs one member on a [`Platform`] and says a few things about it. Mettle is the first
//! one ([`Mettle`]). Clients speak the part of etcd's API that a scenario's traffic needs.

mod command_line;
mod mettle;

pub use command_line::CommandLine;
pub use mettle::{METTLE, Mettle, NOTE_AFTER, config};

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::Plan;

use crate::disk::FileClass;
use crate::host::{CLIENT_PORT, Host, PEER_PORT};
use crate::member::Member;

/// A server that is put into the simulated world.
pub trait System: Send + Sync + 'static {
    /// Runs a member from a start of its process to the end of it. `stop` completes when the process is
    /// told to end well. A kill drops the future, at any of its awaits.
    fn run(&self, seat: Seat, platform: Platform, stop: BoxFuture<'static, ()>) -> Process;

    /// The name of the system in reports.
    fn name(&self) -> String {
        std::any::type_name::<Self>().to_owned()
    }

    /// What a member calls itself in the facts that it tells.
    fn id(&self, seat: &Seat) -> u64 {
        seat.member.into()
    }

    /// The names of the probes that members can reach; scenarios wait for them.
    fn probes(&self) -> &'static [&'static str] {
        &[]
    }

    /// Reads what lies durably in a member's log, the files `wal/<number in hex>.wal`. Who has such a
    /// reader also tells the facts of consensus, and the simulator holds them against the disks.
    fn log_reader(&self) -> Option<LogReader> {
        None
    }

    /// Whether members answer `HashKV`, by which they are compared at the end of a run.
    fn has_hashes(&self) -> bool {
        false
    }
}

/// A member's process, from its start to its end. It stays on the thread of the run.
pub type Process = Pin<Box<dyn Future<Output = Result<(), Ended>>>>;

/// A member's place in the cluster.
#[derive(Clone, Debug)]
pub struct Seat {
    /// Which member it is.
    pub member: Member,
    /// What the run is to be; its settings are for members to heed.
    pub plan: Arc<Plan>,
    /// It took the place of another member, and joins a cluster that runs.
    pub joins: bool,
    /// Its peers look for it on another port than the cluster was declared with.
    pub has_moved: bool,
    /// It writes the formats of the version before.
    pub is_downgraded: bool,
    /// Its store may grow to so many bytes; `None` for no quota.
    pub quota_bytes: Option<u64>,
    /// Names this life of its process.
    pub life: u64,
    /// The flags that an operator has set. Without them, the flags name all members of the plan.
    pub command_line: Option<CommandLine>,
}

impl Seat {
    /// Where clients find the member.
    pub fn client_addr(&self) -> SocketAddr {
        SocketAddr::new(Host::Member(self.member).ip(), CLIENT_PORT)
    }

    /// Where the members find each other, the first one first.
    pub fn peer_addrs(&self) -> Vec<SocketAddr> {
        let addr = |member| SocketAddr::new(Host::Member(member).ip(), PEER_PORT);
        Member::all(self.plan.members).map(addr).collect()
    }
}

/// Why a member ended by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// In words.
    pub reason: String,
    /// What can have brought it about.
    pub cause: Cause,
    /// It cannot trust its disk: it is not started again.
    pub for_good: bool,
}

impl Ended {
    /// The end of a member that no disk brought about.
    pub fn own(reason: impl fmt::Display) -> Ended {
        Ended { reason: reason.to_string(), cause: Cause::Own, for_good: false }
    }
}

/// What can have brought about the end of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// An operation on such files returned an error.
    Error(FileClass),
    /// What such files hold does not verify.
    Damaged(FileClass),
    /// Such files hold less than they did, or somebody else's.
    Lost(FileClass),
    /// Somebody told it to stop, and its disk did not answer.
    Hung,
    /// No disk can bring that about.
    Own,
}

/// Makes the reader of one member's log.
pub type LogReader = fn() -> Box<dyn DurableLog>;

/// Follows the bytes of one member's log as they grow.
pub trait DurableLog: fmt::Debug + Send {
    /// Reads on in segment `number`, all of whose bytes are given. Bytes that do not continue the log
    /// are left for the next time.
    fn read(&mut self, number: u64, bytes: &[u8]);
    /// The segment it has come to.
    fn segment(&self) -> Option<u64>;
    /// How far it has read that segment, if bytes of an older one may follow there. Who writes only new files says nothing.
    fn recycled_end(&self) -> Option<usize> {
        None
    }
    /// Up to here the entries are in the durable state, and need not be in the log.
    fn start(&self) -> u64;
    /// The last entry, or [`DurableLog::start`].
    fn last(&self) -> u64;
    /// The term, and the candidate with the member's vote in that term; 0 for nobody.
    fn vote(&self) -> (u64, u64);
    /// The commit index with which the member would start again. Whoever cannot tell names none.
    fn commit(&self) -> Option<u64> {
        None
    }
    /// Whether a record that was whole follows, in the bytes of segment `number`, what does not verify:
    /// a crash leaves no such thing, and rot does. Whoever cannot tell says no.
    fn is_damaged(&self, _number: u64, _bytes: &[u8]) -> bool {
        false
    }
    /// The number of a record that calls another durable, though both were written together. Whoever cannot tell
    /// names none.
    fn premature(&self) -> Option<u64> {
        None
    }
    /// Whether damage to the last thing that the log says would be noticed: something later in the log shows that it
    /// had been durable. Whoever cannot tell says yes.
    fn is_sealed(&self) -> bool {
        true
    }
    /// Whether the server notes each start in its log, reads each new vote back from the medium, and makes the
    /// removal of each segment durable before the next. Whoever does not claim that says no.
    fn is_wary(&self) -> bool {
        false
    }
    /// Over the entries after [`DurableLog::start`], as the member tells it when it has read its log.
    fn digest(&self) -> u32;
    /// Term and payload's CRC of an entry.
    fn entry(&self, index: u64) -> Option<(u64, u32)>;
}
