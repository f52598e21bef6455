//! The plan of a run: every choice made before time starts, as a value that prints and loads back.
//!
//! All times are nanoseconds of simulated time from the start of the run; chances are in 1000.
//! There are no floating point numbers, so that text and value are equal both ways.
//!
//! There are two versions of the text. Version 1, which reports hold, is complete: a setting that it lacks has the value
//! that makes the run what it was before the setting existed. Version 2 is for saved plans: it holds only what differs
//! from the defaults. Both reject unknown keys, and ignore retired ones.

mod limits;
mod saved;

use std::collections::BTreeSet;

pub use saved::{SAVED_BYTES_MAX, SAVED_VERSION};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::LoadError;
use crate::directed::DirectedTest;
use crate::error::{Complaint, excerpt};
use crate::fault::{ClockFault, Fault, Group, ProcessFault, Start, Target, Trigger};
use crate::planted::Plant;
use crate::retired;
use crate::settings::{
    ClusterSettings, DiskSettings, Floor, LimitSettings, NetworkSettings, ServiceSettings, Traffic,
};
use crate::tape::Tape;

/// The version of a complete plan.
pub const VERSION: u32 = 1;

/// Everything a run is made of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Always [`VERSION`].
    pub version: u32,
    /// Folder and name of the scenario, such as `faults/standard`.
    pub scenario: String,
    /// What the scenario shows.
    pub title: String,
    /// Keys every random stream of the run.
    pub seed: u64,
    /// Members: 1, 3 or 5. Named `m1`, `m2`, ….
    pub members: u32,
    /// How long traffic and faults go on; the converge phase comes after it.
    pub duration_ns: u64,
    /// From the end of `duration_ns` (everything healed) until all members must agree.
    pub converge_ns: u64,
    /// Faults may damage a quorum of copies; then the members need only stop rather than lie.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unrestricted: bool,
    /// Planted bugs that are awake.
    pub plants: Vec<Plant>,
    /// How members are configured.
    pub cluster: ClusterSettings,
    /// How much members take, keep and do at a time.
    #[serde(default)]
    pub limits: LimitSettings,
    /// The network without faults.
    pub network: NetworkSettings,
    /// The disks without faults.
    pub disk: DiskSettings,
    /// What clients do.
    pub traffic: Traffic,
    /// In order of `at_ns`.
    pub faults: Vec<PlannedFault>,
    /// The words of faults that a swarm drew and that are impossible in this run. They count as skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<String>,
    /// The directed tests that run after the traffic. An older plan has no list: its seed draws them from the basic
    /// tests, or from all if `service.trials` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directed_tests: Option<Vec<DirectedTest>>,
    /// What is asked of the service.
    #[serde(default)]
    pub service: ServiceSettings,
    /// What the run must reach to count.
    pub floor: Floor,
    /// What clients and watchers do, step by step; drawn while the run goes on when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tape: Option<Tape>,
}

/// The fields that decide how the rest of a plan is read.
#[derive(Deserialize)]
struct Envelope {
    version: u32,
    /// The build that wrote a report's plan. It does not change the run.
    build: Option<IgnoredAny>,
    limits: Option<Value>,
}

impl Plan {
    /// Whether it is a maintenance run: see [`Maintenance`](crate::fault::Maintenance).
    pub fn has_maintenance(&self) -> bool {
        self.faults.iter().any(|planned| matches!(planned.fault, Fault::Maintenance(_)))
    }

    /// Whether an operator replaces members while the cluster runs.
    pub fn replaces_members(&self) -> bool {
        let changes =
            |fault: &Fault| matches!(fault, Fault::Operator(act) if act.changes_members());
        self.faults.iter().any(|planned| changes(&planned.fault))
    }

    /// Whether a fault holds up the clock or the process of a member, whose time is then another than the world's.
    pub fn holds_up_members(&self) -> bool {
        self.faults.iter().any(|planned| {
            matches!(
                planned.fault,
                Fault::Clock(ClockFault::ClockDrift { .. })
                    | Fault::Process(
                        ProcessFault::Pause | ProcessFault::Suspend | ProcessFault::SlowCpu { .. }
                    )
            )
        })
    }

    /// The plan as text: pretty JSON with a line feed at its end; each step of the tape has a line.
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

    /// [`Plan::print`] with the build that made the run, as a report has it.
    pub fn print_with(&self, build: &impl Serialize) -> String {
        let build = serde_json::to_string(build).expect("all keys are strings");
        self.print().replacen(
            "\n  \"scenario\":",
            &format!("\n  \"build\": {build},\n  \"scenario\":"),
            1,
        )
    }

    /// Reads what [`Plan::print`] or [`Plan::print_saved`] wrote, for a server that has these probes; `file` is what
    /// errors call it.
    pub fn parse(file: &str, text: &str, probes: &[&str]) -> Result<Plan, LoadError> {
        Plan::parse_with_warnings(file, text, probes).map(|(plan, _)| plan)
    }

    /// [`Plan::parse`], with a warning for each retired key or probe.
    pub fn parse_with_warnings(
        file: &str,
        text: &str,
        probes: &[&str],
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
            let remedy = "take `plan.json` of a report folder as it was written";
            refuse(error.line(), error.column(), reason, remedy)
        };
        // First: a plan of another version may hold anything else.
        let Envelope { version, build, limits } = serde_json::from_str(text).map_err(malformed)?;
        let limits = limits.iter().filter_map(Value::as_object).flat_map(|limits| limits.keys());
        let (retired, mut warnings): (Vec<&String>, Vec<String>) =
            limits.filter_map(|key| Some((key, retired::key("[limits]", key)?))).unzip();
        let plan: Plan = match version {
            // This path has the exact place of an error.
            VERSION if build.is_none() && retired.is_empty() => {
                serde_json::from_str(text).map_err(malformed)?
            }
            VERSION | SAVED_VERSION => {
                let mut fields: Value = serde_json::from_str(text).map_err(malformed)?;
                remove(Some(&mut fields), "build");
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
                    "a plan of version {version}; this build reads {VERSION} and {SAVED_VERSION}"
                );
                return Err(refuse(1, 1, reason, "run it with the simulator that wrote it"));
            }
        };
        plan.check().map_err(|(reason, remedy)| refuse(1, 1, reason, remedy))?;
        limits::check(&plan).map_err(|(key, reason)| {
            let (line, column) = saved::position_of(text, &key);
            refuse(line, column, reason, "a plan has the limits of a scenario; correct the value")
        })?;
        plan.check_probes(file, text, probes)?;
        let named = plan.faults.iter().flat_map(PlannedFault::probes);
        warnings
            .extend(named.filter_map(|(probe, ..)| retired::probe(probe)).collect::<BTreeSet<_>>());
        Ok((plan, warnings.iter().map(|warning| format!("{file}: {warning}")).collect()))
    }

    /// A crash at a probe that the server does not have would never happen.
    fn check_probes(&self, file: &str, text: &str, probes: &[&str]) -> Result<(), LoadError> {
        let mut named = self.faults.iter().flat_map(PlannedFault::probes);
        let unknown =
            named.find(|(probe, ..)| !probes.contains(probe) && retired::probe(probe).is_none());
        let Some((probe, written, key)) = unknown else { return Ok(()) };
        let written = serde_json::to_string(&written).expect("a string is JSON");
        let after_key = |(at, _): &(usize, &str)| {
            let before = text[..*at].trim_end().strip_suffix(':');
            before.is_some_and(|before| before.trim_end().ends_with(key))
        };
        // Written with other escapes it is not found; then the error names the file's beginning.
        let place = text.match_indices(&written).find(after_key);
        let span = place.map_or(0..0, |(at, written)| at..at + written.len());
        Err(Complaint::at(file, text, span, format!("unknown probe `{probe}`"))
            .allowed(probe, probes)
            .remedy("write one of the allowed words, or run it with the build that wrote it")
            .into())
    }

    /// What no planner would write.
    fn check(&self) -> Result<(), (String, &'static str)> {
        if ![1, 3, 5].contains(&self.members) {
            return Err((format!("a cluster of {} members", self.members), "write 1, 3 or 5"));
        }
        let groups = self.faults.iter().flat_map(|fault| fault.target.groups());
        let faulted = groups.filter_map(|group| match group {
            Group::Member(number) => Some(number),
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
                format!("m{number} is named, and the cluster has {} members", self.members),
                "name a member that is there",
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

/// A fault at its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedFault {
    /// Unique in the plan and stable when others are removed: it keys the fault's random streams.
    pub id: u32,
    /// What happens.
    pub fault: Fault,
    /// To whom.
    pub target: Target,
    /// When.
    pub at_ns: u64,
    /// How long it lasts, or how long processes stay down; 0 where the fault has none.
    pub duration_ns: u64,
    /// What `fault:NAME` calls it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What it waits for from `at_ns` on; nothing when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Start>,
}

impl PlannedFault {
    /// What must happen before it begins.
    pub fn trigger(&self) -> Option<&Trigger> {
        self.start.as_ref()?.after.as_ref()
    }

    /// The names of probes that it speaks of, each with how it is written and under which key.
    pub(crate) fn probes(&self) -> impl Iterator<Item = (&str, String, &'static str)> {
        let own = self.fault.probe().map(|probe| (probe, probe.to_owned(), "\"probe\""));
        let waited = self
            .trigger()
            .and_then(|trigger| Some((trigger.probe()?, trigger.to_string(), "\"after\"")));
        own.into_iter().chain(waited)
    }
}
