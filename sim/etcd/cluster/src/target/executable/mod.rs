//! A server with etcd's flags and API that runs as an unmodified executable. The simulated kernel serves its system
//! calls.
//!
//! The programs are no part of a plan, so one plan can run on several releases.

#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod command;
mod database;
mod entries;
#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod exit;
mod layout;
mod manifest;
mod mettled_exit;
pub(crate) mod probes;
#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
pub(crate) mod processes;
#[cfg(not(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64")))]
#[path = "unsupported.rs"]
pub(crate) mod processes;
mod programs;
mod release;
mod settings;
#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod stack;
mod stale_renewals;
pub(crate) mod support;
mod wal;

use std::sync::Arc;

use mettle_checker::history::Record;
use mettle_observe::model::Model;
use mettle_observe::spec::RunSpec;
use mettle_plans::planner::{self, failed_syncs};
use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::directed::{DirectedTest, Selection};
use mettle_scenarios::kinds::{Requirement, UNDOCUMENTED};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario};
#[cfg(madsim)]
use mettle_world::{environment::Environment, member::Member};

use super::{Boot, Capabilities, Process, Proxy, Scope, Target, Tools};
use crate::error::HarnessError;
use crate::stored_log::NewDecoder;
use layout::Layout;
pub(crate) use manifest::Identity;
pub use manifest::{Manifest, changed_files};
#[doc(hidden)]
pub use mettled_exit::mettled_exit;
pub use probes::COUNTERPARTS;
pub use programs::Programs;
#[cfg(madsim)]
pub(crate) use programs::with_tls;

/// The request timeout of `mettled grpc-proxy`, which has no flag for it.
pub(crate) const PROXY_TIMEOUT_NS: u64 = 5 * mettle_scenarios::time::SECOND;

const CPU_IS_VISIBLE: &str =
    "that generated code repeats on another CPU: this machine cannot trap `cpuid`";

/// The target whose members are these programs.
pub struct Executable {
    programs: Programs,
    /// Whether every program is a release of etcd.
    is_etcd: bool,
    tools: &'static dyn Tools,
}

impl Executable {
    /// The programs must have been [found](Programs::find).
    pub fn new(programs: Programs, tools: &'static dyn Tools) -> Executable {
        let is_etcd = programs.releases().iter().all(Option::is_some);
        Executable { programs, is_etcd, tools }
    }

    fn reads_database(&self) -> bool {
        self.programs.releases().iter().all(|release| *release >= Some(database::FIRST_RELEASE))
    }
}

impl Programs {
    /// Draws the plan of a run on these programs.
    pub fn plan(&self, scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
        let fitted = self.fit(scenario);
        // The quiet period serves only the availability checks, which decide nothing for etcd.
        let draw =
            if self.are_one_mettled() { planner::plan } else { planner::without_quiet_period };
        let mut plan = draw(&fitted, seed, plants, &probes::drawn());
        if scenario.swarm.is_some() {
            for planned in &mut plan.faults {
                if let Some(supported) = self.supported_form(&planned.fault, planned.target) {
                    (planned.fault, planned.target) = supported;
                }
            }
        }
        if !self.are_mettle() {
            failed_syncs::as_on_linux(&mut plan, &fitted);
            failed_syncs::aim_power_losses(&mut plan, &fitted, "kernel:sync_started");
        }
        if let (Some(tests), Selection::Basic | Selection::All) =
            (&mut plan.directed_tests, &scenario.directed_tests)
        {
            tests.retain(|test| support::DIRECTED_TESTS.contains(test));
        }
        plan
    }

    /// Summarizes the values that `seed` draws for the scenario's ranges, if it has any.
    pub fn drawn(&self, scenario: &Scenario, seed: u64) -> Option<String> {
        planner::drawn_in(&self.plan(scenario, seed, &[]), &self.fit(scenario), &probes::drawn())
    }
}

impl Target for Executable {
    /// The name has no path, which may differ in a replay.
    fn name(&self, model: &Model) -> String {
        // Its `Status` names the release of etcd that it is compatible with.
        if self.programs.are_mettle() {
            return "executable mettled".to_owned();
        }
        let versions = Identity::with(model, |it| Vec::from_iter(it.versions.clone()));
        format!("executable {}", versions.join(" and ").escape_debug()).trim_end().to_owned()
    }

    fn tools(&self) -> &'static dyn Tools {
        self.tools
    }

    fn start_member(&self, boot: Boot, _: Platform, stop: BoxFuture<'static, ()>) -> Process {
        Box::pin(processes::run(boot, stop))
    }

    fn capabilities(&self) -> Capabilities {
        let own = if self.programs.are_one_mettled() {
            let promotes_learners = settings::promotes_learners(&self.programs);
            Capabilities { promotes_learners, ..Capabilities::METTLED }
        } else {
            Capabilities {
                has_maintenance_api: true,
                has_no_known_deviations: self.programs.are_mettle(),
                ..Capabilities::default()
            }
        };
        Capabilities { has_peer_tls: self.programs.has_peer_tls(), ..own }
    }

    fn scope(&self) -> Scope {
        if self.programs.are_one_mettled() { Scope::All } else { Scope::Executable }
    }

    fn is_mettled(&self) -> bool {
        self.programs.are_mettle()
    }

    fn plan(&self, scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
        self.programs.plan(scenario, seed, plants)
    }

    fn drawn(&self, scenario: &Scenario, seed: u64) -> Option<String> {
        self.programs.drawn(scenario, seed)
    }

    fn admit(&self, spec: &RunSpec) -> Result<Vec<&'static str>, HarnessError> {
        support::check(spec, self.capabilities())?;
        support::check_flags(&self.programs)?;
        let fixes_cpu = processes::check_support().map_err(|cause| HarnessError::InChild {
            reason: cause.to_string(),
            trace: Vec::new(),
        })?;
        let is_mettle = self.programs.are_one_mettled();
        let gaps = [
            (self.programs.hides_log(), "why a member exits, because --log-outputs lacks stderr"),
            (!is_mettle, "Mettle's own promises, such as availability, which give only notes"),
            (!self.is_etcd, "the WALs and databases, of which only etcd's are read"),
            (
                self.is_etcd && !self.reads_database(),
                "the databases of etcd 3.4, whose consistent index can lag",
            ),
            (!is_mettle, "recovery beyond etcd's manual; damaged disks, unless `unrestricted`"),
            (is_mettle, "arbiters and read replicas, which need the built-in server"),
        ];
        let gaps = gaps.into_iter().filter(|(applies, _)| *applies).map(|(_, gap)| gap);
        Ok(gaps.chain((!fixes_cpu).then_some(CPU_IS_VISIBLE)).collect())
    }

    /// Every scenario loads, so a fault at a probe without a counterpart is skipped here.
    fn adapt(&self, spec: &RunSpec, planned: &PlannedFault) -> Result<PlannedFault, String> {
        if let Some(reason) = self.programs.refusal(planned.fault.kind(), spec.unrestricted) {
            return Err(reason.to_owned());
        }
        if self.programs.supported_form(&planned.fault, planned.target).is_some() {
            return Err(format!("{UNDOCUMENTED} with these options; see docs/etcd.md"));
        }
        let planned = probes::translate(planned.clone());
        if let Some(probe) = probes::needed(&planned).find(|it| !processes::has_probe(it)) {
            return Err(format!("the executable has no probe `{probe}`"));
        }
        Ok(planned)
    }

    fn supports(&self, test: DirectedTest) -> bool {
        support::DIRECTED_TESTS.contains(&test)
    }

    fn wal_decoder(&self) -> Option<NewDecoder> {
        let layout = Layout::of(&self.programs).ok().filter(|_| self.is_etcd)?;
        let tools = self.reads_database().then_some(self.tools);
        Some(Arc::new(move || {
            let database = tools.map(|tools| database::Reader::new(&layout, tools));
            Box::new(wal::Decoder::new(layout.wal_directory(), database))
        }))
    }

    fn own_setting(&self, flag: &str) -> Option<&str> {
        self.programs.setting(flag)
    }

    fn signs_tokens(&self, _: &RunSpec) -> bool {
        self.programs.has_jwt()
    }

    fn set_aside_directory(&self) -> Option<&'static str> {
        let layout = Layout::of(&self.programs).ok().filter(|_| self.programs.are_mettle())?;
        // A process has only one run.
        Some(layout.in_data(super::SET_ASIDE).leak())
    }

    fn start_proxy(&self, proxy: Proxy) -> BoxFuture<'static, ()> {
        let Proxy { spec, root_password, .. } = proxy;
        Box::pin(async move { processes::start_proxy(&spec, root_password) })
    }

    #[cfg(madsim)]
    fn restore(
        &self,
        environment: Environment,
        (member, flags): (Member, mettle_observe::model::Flags),
        snapshot: Vec<u8>,
        until_ns: u64,
    ) -> BoxFuture<'static, bool> {
        Box::pin(processes::restore(environment, member, flags, snapshot, until_ns))
    }

    #[cfg(madsim)]
    fn prepare_machines(&self, environment: &mut Environment) {
        processes::mount(&self.programs, environment);
    }

    #[cfg(madsim)]
    fn begin(
        &self,
        environment: &Environment,
        observer: &mettle_observe::observer::Observer,
        spec: &RunSpec,
    ) {
        processes::start(&self.programs, environment, observer, spec);
    }

    fn failure(&self) -> BoxFuture<'static, String> {
        Box::pin(processes::failure())
    }

    fn describe_programs(
        &self,
        members: &[mettle_world::member::Member],
        core: Option<&mettle_debugger::Request>,
    ) -> Result<String, String> {
        processes::describe(members, core)
    }

    fn end(&self) {
        processes::finish();
    }

    fn adapt_history(&self, records: &mut [Record], model: &Model) {
        let epochs_ns: Vec<_> = model.epochs().iter().map(|it| it.began_ns).collect();
        stale_renewals::make_unknown(records, &epochs_ns, model);
    }

    fn manifest(&self, model: &Model) -> Option<Manifest> {
        Some(Manifest::new(&self.programs, Identity::with(model, |it| it.hashes.clone())))
    }
}

/// Refuses the faults that only an executable can have.
pub(super) fn refuse_own_faults(planned: &PlannedFault) -> Result<PlannedFault, String> {
    let is_own = Requirement::from(planned.fault.kind()).is_executable()
        || probes::needs_executable(planned);
    if is_own { Err("it needs --server".to_owned()) } else { Ok(planned.clone()) }
}
