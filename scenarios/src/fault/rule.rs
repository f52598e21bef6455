//! Parses and validates one `[[fault]]` table: the fault, its target, its schedule and its follow-up steps.

mod check;
mod ids;
mod order;

use super::kind::Lasts;
use super::{Fault, Group, Kind, ProcessFault, Target, Trigger, named, words};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::{Form, KeySpec, Keys, Section};
use crate::time::Draw;

/// The maximum number of times that one fault may repeat.
const MAX_REPEATS: u64 = 1000;
/// The maximum number of faults in a scenario.
const MAX_FAULTS: usize = 200;
/// The valid range of an explicit `id`.
const IDS: std::ops::RangeInclusive<u64> = 1..=1_000_000_000;
/// The valid range of `nth`.
const NTH: std::ops::RangeInclusive<u64> = 1..=1_000_000;
/// The maximum number of follow-up steps of one fault.
pub(super) const MAX_STEPS: usize = 16;

/// One `[[fault]]` table, or one of its `[[fault.then]]` steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultRule {
    /// The fault and its parameters.
    pub fault: Fault<Draw>,
    /// The affected members or link.
    pub target: Target,
    /// The name by which the trigger `fault:NAME` refers to this fault.
    pub name: Option<String>,
    /// The fault's id in the plan. If `None`, the planner assigns one.
    pub id: Option<u32>,
    /// The first start time. With `after`, the time at which the fault starts to wait. Always 0 for a step.
    pub at: Draw,
    /// The event that the fault waits for.
    pub after: Option<Trigger>,
    /// Which occurrence of that event the fault waits for, counted from 1.
    pub nth: Number,
    /// The delay after the `after` event, or after the end of the previous step.
    pub delay: Draw,
    /// The fault's duration. For a crash, the time until the restart.
    pub lasts: Draw,
    /// The interval between the starts of a repeating fault. If `None`, the fault happens once.
    pub every: Option<Draw>,
    /// The maximum number of starts of a repeating fault.
    pub times: Option<u64>,
    /// The follow-up steps, in order.
    pub then: Vec<FaultRule>,
}

/// The scenario-wide settings against which each fault is validated.
#[derive(Clone, Copy)]
pub(crate) struct ScenarioContext {
    /// The largest cluster size that the scenario can draw.
    pub(crate) members: u32,
    /// The largest number of voters that the scenario can draw.
    pub(crate) voters: u32,
    /// Whether a run can have the proxy.
    pub(crate) has_proxy: bool,
    /// Whether a run can have a cache client.
    pub(crate) has_cache: bool,
    /// The duration of the traffic.
    pub(crate) duration_ns: u64,
    /// Whether faults may exceed the fault budget and damage the data of a quorum.
    pub(crate) unrestricted: bool,
}

impl FaultRule {
    /// Reads all faults of a scenario.
    pub(crate) fn all(
        root: &Section<'_>,
        context: ScenarioContext,
    ) -> Result<Vec<FaultRule>, LoadError> {
        let sections = root.sections("fault")?;
        if sections.len() > MAX_FAULTS {
            return Err(root
                .complain("fault", format!("too many faults: the scenario has {}", sections.len()))
                .remedy(format!("write at most {MAX_FAULTS}, or let `[swarm]` draw them"))
                .into());
        }
        let rules: Vec<FaultRule> = sections
            .iter()
            .map(|section| FaultRule::load(section, context))
            .collect::<Result<_, _>>()?;
        ids::check(root, &sections, &rules)?;
        order::check(&sections, &rules, context)?;
        Ok(rules)
    }

    /// Reads one `[[fault]]` table.
    fn load(section: &Section<'_>, context: ScenarioContext) -> Result<FaultRule, LoadError> {
        let kind = kind(section)?;
        let after = Trigger::read(section)?;
        let fault = fault(section, kind, false)?;
        let every = section.draw("every")?;
        let duration_ns = context.duration_ns;
        let default_at = match after {
            // The trigger can occur at any time, so wait from the start of the run.
            Some(_) => Draw::exactly(0),
            None if kind.word == "found" => Draw::exactly(0),
            None => Draw::between(duration_ns / 10, duration_ns * 7 / 10),
        };
        let rule = FaultRule {
            fault,
            target: target(section, kind)?,
            name: section.has("name").then(|| section.required("name")).transpose()?,
            id: section.number("id", IDS)?.map(|id| id as u32),
            at: section.draw("at")?.unwrap_or(default_at),
            after,
            nth: nth(section)?,
            delay: section.draw("delay")?.unwrap_or(Draw::exactly(0)),
            lasts: lasts(section, kind, every.map_or(duration_ns, |every| every.min_ns))?,
            every,
            times: section.number("times", 1..=MAX_REPEATS)?,
            then: steps(section, context)?,
        };
        check::target(section, &rule, context, false)?;
        section.advise(check::spans(section, &rule, context))?;
        check::times(section, &rule, context)?;
        check::founders(section, &rule, context);
        Ok(rule)
    }

    /// Returns whether the fault and all its steps are possible in a cluster of `members` members.
    pub fn fits(&self, members: u32) -> bool {
        self.steps().all(|rule| check::fits(rule, members))
    }

    /// Reads one `[[fault.then]]` step.
    fn step(section: &Section<'_>, context: ScenarioContext) -> Result<FaultRule, LoadError> {
        let kind = kind(section)?;
        let fault = fault(section, kind, true)?;
        let rule = FaultRule {
            fault,
            target: target(section, kind)?,
            name: section.has("name").then(|| section.required("name")).transpose()?,
            id: section.number("id", IDS)?.map(|id| id as u32),
            at: Draw::exactly(0),
            after: Trigger::read(section)?,
            nth: nth(section)?,
            delay: section.draw("delay")?.unwrap_or(Draw::exactly(0)),
            lasts: lasts(section, kind, context.duration_ns)?,
            every: None,
            times: None,
            then: Vec::new(),
        };
        check::target(section, &rule, context, true)?;
        check::founders(section, &rule, context);
        section.advise(check::spans(section, &rule, context))?;
        Ok(rule)
    }

    /// Creates a swarm fault that starts at a random time during the traffic or, if `waits`, at the first election
    /// after that time. Returns `None` if `target` is invalid for the fault.
    pub(crate) fn drawn(
        fault: Fault<Draw>,
        target: Target,
        duration_ns: u64,
        waits: bool,
    ) -> Option<FaultRule> {
        let kind = fault.kind();
        let rule = FaultRule {
            fault,
            target,
            name: None,
            id: None,
            at: Draw::between(duration_ns / 20, duration_ns * 8 / 10),
            after: waits.then_some(Trigger::LeaderElected),
            nth: Number::One(1),
            delay: Draw::exactly(0),
            lasts: default_duration(kind, duration_ns),
            every: None,
            times: None,
            then: Vec::new(),
        };
        check::shape(&rule, kind.targets).is_none().then_some(rule)
    }

    /// Creates a follow-up step for a swarm fault: it stops the affected members with `end`, then restarts them.
    pub(crate) fn restart(end: ProcessFault<Draw>, delay: Draw) -> FaultRule {
        let fault = Fault::Process(end);
        let at = Draw::exactly(0);
        let lasts = default_duration(fault.kind(), 0);
        let target = Target::Group(Group::Struck);
        FaultRule {
            fault,
            target,
            name: None,
            id: None,
            at,
            after: None,
            nth: Number::One(1),
            delay,
            lasts,
            every: None,
            times: None,
            then: Vec::new(),
        }
    }

    /// Returns this fault, followed by its steps.
    pub fn steps(&self) -> impl Iterator<Item = &FaultRule> {
        std::iter::once(self).chain(&self.then)
    }
}

fn steps(section: &Section<'_>, context: ScenarioContext) -> Result<Vec<FaultRule>, LoadError> {
    let steps = section.sections("then")?;
    if steps.len() > MAX_STEPS {
        return Err(section
            .complain("then", format!("too many steps: `then` has {}", steps.len()))
            .remedy(format!("write at most {MAX_STEPS}"))
            .into());
    }
    steps.iter().map(|step| FaultRule::step(step, context)).collect()
}

/// Reads the key `kind`.
fn kind(section: &Section<'_>) -> Result<&'static Kind, LoadError> {
    let Some(word) = section.string("kind")? else {
        return Err(section
            .complain("kind", "`kind` is missing in [[fault]]")
            .allowed("", &words())
            .remedy("add `kind = \"…\"` with one of the allowed values")
            .into());
    };
    match named(word.value) {
        Some((_, kind)) => Ok(kind),
        None => Err(section.unknown_word("fault kind", &word, &words())),
    }
}

/// Returns the keys that a `[[fault]]` or a step accepts, excluding the parameters of its kind.
pub(super) fn keys(kind: &Kind, is_step: bool) -> Vec<KeySpec> {
    let aimed = if kind.targets.takes_links { "target" } else { "members" };
    let mut keys = vec![
        KeySpec::needed("kind", Form::Text),
        KeySpec::of("target", Form::Defined(aimed)).with_default(kind.usual_target.to_string()),
        KeySpec::of("name", Form::Text),
        KeySpec::of("id", Form::Whole(IDS)),
    ];
    keys.extend((!is_step).then(|| KeySpec::of("at", Form::Times)));
    keys.push(KeySpec::of("after", Form::Defined("trigger")));
    keys.push(KeySpec::of("after_fault", Form::Text));
    keys.push(KeySpec::of("nth", Form::Number(NTH)));
    keys.push(KeySpec::of("delay", Form::Times));
    if !is_step {
        keys.push(KeySpec::of("every", Form::Times));
        keys.push(KeySpec::of("times", Form::Whole(1..=MAX_REPEATS)));
        keys.push(KeySpec::of("then", Form::Defined("steps")));
    }
    if kind.lasts != Lasts::Instant {
        keys.push(KeySpec::of("for", Form::Times).with_default(kind.lasts_in_words()));
    }
    keys
}

/// Rejects unknown keys, and reads the fault's parameters.
fn fault(section: &Section<'_>, kind: &Kind, is_step: bool) -> Result<Fault<Draw>, LoadError> {
    let waits = is_step || section.has(Trigger::key(section));
    let mut allowed: Vec<&str> = keys(kind, is_step).iter().map(|spec| spec.key).collect();
    allowed.retain(|key| *key != "delay" || waits);
    allowed.retain(|key| *key != "nth" || section.has(Trigger::key(section)));
    allowed.extend(kind.parameters().iter().map(|spec| spec.key));
    misplaced(section, kind, &allowed)?;
    section.only(&allowed)?;
    kind.read(&mut Keys::of(Some(section)))
}

/// Rejects a key that is valid only with another key, or for another kind of fault.
fn misplaced(section: &Section<'_>, kind: &Kind, allowed: &[&str]) -> Result<(), LoadError> {
    let is_misplaced = |key: &&str| section.has(key) && !allowed.contains(key);
    let reject = |key: &str, problem: String, remedy: String| -> Result<(), LoadError> {
        Err(section.complain(key, problem).remedy(remedy).into())
    };
    if let Some(key) = ["delay", "nth"].into_iter().find(is_misplaced) {
        let remedy = "add `after`, or set the start time with `at`".to_owned();
        return reject(key, format!("`{key}` requires a trigger"), remedy);
    }
    let lasts = ["for", "duration"].into_iter().find(is_misplaced);
    if let Some(key) = lasts.filter(|_| kind.lasts == Lasts::Instant) {
        let remedy = "repeat it with `every` and `times`, or use a kind that lasts".to_owned();
        return reject(key, format!("`{}` is instantaneous", kind.word), remedy);
    }
    Ok(())
}

fn nth(section: &Section<'_>) -> Result<Number, LoadError> {
    Ok(section.choice("nth", NTH, Spread::Wide)?.unwrap_or(Number::One(1)))
}

fn target(section: &Section<'_>, kind: &Kind) -> Result<Target, LoadError> {
    Ok(Target::read(section)?.unwrap_or(Target::Group(kind.usual_target)))
}

/// Reads the key `for`, the fault's duration. If the key is absent, returns `default_duration`.
fn lasts(section: &Section<'_>, kind: &Kind, next_ns: u64) -> Result<Draw, LoadError> {
    let lasts = section.draw("for")?.unwrap_or(default_duration(kind, next_ns));
    if lasts.min_ns == 0 && section.has("for") {
        return Err(section
            .complain("for", "`for` is zero, so the fault would have no effect")
            .remedy("write a time above zero")
            .into());
    }
    Ok(lasts)
}

/// Returns the default duration of a fault kind. For a fault that waits to be triggered, that is just under `next_ns`.
fn default_duration(kind: &Kind, next_ns: u64) -> Draw {
    match kind.lasts {
        Lasts::Instant => Draw::exactly(0),
        Lasts::Range(draw) => draw,
        Lasts::UntilNext => Draw::exactly(next_ns.saturating_sub(1)),
    }
}

/// Returns whether the group is one specific member, so that naming it twice selects the same member.
fn is_single(group: Group) -> bool {
    matches!(group, Group::Member(_) | Group::Leader)
}
