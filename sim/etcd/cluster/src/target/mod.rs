//! The server under test: how to start it, and what a run may expect of it.
//!
//! A run asks its [`Target`] for a [capability](Capabilities), and never which target it is. The implementations are
//! [`executable::Executable`], [`real::RealServers`], and the built-in server in `mettle-sim`. To add one, see
//! that crate's `targets` module.

mod capabilities;
pub mod certificate;
pub mod executable;
pub mod limits;
mod process;
pub mod real;
mod scope;
mod tool_run;
mod tools;

use std::sync::Arc;

use mettle_checker::history::Record;
use mettle_observe::model::Model;
use mettle_observe::spec::RunSpec;
use mettle_observe::wal::LogReader;
#[cfg(madsim)]
use mettle_observe::{model::Flags, observer};
use mettle_plans::planner;
use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario};
#[cfg(madsim)]
use mettle_world::{environment::Environment, member::Member};

use crate::error::HarnessError;
use crate::stored_log::NewDecoder;
pub use capabilities::Capabilities;
pub use mettle_plans::exits::reported_disk_error;
pub use mettle_scenarios::swarm::CRASH_PROBES;
pub use process::{Boot, Cause, Ended, Process};
pub use scope::Scope;
pub use tool_run::ToolRun;
pub use tools::{
    Backup, Bucket, DrillSettings, LinkedProxy, Placement, ProxyOptions, RestoreOptions, Salvage,
    Settings, StoredKey, Tools,
};

/// Where Mettle's server keeps the files that a repair has replaced.
pub const SET_ASIDE: &str = "set-aside";

/// A server that a run can test. The defaults suit one that is simulated, and promises only what etcd documents.
pub trait Target: Send + Sync + 'static {
    /// Returns the server's name for reports. `model` has what the run has learned about it.
    fn name(&self, model: &Model) -> String;

    /// Returns the code of Mettle's server that is linked into this program. It reads any server's snapshot files.
    fn tools(&self) -> &'static dyn Tools;

    /// Runs one process of a simulated member. `stop` completes when a graceful stop is requested, and a kill drops the
    /// future at any await point.
    fn start_member(&self, boot: Boot, platform: Platform, stop: BoxFuture<'static, ()>)
    -> Process;

    /// Returns what the server supports and promises.
    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }

    /// Returns the checks that decide the verdict.
    fn scope(&self) -> Scope {
        Scope::Etcd
    }

    /// Returns whether the server is any release of `mettled`, which must survive worse disks than those of Linux.
    fn is_mettled(&self) -> bool {
        false
    }

    /// Returns the probes that a scenario may name.
    fn probes(&self) -> &'static [&'static str] {
        self.tools().probes()
    }

    /// Draws the plan of a run.
    fn plan(&self, scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
        planner::plan(scenario, seed, plants, CRASH_PROBES)
    }

    /// Summarizes the values that `seed` draws for the scenario's ranges, if it has any.
    fn drawn(&self, scenario: &Scenario, seed: u64) -> Option<String> {
        planner::drawn(scenario, seed, CRASH_PROBES)
    }

    /// Rejects a plan that cannot run at all. Otherwise returns what no run of this server checks, the largest gap first.
    fn admit(&self, _spec: &RunSpec) -> Result<Vec<&'static str>, HarnessError> {
        Ok(Vec::new())
    }

    /// Returns the form of a fault that applies to this server, or the reason to skip it.
    fn adapt(&self, _spec: &RunSpec, planned: &PlannedFault) -> Result<PlannedFault, String> {
        executable::refuse_own_faults(planned)
    }

    /// Returns whether the server has what a directed test uses.
    fn supports(&self, _test: DirectedTest) -> bool {
        true
    }

    /// Returns the value that the user has given one of etcd's flags, which replaces the plan's.
    fn own_setting(&self, _flag: &str) -> Option<&str> {
        None
    }

    /// Returns the value of one of the server's [`limits`], if the user or the run changes it.
    fn lowered_limit(&self, spec: &RunSpec, name: &str) -> Option<usize> {
        let planned = spec.lowered(name).filter(|_| self.capabilities().takes_plan_settings);
        self.own_setting(name).and_then(|value| value.parse().ok()).or(planned)
    }

    /// Returns whether the user's own flags make the members compact.
    fn has_own_retention(&self) -> bool {
        self.own_setting("auto-compaction-retention").is_some_and(|retention| retention != "0")
    }

    /// Returns whether the server's tokens are signed, and so stay valid without its state.
    fn signs_tokens(&self, spec: &RunSpec) -> bool {
        spec.limits.signed_tokens == 1
    }

    /// Returns the id by which a member names itself in the events that it reports.
    fn member_id(&self, boot: &Boot) -> u64 {
        boot.member.into()
    }

    /// Returns a parser for the members' WALs. A server that has one must also report its Raft events.
    fn log_reader(&self) -> Option<LogReader> {
        None
    }

    /// Returns a decoder for the WALs of members that report no events, so that the run can check their disks alone.
    /// The target must then report each start and each sync to [`StoredLogs`](crate::stored_log::StoredLogs).
    fn wal_decoder(&self) -> Option<NewDecoder> {
        None
    }

    /// Returns how the observer follows the members, and opens copies of their disks.
    #[cfg(madsim)]
    fn observer_options(&self, _spec: &RunSpec) -> observer::Options {
        observer::Options {
            log_reader: self.log_reader(),
            recovery: None,
            is_polled: !self.capabilities().reports_events,
            is_only_counted: |_| false,
        }
    }

    /// Runs the gRPC proxy on a host that has just booted.
    fn start_proxy(&self, proxy: Proxy) -> BoxFuture<'static, ()> {
        let tools = self.tools();
        Box::pin(async move { tools.serve_proxy(proxy.linked.await).await })
    }

    /// Runs the server's own `snapshot restore` on a stopped member's machine, unless it has
    /// [linked tools](Capabilities::has_linked_tools). Returns whether that succeeded by `until_ns`.
    #[cfg(madsim)]
    fn restore(
        &self,
        _environment: Environment,
        _machine: (Member, Flags),
        _snapshot: Vec<u8>,
        _until_ns: u64,
    ) -> BoxFuture<'static, bool> {
        Box::pin(async { false })
    }

    /// Returns the directory to which the server moves files that it never reads again. No fault damages them.
    fn set_aside_directory(&self) -> Option<&'static str> {
        None
    }

    /// Adapts the simulated machines, before anything else uses them.
    #[cfg(madsim)]
    fn prepare_machines(&self, _environment: &mut Environment) {}

    /// Sets up what the members' processes share, before the first one starts.
    #[cfg(madsim)]
    fn begin(&self, _environment: &Environment, _observer: &observer::Observer, _spec: &RunSpec) {}

    /// Completes if the server cannot be simulated any further, with the reason.
    fn failure(&self) -> BoxFuture<'static, String> {
        Box::pin(std::future::pending())
    }

    /// Describes the programs of a run that has stopped, and writes the core file that is wanted.
    fn describe_programs(
        &self,
        _: &[mettle_world::member::Member],
        _core: Option<&mettle_debugger::Request>,
    ) -> Result<String, String> {
        Ok(String::new())
    }

    /// Called once the simulation has ended.
    fn end(&self) {}

    /// Starts the members as real processes, or finds them running.
    #[cfg(not(madsim))]
    fn launch(
        &self,
        _spec: &RunSpec,
        _trace: mettle_world::trace::Trace,
    ) -> Result<real::Launched, HarnessError> {
        Err(HarnessError::NoRuntime)
    }

    /// Withdraws the responses in a history that the server makes no promise about.
    fn adapt_history(&self, _records: &mut [Record], _model: &Model) {}

    /// Returns the contents of the report's `server.json`, if a replay needs one.
    fn manifest(&self, _model: &Model) -> Option<executable::Manifest> {
        None
    }
}

/// What a gRPC proxy in front of the cluster is started with.
pub struct Proxy {
    /// The run.
    pub spec: Arc<RunSpec>,
    /// Root's password, if the run enables authentication.
    pub root_password: Option<String>,
    /// Opens the sockets of a proxy that is linked into this program.
    pub linked: BoxFuture<'static, LinkedProxy>,
}

/// Plans a scenario that has `settings` after its `[cluster]` line.
#[cfg(test)]
pub(crate) fn test_plan(settings: &str) -> Plan {
    let text = format!("title = 't'\nwhy = 'w'\n[cluster]\n{settings}\n");
    let scenario = mettle_scenarios::parse("x", "test/x", &text, CRASH_PROBES).unwrap();
    planner::plan(&scenario, 1, &[], CRASH_PROBES)
}
