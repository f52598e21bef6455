//! A server with etcd's flags and API that runs as an unmodified executable. The simulated kernel serves its system
//! calls.
//!
//! The programs are no part of a plan, so one plan can run on several releases.

#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod command;
#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod exit;
mod manifest;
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

use mettle_checker::history::Record;
use mettle_kinds::{Requirement, UNDOCUMENTED};
use mettle_observe::model::Model;
use mettle_plans::planner;
use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::directed::{DirectedTest, Selection};
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario};
use mettle_spec::{PlannedAction, RunSpec};
#[cfg(madsim)]
use mettle_world::{environment::Environment, member::Member};

use super::{Boot, Capabilities, Process, Proxy, Scope, Target, Tools};
use crate::error::HarnessError;
use crate::stored_log::NewDecoder;
pub(crate) use manifest::Identity;
pub use manifest::{Manifest, changed_files};
pub use probes::COUNTERPARTS;
pub use programs::Programs;
#[cfg(madsim)]
pub(crate) use programs::with_tls;

const CPU_IS_VISIBLE: &str = "that the run repeats on another CPU, or if the program uses RDRAND: this machine cannot trap `cpuid`";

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
}

impl Programs {
    /// Draws the plan of a run on these programs.
    pub fn plan(&self, scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
        // The quiet period serves only the availability checks.
        let fitted = self.fit(scenario);
        let mut plan = planner::without_quiet_period(&fitted, seed, plants, &probes::drawn());
        if scenario.swarm.is_some() {
            for planned in &mut plan.faults {
                if let Some(documented) = support::documented_form(&planned.fault, planned.target) {
                    (planned.fault, planned.target) = documented;
                }
            }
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
        let versions = Identity::with(model, |it| Vec::from_iter(it.versions.clone()));
        format!("executable {}", versions.join(" and ").escape_debug()).trim_end().to_owned()
    }

    fn tools(&self) -> &'static dyn Tools {
        self.tools
    }

    fn start_member(&self, boot: Boot, _: Platform, stop: BoxFuture<'static, ()>) -> Process {
        Box::pin(processes::run(boot, stop))
    }

    /// The program may be etcd, which promises little else.
    fn capabilities(&self) -> Capabilities {
        let has_peer_tls = self.programs.has_peer_tls();
        Capabilities {
            has_maintenance_api: true,
            has_peer_tls,
            has_no_known_deviations: self.programs.are_mettle(),
            ..Capabilities::default()
        }
    }

    fn scope(&self) -> Scope {
        Scope::Executable
    }

    fn plan(&self, scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
        self.programs.plan(scenario, seed, plants)
    }

    fn drawn(&self, scenario: &Scenario, seed: u64) -> Option<String> {
        self.programs.drawn(scenario, seed)
    }

    fn admit(&self, spec: &RunSpec) -> Result<Vec<&'static str>, HarnessError> {
        support::check(spec)?;
        let fixes_cpu = processes::check_support().map_err(|cause| HarnessError::InChild {
            reason: cause.to_string(),
            trace: Vec::new(),
        })?;
        let gaps = [support::internals(self.is_etcd)].into_iter().chain(support::NOT_CHECKED);
        Ok(gaps.chain((!fixes_cpu).then_some(CPU_IS_VISIBLE)).collect())
    }

    /// Every scenario loads, so a fault at a probe without a counterpart is skipped here.
    fn adapt(&self, spec: &RunSpec, planned: &PlannedAction) -> Result<PlannedAction, String> {
        if let Some(reason) = self.programs.refusal(planned.action.kind(), spec.unrestricted) {
            return Err(reason.to_owned());
        }
        if planned
            .action
            .fault()
            .and_then(|it| support::documented_form(it, planned.target))
            .is_some()
        {
            return Err(format!("{UNDOCUMENTED} with these options; see docs/etcd.md"));
        }
        let planned = probes::translate(planned.clone());
        if let Some(probe) = probes::needed(&planned).find(|it| !processes::has_probe(it)) {
            let name = mettle_scenarios::probes::name(probe);
            return Err(format!("the executable has no probe `{name}`"));
        }
        Ok(planned)
    }

    fn supports(&self, test: DirectedTest) -> bool {
        support::DIRECTED_TESTS.contains(&test)
    }

    fn wal_decoder(&self) -> Option<NewDecoder> {
        self.is_etcd.then_some(|| Box::<wal::Decoder>::default())
    }

    fn signs_tokens(&self, _: &RunSpec) -> bool {
        self.programs.has_jwt()
    }

    fn set_aside_directory(&self) -> Option<&'static str> {
        self.programs.are_mettle().then_some(super::SET_ASIDE)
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
pub(super) fn refuse_own_faults(planned: &PlannedAction) -> Result<PlannedAction, String> {
    let is_own = Requirement::from(planned.action.kind()).is_executable()
        || probes::needs_executable(planned);
    if is_own { Err("it needs --server".to_owned()) } else { Ok(planned.clone()) }
}
