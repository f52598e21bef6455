//! Validates dependencies between faults: unknown names, cycles, and faults that can never start.

use super::{FaultRule, ScenarioContext};
use crate::error::LoadError;
use crate::fault::Trigger;
use crate::reader::Section;
use crate::time::written;

/// A fault or step, with its table in the file.
struct Entry<'a> {
    section: &'a Section<'a>,
    rule: &'a FaultRule,
    /// The index of the previous step in the list of all faults and steps.
    before: Option<usize>,
}

/// Rejects duplicate names, unknown names and dependency cycles, and warns about faults that can never start.
pub(super) fn check(
    sections: &[Section<'_>],
    rules: &[FaultRule],
    context: ScenarioContext,
) -> Result<(), LoadError> {
    let steps: Vec<Vec<Section<'_>>> =
        sections.iter().map(|section| section.sections("then")).collect::<Result<_, _>>()?;
    let mut all = Vec::new();
    for ((section, steps), rule) in sections.iter().zip(&steps).zip(rules) {
        let places = std::iter::once(section).chain(steps);
        for (step, (section, rule)) in places.zip(rule.steps()).enumerate() {
            let before = (step > 0).then(|| all.len() - 1);
            all.push(Entry { section, rule, before });
        }
    }
    names(&all)?;
    let mut earliest = vec![EarliestStart::Unknown; all.len()];
    for at in 0..all.len() {
        let Entry { section, rule, .. } = &all[at];
        let Some(begins_ns) = begins(&all, at, &mut earliest) else {
            return Err(section
                .complain(Trigger::key(section), "the fault waits for itself")
                .remedy("wait for a fault that does not depend on this one")
                .into());
        };
        section.advise(missed(&all, &all[at]))?;
        if begins_ns >= context.duration_ns {
            let (begins, whole) = (written(begins_ns), written(context.duration_ns));
            let late =
                ["delay", Trigger::key(section), "kind"].into_iter().find(|key| section.has(key));
            let problem = format!(
                "{} cannot start before {begins}, but the traffic lasts only {whole}",
                rule.fault.word()
            );
            section.warn(section.complain(late.unwrap_or("kind"), problem).remedy(
                "shorten the delays and faults that precede it, or raise `duration` in [traffic]",
            ));
        }
    }
    Ok(())
}

fn names(all: &[Entry<'_>]) -> Result<(), LoadError> {
    let named: Vec<&str> = all.iter().filter_map(|entry| entry.rule.name.as_deref()).collect();
    for Entry { section, rule, .. } in all {
        if let Some(name) = &rule.name
            && named.iter().filter(|other| *other == name).count() > 1
        {
            return Err(section
                .complain("name", format!("two faults are named `{name}`"))
                .remedy("give each fault a unique `name`")
                .into());
        }
        if let Some(Trigger::Fault(name)) = &rule.after
            && !named.contains(&name.as_str())
        {
            return Err(section
                .complain(Trigger::key(section), format!("no fault is named `{name}`"))
                .allowed(name, &named)
                .remedy("add this `name` to the fault to wait for")
                .into());
        }
    }
    Ok(())
}

/// Reports a fault that would miss its trigger, because the fault that it waits for starts before the wait begins.
fn missed(all: &[Entry<'_>], waiting: &Entry<'_>) -> Result<(), LoadError> {
    let Some(Trigger::Fault(name)) = &waiting.rule.after else { return Ok(()) };
    let is_named = |entry: &&Entry<'_>| entry.rule.name.as_ref() == Some(name);
    let steps = std::iter::successors(Some(waiting), |entry| Some(&all[entry.before?]));
    let is_over = if steps.skip(1).any(|step| is_named(&step)) {
        Some("before this step".to_owned())
    } else {
        let once = |entry: &&Entry<'_>| {
            entry.before.is_none() && entry.rule.after.is_none() && entry.rule.every.is_none()
        };
        let named = all.iter().find(is_named).filter(once).map(|entry| entry.rule.at.max_ns);
        let waits_ns = waiting.rule.at.min_ns;
        named.filter(|begins_ns| *begins_ns < waits_ns).map(|begins_ns| {
            format!(
                "by {}, but this fault only waits from {}",
                written(begins_ns),
                written(waits_ns)
            )
        })
    };
    is_over.map_or(Ok(()), |when| {
        Err(waiting
            .section
            .complain(Trigger::key(waiting.section), format!("`{name}` has already started {when}"))
            .remedy("remove `after` from the step, or lower `at` so that the fault starts to wait earlier")
            .into())
    })
}

/// The memoized earliest start time of a fault.
#[derive(Clone, Copy)]
enum EarliestStart {
    Unknown,
    /// The time is being computed. Reaching this state again means a dependency cycle.
    Computing,
    At(u64),
}

/// Returns the earliest time (ns) at which a fault can start, or `None` if its dependencies form a cycle.
fn begins(all: &[Entry<'_>], at: usize, earliest: &mut [EarliestStart]) -> Option<u64> {
    match earliest[at] {
        EarliestStart::At(ns) => return Some(ns),
        EarliestStart::Computing => return None,
        EarliestStart::Unknown => earliest[at] = EarliestStart::Computing,
    }
    let Entry { rule, before, .. } = &all[at];
    let mut ns = rule.at.min_ns;
    if let Some(before) = *before {
        ns = begins(all, before, earliest)?;
        let before = all[before].rule;
        if rule.after.is_none() && !before.fault.kind().is_trap() {
            ns += before.lasts.min_ns;
        }
    }
    if let Some(Trigger::Fault(name)) = &rule.after {
        let named = all.iter().position(|entry| entry.rule.name.as_ref() == Some(name))?;
        ns = ns.max(begins(all, named, earliest)?);
    }
    ns += rule.delay.min_ns;
    earliest[at] = EarliestStart::At(ns);
    Some(ns)
}
