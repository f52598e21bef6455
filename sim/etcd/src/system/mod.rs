//! The interface between the simulator and the server under test.
//!
//! A [`System`] runs one member on a [`Platform`], and declares which checks it supports. [`Mettle`] is the built-in
//! implementation. The server must implement the part of etcd's API that the scenario's workload uses.

mod command_line;
mod mettle;
mod service_rules;

use std::net::SocketAddr;
use std::sync::Arc;

use mettle_cluster::target::Boot;
pub use mettle_cluster::target::limits::LEASE_CHECKPOINT_MAX as NOTE_AFTER;
pub use mettle_cluster::target::{Cause, Ended, Process};
pub use mettle_observe::wal::{DurableLog, LogReader};
use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::Plan;
use mettle_world::host::{CLIENT_PORT, Host, PEER_PORT};
use mettle_world::member::Member;

pub use crate::server::config;
pub use command_line::CommandLine;
pub use mettle::{METTLE, Mettle};
pub use service_rules::WithServiceRules;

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
    pub(crate) fn of(boot: &Boot) -> MemberSpec {
        let Boot { member, number, joins, has_moved, is_downgraded, quota_bytes, .. } = *boot;
        let plan = boot.spec.plan().clone();
        MemberSpec { member, plan, joins, has_moved, is_downgraded, quota_bytes, life: number }
    }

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
