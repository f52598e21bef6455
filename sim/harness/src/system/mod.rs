//! The interface between the simulator and the server under test.
//!
//! A [`System`] runs one member on a [`Platform`], and declares which checks it supports. [`Mettle`] is the built-in
//! implementation. The server must implement the part of etcd's API that the scenario's workload uses.

mod certificate;
mod command_line;
mod mettle;
#[cfg(madsim)]
mod recovery;
mod service_rules;
mod signer;
mod wal_scan;

pub(crate) use certificate::is_http_apart;
#[cfg(madsim)]
pub(crate) use certificate::with_root_certificates;
pub use command_line::CommandLine;
#[cfg(madsim)]
pub(crate) use command_line::parse_flags;
#[cfg(madsim)]
pub(crate) use mettle::run_server;
pub use mettle::{METTLE, Mettle, NOTE_AFTER, config};
pub use mettle_observe::wal::{DurableLog, LogReader};
#[cfg(madsim)]
pub(crate) use recovery::ServerRecovery;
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
