//! Which fault waits for which: names, circles, and faults whose time never comes.

use super::{FaultRule, Story};
use crate::error::LoadError;
use crate::fault::Trigger;
use crate::reader::Section;
use crate::time::written;

/// A fault or a step of one, at its place in the file.
struct Placed<'a> {
    section: &'a Section<'a>,
    rule: &'a FaultRule,
    /// The step before, by its place in the list.
    before: Option<usize>,
}

/// Refuses faults that wait for what never happens, and a second fault of one name.
pub(super) fn check(
    sections: &[Section<'_>],
    rules: &[FaultRule],
    story: Story,
) -> Result<(), LoadError> {
    let steps: Vec<Vec<Section<'_>>> =
        sections.iter().map(|section| section.sections("then")).collect::<Result<_, _>>()?;
    let mut all = Vec::new();
    for ((section, steps), rule) in sections.iter().zip(&steps).zip(rules) {
        let places = std::iter::once(section).chain(steps);
        for (step, (section, rule)) in places.zip(rule.steps()).enumerate() {
            let before = (step > 0).then(|| all.len() - 1);
            all.push(Placed { section, rule, before });
        }
    }
    names(&all)?;
    let mut earliest = vec![Begins::Unknown; all.len()];
    for at in 0..all.len() {
        let Placed { section, rule, .. } = &all[at];
        let Some(begins_ns) = begins(&all, at, &mut earliest) else {
            return Err(section
                .complain(Trigger::key(section), "the fault waits for itself")
                .remedy("wait for a fault that begins without this one")
                .into());
        };
        section.advise(missed(&all, &all[at]))?;
        if begins_ns >= story.duration_ns {
            let (begins, whole) = (written(begins_ns), written(story.duration_ns));
            let late =
                ["delay", Trigger::key(section), "kind"].into_iter().find(|key| section.has(key));
            let problem = format!(
                "{} cannot begin before {begins}, and the traffic lasts {whole}",
                rule.fault.word()
            );
            section.warn(
                section
                    .complain(late.unwrap_or("kind"), problem)
                    .remedy("shorten what comes before it, or raise `duration` in [traffic]"),
            );
        }
    }
    Ok(())
}

fn names(all: &[Placed<'_>]) -> Result<(), LoadError> {
    let named: Vec<&str> = all.iter().filter_map(|placed| placed.rule.name.as_deref()).collect();
    for Placed { section, rule, .. } in all {
        if let Some(name) = &rule.name
            && named.iter().filter(|other| *other == name).count() > 1
        {
            return Err(section
                .complain("name", format!("two faults are called `{name}`"))
                .remedy("give each a name of its own")
                .into());
        }
        if let Some(Trigger::Fault(name)) = &rule.after
            && !named.contains(&name.as_str())
        {
            return Err(section
                .complain(Trigger::key(section), format!("no fault is called `{name}`"))
                .allowed(name, &named)
                .remedy("add `name` to the fault that is waited for")
                .into());
        }
    }
    Ok(())
}

/// Refuses a fault that begins to wait when the fault that it waits for is past.
fn missed(all: &[Placed<'_>], waiting: &Placed<'_>) -> Result<(), LoadError> {
    let Some(Trigger::Fault(name)) = &waiting.rule.after else { return Ok(()) };
    let is_named = |placed: &&Placed<'_>| placed.rule.name.as_ref() == Some(name);
    let steps = std::iter::successors(Some(waiting), |placed| Some(&all[placed.before?]));
    let is_over = if steps.skip(1).any(|step| is_named(&step)) {
        Some("before this step".to_owned())
    } else {
        let once = |placed: &&Placed<'_>| {
            placed.before.is_none() && placed.rule.after.is_none() && placed.rule.every.is_none()
        };
        let named = all.iter().find(is_named).filter(once).map(|placed| placed.rule.at.max_ns);
        let waits_ns = waiting.rule.at.min_ns;
        named.filter(|begins_ns| *begins_ns < waits_ns).map(|begins_ns| {
            format!("by {}, and this fault waits from {} on", written(begins_ns), written(waits_ns))
        })
    };
    is_over.map_or(Ok(()), |when| {
        Err(waiting
            .section
            .complain(Trigger::key(waiting.section), format!("`{name}` has begun {when}"))
            .remedy("remove `after` from a step, or let the fault wait from an earlier `at` on")
            .into())
    })
}

/// What is known of the earliest beginning of a fault.
#[derive(Clone, Copy)]
enum Begins {
    Unknown,
    /// It is being asked for: whoever asks again asks in a circle.
    Asked,
    At(u64),
}

/// The earliest time (ns) at which a fault can begin; nothing when it waits for itself.
fn begins(all: &[Placed<'_>], at: usize, earliest: &mut [Begins]) -> Option<u64> {
    match earliest[at] {
        Begins::At(ns) => return Some(ns),
        Begins::Asked => return None,
        Begins::Unknown => earliest[at] = Begins::Asked,
    }
    let Placed { rule, before, .. } = &all[at];
    let mut ns = rule.at.min_ns;
    if let Some(before) = *before {
        ns = begins(all, before, earliest)?;
        let before = all[before].rule;
        if rule.after.is_none() && !before.fault.kind().is_trap() {
            ns += before.lasts.min_ns;
        }
    }
    if let Some(Trigger::Fault(name)) = &rule.after {
        let named = all.iter().position(|placed| placed.rule.name.as_ref() == Some(name))?;
        ns = ns.max(begins(all, named, earliest)?);
    }
    ns += rule.delay.min_ns;
    earliest[at] = Begins::At(ns);
    Some(ns)
}
