//! The interface between the simulator and the server under test.
//!
//! A [`System`] runs one member on a [`Platform`], and declares which checks it supports. [`Mettle`] is the built-in
//! implementation. The server must implement the part of etcd's API that the scenario's workload uses.

mod certificate;
mod command_line;
mod mettle;
mod service_rules;
mod signer;

pub(crate) use certificate::is_http_apart;
#[cfg(madsim)]
pub(crate) use certificate::with_root_certificates;
pub use command_line::CommandLine;
#[cfg(madsim)]
pub(crate) use mettle::run_server;
pub use mettle::{METTLE, Mettle, NOTE_AFTER, config};
pub use service_rules::WithServiceRules;

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::Plan;

use crate::disk::FileClass;
use crate::host::{CLIENT_PORT, Host, PEER_PORT};
use crate::member::Member;

/// A server that can run in the simulator.
pub trait System: Send + Sync + 'static {
    /// Runs one member's process from start to exit. `stop` completes when a graceful stop is requested. A kill drops
    /// the future at any await point.
    fn run(&self, seat: MemberSpec, platform: Platform, stop: BoxFuture<'static, ()>) -> Process;

    /// Like [`System::run`], after a simulated operator has set the member's flags. By default it ignores them.
    fn run_with_flags(
        &self,
        seat: MemberSpec,
        _flags: CommandLine,
        platform: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> Process {
        self.run(seat, platform, stop)
    }

    /// Returns the name of the system for reports.
    fn name(&self) -> String {
        std::any::type_name::<Self>().to_owned()
    }

    /// Returns the id that a member uses for itself in the events that it reports through the hook.
    fn id(&self, seat: &MemberSpec) -> u64 {
        seat.member.into()
    }

    /// Returns the names of the probes that members can reach, which scenarios can use as triggers.
    fn probes(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns a parser for the durable contents of a member's WAL, the files `wal/<number in hex>.wal`. A system that
    /// has one must also report its Raft events through the hook, and the simulator checks them against the disks.
    fn log_reader(&self) -> Option<LogReader> {
        None
    }

    /// Returns whether members implement `HashKV`, which is used to compare them at the end of a run.
    fn has_hashes(&self) -> bool {
        false
    }

    /// Returns whether Mettle's availability checks also apply to this system.
    fn has_service_rules(&self) -> bool {
        false
    }
}

/// The future of a member's process. It stays on the simulation thread, so it need not be `Send`.
pub type Process = Pin<Box<dyn Future<Output = Result<(), Ended>>>>;

/// The identity and start options of one member.
#[derive(Clone, Debug)]
pub struct MemberSpec {
    /// The member.
    pub member: Member,
    /// The plan, whose cluster settings the member should apply.
    pub plan: Arc<Plan>,
    /// Whether the member joins an existing cluster instead of bootstrapping one.
    pub joins: bool,
    /// Whether the member uses a different peer port than in the initial cluster configuration.
    pub has_moved: bool,
    /// Whether the member writes the file formats of the previous version.
    pub is_downgraded: bool,
    /// The backend quota in bytes, or `None` for no quota.
    pub quota_bytes: Option<u64>,
    /// The boot number, which identifies this incarnation of the process.
    pub life: u64,
}

impl MemberSpec {
    /// Returns the member's client address.
    pub fn client_addr(&self) -> SocketAddr {
        SocketAddr::new(Host::Member(self.member).ip(), CLIENT_PORT)
    }

    /// Returns the peer addresses of all members, in member order.
    pub fn peer_addrs(&self) -> Vec<SocketAddr> {
        let addr = |member| SocketAddr::new(Host::Member(member).ip(), PEER_PORT);
        Member::all(self.plan.members).map(addr).collect()
    }
}

/// The reason why a member exited on its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// A human-readable description.
    pub reason: String,
    /// The kind of disk fault that can explain the exit.
    pub cause: Cause,
    /// Whether the member cannot trust its disk, and so must not be restarted.
    pub for_good: bool,
}

impl Ended {
    /// Creates an exit that no disk fault explains.
    pub fn own(reason: impl fmt::Display) -> Ended {
        Ended { reason: reason.to_string(), cause: Cause::Own, for_good: false }
    }
}

/// The kind of disk fault that can explain a member's exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// An I/O operation on files of this class failed.
    Error(FileClass),
    /// Files of this class are corrupt.
    Damaged(FileClass),
    /// Files of this class have lost data, or belong to another member.
    Lost(FileClass),
    /// A graceful stop timed out because the disk did not respond or the process was paused.
    Hung,
    /// No disk fault can cause this exit.
    Own,
}

/// Creates the WAL parser for one member.
pub type LogReader = fn() -> Box<dyn DurableLog>;

/// An incremental parser for the durable bytes of one member's WAL.
pub trait DurableLog: fmt::Debug + Send {
    /// Continues parsing segment `number`, whose entire contents are `bytes`. Bytes that are not yet a valid
    /// continuation of the log are left for the next call.
    fn read(&mut self, number: u64, bytes: &[u8]);
    /// Returns the number of the segment that the parser has reached.
    fn segment(&self) -> Option<u64>;
    /// Returns the end of the valid data in that segment, if it is recycled and stale bytes may follow.
    fn recycled_end(&self) -> Option<usize> {
        None
    }
    /// Returns the index after which the WAL's entries start. The durable state must cover all entries up to it.
    fn start(&self) -> u64;
    /// Returns the index of the last entry, or [`DurableLog::start`] if there is none.
    fn last(&self) -> u64;
    /// Returns the current term and the vote in that term, which is 0 if the member has not voted.
    fn vote(&self) -> (u64, u64);
    /// Returns the commit index that the member would recover at a restart. The default, `None`, means unknown.
    fn commit(&self) -> Option<u64> {
        None
    }
    /// Returns whether a valid record follows an invalid one in segment `number`, which indicates corruption and not a
    /// torn write. Defaults to `false`.
    fn is_damaged(&self, _number: u64, _bytes: &[u8]) -> bool {
        false
    }
    /// Returns the sequence number of a record that wrongly marks another record as durable although both were written
    /// together. Defaults to `None`.
    fn premature(&self) -> Option<u64> {
        None
    }
    /// Returns whether a later record marks the WAL's last contents as durable, so that their corruption would be
    /// detected and not mistaken for a torn write. Defaults to `true`.
    fn is_sealed(&self) -> bool {
        true
    }
    /// Returns whether to check that the server records each start in its WAL, reads each new vote back from disk, and
    /// makes each segment's removal durable before the next. Defaults to `false`.
    fn is_wary(&self) -> bool {
        false
    }
    /// Returns a digest of the entries after [`DurableLog::start`], computed as the member does after recovery.
    fn digest(&self) -> u32;
    /// Returns the term and the payload CRC of the entry at `index`.
    fn entry(&self, index: u64) -> Option<(u64, u32)>;
}

/// Plans a scenario for [`Mettle`] that has `settings` after its `[cluster]` line.
#[cfg(test)]
pub(crate) fn test_plan(settings: &str) -> Plan {
    let text = format!("title = 't'\nwhy = 'w'\n[cluster]\n{settings}\n");
    let scenario = mettle_scenarios::parse("x", "test/x", &text, Mettle.probes()).unwrap();
    crate::planner::plan(&scenario, 1, &[])
}

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::MemberSpec as Seat;
