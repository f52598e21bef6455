//! The plan of a run: all choices that are made before the simulation starts, serializable as JSON.
//!
//! Times are in nanoseconds of simulated time since the start of the run, and probabilities are in thousandths. There
//! are no floating-point numbers, so a plan round-trips exactly.
//!
//! The JSON has two versions. Version 1, used in reports, lists every setting. If an older file lacks one, it gets the
//! value that reproduces the behaviour from before the setting existed. Version 2, used for saved plans, lists only
//! what differs from the defaults. Both reject unknown keys and ignore retired ones.

mod limits;
mod portfolio;
mod roles;
mod saved;

use std::collections::BTreeSet;

pub use saved::{SAVED_BYTES_MAX, SAVED_VERSION};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::LoadError;
use crate::directed::DirectedTest;
use crate::error::{Diagnostic, excerpt};
use crate::fault::{Fault, Group, NamedAction, ProcessFault, Start, Target, Trigger};
use crate::planted::Plant;
use crate::retired;
use crate::settings::{
    ClusterSettings, DiskSettings, Floor, LimitSettings, MEMBERS_MAX, NetworkSettings,
    ServiceSettings, Traffic,
};
use crate::tape::Tape;
pub use portfolio::{Boot, Focus};

/// The format version of a plan that lists every setting.
pub const VERSION: u32 = 1;

/// The key under which a saved plan of the `mettle` crate has the options of its test.
const TEST_OPTIONS: &str = "test_options";
/// The key under which a saved plan says how many of its seeds fail.
pub const FAILURE_RATE: &str = "failure_rate";

/// The complete input of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Always [`VERSION`].
    pub version: u32,
    /// The scenario's directory and name, such as `faults/standard`.
    pub scenario: String,
    /// The scenario's title.
    pub title: String,
    /// The seed of every random stream in the run.
    pub seed: u64,
    /// The boot that the run shares with those of other seeds. A plan for etcd's API has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<Boot>,
    /// What the run looks for, unless it is a full one. A plan for etcd's API has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub focus: Option<Focus>,
    /// The number of members, from 1 to 7. They are named `m1`, `m2`, ….
    pub members: u32,
    /// The duration of the traffic and the faults. Afterwards all faults are healed, and the members must converge.
    pub duration_ns: u64,
    /// The time within which all members must agree, after `duration_ns` has passed and all faults have healed.
    pub converge_ns: u64,
    /// Whether faults may damage the data of a quorum. Members may then stop, but must not return wrong data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unrestricted: bool,
    /// The enabled planted bugs.
    pub plants: Vec<Plant>,
    /// The members' configuration.
    pub cluster: ClusterSettings,
    /// The members' resource limits and storage options.
    #[serde(default)]
    pub limits: LimitSettings,
    /// The network's behaviour when no fault is active.
    pub network: NetworkSettings,
    /// The disks' behaviour when no fault is active.
    pub disk: DiskSettings,
    /// The client workload.
    pub traffic: Traffic,
    /// The faults, sorted by `at_ns`.
    pub faults: Vec<PlannedFault>,
    /// The names of swarm faults that are impossible in this run. They are reported as skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<String>,
    /// The directed tests that run after the traffic. `None` in older plans, where the seed selects them from the basic
    /// tests, or from all tests if `service.trials` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directed_tests: Option<Vec<DirectedTest>>,
    /// The limits of the availability checks.
    #[serde(default)]
    pub service: ServiceSettings,
    /// The minimum activity that the run must reach to pass.
    pub floor: Floor,
    /// The recorded workload. If `None`, operations and watches are generated during the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tape: Option<Tape>,
}

/// The fields that decide how the rest of a plan is read.
#[derive(Deserialize)]
struct Envelope {
    version: u32,
    /// The build that wrote the plan into a report. It does not affect the run.
    build: Option<IgnoredAny>,
    limits: Option<Value>,
}

impl Plan {
    /// Returns whether the plan has a [`Maintenance`](crate::fault::Maintenance) action.
    pub fn has_maintenance(&self) -> bool {
        self.faults.iter().any(|planned| matches!(planned.fault, Fault::Maintenance(_)))
    }

    /// Formats the plan as pretty-printed JSON with a final newline. Each recorded operation takes one line.
    pub fn print(&self) -> String {
        let pretty =
            |plan: &Plan| serde_json::to_string_pretty(plan).expect("all keys are strings");
        let mut text = match &self.tape {
            None => pretty(self),
            Some(tape) => {
                let rest = pretty(&Plan { tape: None, ..self.clone() });
                let rest = rest.strip_suffix("\n}").expect("a plan has fields");
                format!("{rest},\n  \"tape\": {}\n}}", tape.print())
            }
        };
        text.push('\n');
        text
    }

    /// Like [`Plan::print`], but adds the `build` field that a report's plan has.
    pub fn print_with(&self, build: &impl Serialize) -> String {
        let build = serde_json::to_string(build).expect("all keys are strings");
        self.print().replacen(
            "\n  \"scenario\":",
            &format!("\n  \"build\": {build},\n  \"scenario\":"),
            1,
        )
    }

    /// Parses the output of [`Plan::print`] or [`Plan::print_saved`]. `probes` are the probes that the server defines,
    /// and `file` is the name to show in errors.
    pub fn parse(file: &str, text: &str, probes: &[&str]) -> Result<Plan, LoadError> {
        Plan::parse_with_warnings(file, text, probes).map(|(plan, _)| plan)
    }

    /// Like [`Plan::parse`], but also returns a warning for each retired key or probe.
    pub fn parse_with_warnings(
        file: &str,
        text: &str,
        probes: &[&str],
    ) -> Result<(Plan, Vec<String>), LoadError> {
        Plan::read(file, text, probes, MEMBERS_MAX, false)
    }

    pub(crate) fn read(
        file: &str,
        text: &str,
        probes: &[&str],
        members_max: u32,
        allows_test_options: bool,
    ) -> Result<(Plan, Vec<String>), LoadError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let refuse = |line, column, reason: String, remedy: &str| LoadError::Plan {
            file: file.to_owned(),
            line,
            column,
            reason: excerpt(&reason, 0, 1_000),
            remedy: remedy.to_owned(),
        };
        let malformed = |error: serde_json::Error| {
            let reason = error.to_string();
            let reason = reason.split(" at line ").next().unwrap_or_default().to_owned();
            let remedy = "use the unmodified `plan.json` from a report directory";
            refuse(error.line(), error.column(), reason, remedy)
        };
        // Read the version first, because it determines which other fields are valid.
        let Envelope { version, build, limits } = serde_json::from_str(text).map_err(malformed)?;
        let limits = limits.iter().filter_map(Value::as_object).flat_map(|limits| limits.keys());
        let (retired, mut warnings): (Vec<&String>, Vec<String>) =
            limits.filter_map(|key| Some((key, retired::key("[limits]", key)?))).unzip();
        let mut plan: Plan = match version {
            // Parsing directly from the text keeps the exact line and column of an error.
            VERSION if build.is_none() && retired.is_empty() => {
                serde_json::from_str(text).map_err(malformed)?
            }
            VERSION | SAVED_VERSION => {
                let mut fields: Value = serde_json::from_str(text).map_err(malformed)?;
                remove(Some(&mut fields), "build");
                remove(Some(&mut fields), FAILURE_RATE);
                remove(Some(&mut fields).filter(|_| allows_test_options), TEST_OPTIONS);
                for key in retired {
                    remove(fields.get_mut("limits"), key);
                }
                let plan = if version == VERSION {
                    serde_json::from_value(fields)
                } else {
                    saved::complete(fields)
                };
                plan.map_err(|error| {
                    let (line, column) = saved::position(text, &error);
                    refuse(line, column, error.to_string(), "correct the plan, or save it again")
                })?
            }
            _ => {
                let reason = format!(
                    "unsupported plan version {version}; this build reads {VERSION} and {SAVED_VERSION}"
                );
                return Err(refuse(1, 1, reason, "run it with the simulator that wrote it"));
            }
        };
        if !(1..=members_max).contains(&plan.members) {
            let reason = format!("unsupported cluster size {}", plan.members);
            return Err(refuse(1, 1, reason, &format!("write 1 to {members_max}")));
        }
        plan.check().map_err(|(reason, remedy)| refuse(1, 1, reason, remedy))?;
        limits::check(&plan).map_err(|(key, reason)| {
            let (line, column) = saved::position_of(text, &key);
            refuse(
                line,
                column,
                reason,
                "correct the value; a plan has the same limits as a scenario",
            )
        })?;
        for planned in &mut plan.faults {
            planned.rename_probes(|name| crate::probes::resolve(name, probes));
        }
        plan.check_probes(file, text, probes)?;
        let named = plan.faults.iter().flat_map(PlannedFault::probes);
        warnings
            .extend(named.filter_map(|(probe, ..)| retired::probe(probe)).collect::<BTreeSet<_>>());
        Ok((plan, warnings.iter().map(|warning| format!("{file}: {warning}")).collect()))
    }

    /// Rejects a probe that the server does not define, because a fault that waits for it would never fire.
    fn check_probes(&self, file: &str, text: &str, probes: &[&str]) -> Result<(), LoadError> {
        let mut named = self.faults.iter().flat_map(PlannedFault::probes);
        let unknown = named.find(|(probe, ..)| {
            !probes.contains(probe)
                && !crate::executable_probes::is_probe(probe)
                && retired::probe(probe).is_none()
        });
        let Some((probe, written, key)) = unknown else { return Ok(()) };
        let written = serde_json::to_string(&written).expect("a string is JSON");
        let after_key = |(at, _): &(usize, &str)| {
            let before = text[..*at].trim_end().strip_suffix(':');
            before.is_some_and(|before| before.trim_end().ends_with(key))
        };
        // The search fails if the file escapes the name differently. The error then points at the start of the file.
        let place = text.match_indices(&written).find(after_key);
        let span = place.map_or(0..0, |(at, written)| at..at + written.len());
        Err(Diagnostic::at(file, text, span, format!("unknown probe `{probe}`"))
            .allowed(probe, probes)
            .remedy("use one of the allowed values, or run the plan with the build that wrote it")
            .into())
    }

    /// Rejects references to members that do not exist.
    fn check(&self) -> Result<(), (String, &'static str)> {
        for PlannedFault { fault, target, .. } in &self.faults {
            target.check_client(fault.word(), |group| self.has_target(group))?;
        }
        let groups = self.faults.iter().flat_map(|fault| fault.target.groups());
        let faulted = groups.filter_map(|group| match group {
            Group::Member(number) if !group.is_client() => Some(number),
            _ => None,
        });
        let planted = self.plants.iter().filter_map(|plant| plant.member);
        let steps = self.tape.iter().flat_map(|tape| &tape.steps).map(|step| step.member);
        let watches = self.tape.iter().flat_map(|tape| &tape.watches).map(|watch| watch.member);
        match faulted
            .chain(planted)
            .chain(steps)
            .chain(watches)
            .find(|number| *number > self.members)
        {
            Some(number) => Err((
                format!("the plan refers to m{number}, but the cluster size is {}", self.members),
                "refer to an existing member, or raise `members`",
            )),
            None => Ok(()),
        }
    }
}

fn remove(object: Option<&mut Value>, key: &str) {
    if let Some(Value::Object(fields)) = object {
        fields.remove(key);
    }
}

/// A fault with its target and schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedFault {
    /// The fault's id, which selects its random streams. Unique in the plan, and stable when other faults are removed.
    pub id: u32,
    /// The fault and its parameters.
    pub fault: Fault,
    /// The affected members or link.
    pub target: Target,
    /// The start time. With `start`, the time at which the fault starts to wait.
    pub at_ns: u64,
    /// The fault's duration. For a crash, the time until the restart. 0 for an instantaneous fault.
    pub duration_ns: u64,
    /// The name by which the trigger `fault:NAME` refers to this fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The condition that the fault waits for. If `None`, it starts at `at_ns`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Start>,
}

impl PlannedFault {
    /// Returns the event that the fault waits for, if any.
    pub fn trigger(&self) -> Option<&Trigger> {
        self.start.as_ref()?.after.as_ref()
    }

    /// Returns the values of a declared action's parameters. Panics for a fault that has a variant of its own.
    pub fn arguments(&self) -> &NamedAction<u64> {
        let Fault::Named(action) = &self.fault else {
            panic!("`{}` has no declaration", self.fault.word())
        };
        action
    }

    /// Returns the steps that the plan lists for a declared action, or `None` if the run draws them.
    pub fn steps(&self) -> Option<Vec<crate::kinds::Step>> {
        let Fault::Named(action) = &self.fault else { return None };
        action.steps.clone()
    }

    fn rename_probes(&mut self, rename: impl Fn(&str) -> &str) {
        let replace = |probe: &mut String| *probe = String::from(rename(probe));
        if let Fault::Process(ProcessFault::CrashAt { probe, .. }) = &mut self.fault {
            replace(probe);
        }
        if let Some(Start { after: Some(Trigger::Probe(probe)), .. }) = &mut self.start {
            replace(probe);
        }
    }

    /// Returns each probe that the fault refers to: its name, its JSON value, and its quoted JSON key.
    pub(crate) fn probes(&self) -> impl Iterator<Item = (&str, String, &'static str)> {
        let own = self.fault.probe().map(|probe| (probe, probe.to_owned(), "\"probe\""));
        let waited = self
            .trigger()
            .and_then(|trigger| Some((trigger.probe()?, trigger.to_string(), "\"after\"")));
        own.into_iter().chain(waited)
    }
}
