//! One `[[fault]]` of a scenario: a fault, its target, its start and its steps, read and checked.

mod check;
mod ids;
mod order;

use super::kind::Lasts;
use super::{Fault, Group, Kind, ProcessFault, Target, Trigger, named, words};
use crate::error::LoadError;
use crate::reader::{Asked, Form, Keys, Section};
use crate::time::Draw;

/// Most times one fault may repeat.
const MOST_REPEATS: u64 = 1000;
/// Most faults of one scenario.
const MOST_FAULTS: usize = 200;
/// The ids that a file may give.
const IDS: std::ops::RangeInclusive<u64> = 1..=1_000_000_000;
/// Most steps of one sequence.
pub(super) const MOST_STEPS: usize = 16;

/// One `[[fault]]`, or one step of its sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultRule {
    /// What happens.
    pub fault: Fault<Draw>,
    /// To whom.
    pub target: Target,
    /// What `fault:NAME` calls it.
    pub name: Option<String>,
    /// Its id in a plan; the planner gives one when absent.
    pub id: Option<u32>,
    /// When, the first time; a fault with `after` waits from then on. No step has one.
    pub at: Draw,
    /// What must happen before it begins.
    pub after: Option<Trigger>,
    /// How long after `after`, or after the end of the step before.
    pub delay: Draw,
    /// How long it lasts, or how long processes stay down.
    pub lasts: Draw,
    /// From one start to the next, again and again; once when absent.
    pub every: Option<Draw>,
    /// How often at most.
    pub times: Option<u64>,
    /// What follows, step by step.
    pub then: Vec<FaultRule>,
}

/// What the rules of one scenario have in common.
#[derive(Clone, Copy)]
pub(crate) struct Story {
    /// How many members there are.
    pub(crate) members: u32,
    /// How long the traffic lasts.
    pub(crate) duration_ns: u64,
    /// Faults may damage a quorum of copies.
    pub(crate) unrestricted: bool,
}

impl FaultRule {
    /// Reads all faults of a scenario.
    pub(crate) fn all(root: &Section<'_>, story: Story) -> Result<Vec<FaultRule>, LoadError> {
        let sections = root.sections("fault")?;
        if sections.len() > MOST_FAULTS {
            return Err(root
                .complain("fault", format!("the scenario has {} faults", sections.len()))
                .remedy(format!("write at most {MOST_FAULTS}, or let `[swarm]` draw them"))
                .into());
        }
        let rules: Vec<FaultRule> = sections
            .iter()
            .map(|section| FaultRule::load(section, story))
            .collect::<Result<_, _>>()?;
        ids::check(root, &sections, &rules)?;
        order::check(&sections, &rules, story)?;
        Ok(rules)
    }

    /// Reads a fault.
    fn load(section: &Section<'_>, story: Story) -> Result<FaultRule, LoadError> {
        let kind = kind(section)?;
        let after = Trigger::read(section)?;
        let fault = fault(section, kind, false)?;
        let every = section.draw("every")?;
        let duration_ns = story.duration_ns;
        let usual_at = match after {
            // What is waited for may happen at any time.
            Some(_) => Draw::exactly(0),
            None => Draw::between(duration_ns / 10, duration_ns * 7 / 10),
        };
        let rule = FaultRule {
            fault,
            target: target(section, kind)?,
            name: section.has("name").then(|| section.required("name")).transpose()?,
            id: section.number("id", IDS)?.map(|id| id as u32),
            at: section.draw("at")?.unwrap_or(usual_at),
            after,
            delay: section.draw("delay")?.unwrap_or(Draw::exactly(0)),
            lasts: lasts(section, kind, every.map_or(duration_ns, |every| every.min_ns))?,
            every,
            times: section.number("times", 1..=MOST_REPEATS)?,
            then: steps(section, story)?,
        };
        check::target(section, &rule, story, false)?;
        section.advise(check::spans(section, &rule, story))?;
        check::times(section, &rule, story)?;
        Ok(rule)
    }

    /// Whether the fault and its steps can happen in a cluster of `members`, when that number was
    /// drawn.
    pub fn fits(&self, members: u32) -> bool {
        self.steps().all(|rule| check::fits(rule, members))
    }

    /// Reads a step of a sequence.
    fn step(section: &Section<'_>, story: Story) -> Result<FaultRule, LoadError> {
        let kind = kind(section)?;
        let fault = fault(section, kind, true)?;
        let rule = FaultRule {
            fault,
            target: target(section, kind)?,
            name: section.has("name").then(|| section.required("name")).transpose()?,
            id: section.number("id", IDS)?.map(|id| id as u32),
            at: Draw::exactly(0),
            after: Trigger::read(section)?,
            delay: section.draw("delay")?.unwrap_or(Draw::exactly(0)),
            lasts: lasts(section, kind, story.duration_ns)?,
            every: None,
            times: None,
            then: Vec::new(),
        };
        check::target(section, &rule, story, true)?;
        section.advise(check::spans(section, &rule, story))?;
        Ok(rule)
    }

    /// A fault that nobody wrote, somewhere in the traffic; one that `waits` begins at an election
    /// after that. Nothing when it cannot be aimed at the target.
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
            delay: Draw::exactly(0),
            lasts: usually(kind, duration_ns),
            every: None,
            times: None,
            then: Vec::new(),
        };
        check::shape(&rule, kind.targets).is_none().then_some(rule)
    }

    /// The step that follows a fault which a swarm drew: whom it has struck starts again, after `end`.
    pub(crate) fn restart(end: ProcessFault<Draw>, delay: Draw) -> FaultRule {
        let fault = Fault::Process(end);
        let at = Draw::exactly(0);
        let lasts = usually(fault.kind(), 0);
        let target = Target::Group(Group::Struck);
        FaultRule {
            fault,
            target,
            name: None,
            id: None,
            at,
            after: None,
            delay,
            lasts,
            every: None,
            times: None,
            then: Vec::new(),
        }
    }

    /// It and its steps.
    pub fn steps(&self) -> impl Iterator<Item = &FaultRule> {
        std::iter::once(self).chain(&self.then)
    }
}

fn steps(section: &Section<'_>, story: Story) -> Result<Vec<FaultRule>, LoadError> {
    let steps = section.sections("then")?;
    if steps.len() > MOST_STEPS {
        return Err(section
            .complain("then", format!("`then` holds {} steps", steps.len()))
            .remedy(format!("write at most {MOST_STEPS}"))
            .into());
    }
    steps.iter().map(|step| FaultRule::step(step, story)).collect()
}

/// Reads the word under `kind`.
fn kind(section: &Section<'_>) -> Result<&'static Kind, LoadError> {
    let Some(word) = section.string("kind")? else {
        return Err(section
            .complain("kind", "`kind` is missing in [[fault]]")
            .allowed("", &words())
            .remedy("add `kind = \"…\"` with one of the allowed words")
            .into());
    };
    match named(word.value) {
        Some((_, kind)) => Ok(kind),
        None => Err(section.unknown_word("fault kind", &word, &words())),
    }
}

/// The keys of a `[[fault]]`, or of a step, beside the parameters of its kind.
pub(super) fn keys(kind: &Kind, is_step: bool) -> Vec<Asked> {
    let aimed = if kind.targets.takes_links { "target" } else { "members" };
    let mut keys = vec![
        Asked::needed("kind", Form::Text),
        Asked::of("target", Form::Defined(aimed)).usually(kind.usual_target.to_string()),
        Asked::of("name", Form::Text),
        Asked::of("id", Form::Whole(IDS)),
    ];
    keys.extend((!is_step).then(|| Asked::of("at", Form::Times)));
    keys.push(Asked::of("after", Form::Defined("trigger")));
    keys.push(Asked::of("after_fault", Form::Text));
    keys.push(Asked::of("delay", Form::Times));
    if !is_step {
        keys.push(Asked::of("every", Form::Times));
        keys.push(Asked::of("times", Form::Whole(1..=MOST_REPEATS)));
        keys.push(Asked::of("then", Form::Defined("steps")));
    }
    if kind.lasts != Lasts::Instant {
        keys.push(Asked::of("for", Form::Times).usually(kind.lasts_in_words()));
    }
    keys
}

/// Refuses keys that the fault does not have, and reads its parameters.
fn fault(section: &Section<'_>, kind: &Kind, is_step: bool) -> Result<Fault<Draw>, LoadError> {
    let waits = is_step || section.has(Trigger::key(section));
    let mut allowed: Vec<&str> = keys(kind, is_step).iter().map(|asked| asked.key).collect();
    allowed.retain(|key| *key != "delay" || waits);
    allowed.extend(Keys::asked_by(kind.read));
    section.only(&allowed)?;
    (kind.read)(&mut Keys::of(Some(section)))
}

fn target(section: &Section<'_>, kind: &Kind) -> Result<Target, LoadError> {
    Ok(Target::read(section)?.unwrap_or(Target::Group(kind.usual_target)))
}

/// `for`, or what is usual for the kind; a trap stays armed until `next_ns` later.
fn lasts(section: &Section<'_>, kind: &Kind, next_ns: u64) -> Result<Draw, LoadError> {
    let lasts = section.draw("for")?.unwrap_or(usually(kind, next_ns));
    if lasts.min_ns == 0 && section.has("for") {
        return Err(section
            .complain("for", "`for` is zero: nothing would happen")
            .remedy("write a time above zero")
            .into());
    }
    Ok(lasts)
}

/// How long a fault of a kind lasts when nobody says; a trap stays armed until `next_ns` later.
fn usually(kind: &Kind, next_ns: u64) -> Draw {
    match kind.lasts {
        Lasts::Instant => Draw::exactly(0),
        Lasts::Usually(draw) => draw,
        Lasts::UntilNext => Draw::exactly(next_ns.saturating_sub(1)),
    }
}

/// Whether the group is the same one member whenever it is asked for.
fn is_single(group: Group) -> bool {
    matches!(group, Group::Member(_) | Group::Leader)
}
