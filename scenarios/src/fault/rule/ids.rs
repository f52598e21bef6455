//! Ids that a file gives its faults: no two faults of a plan may come to the same one.

use std::collections::BTreeSet;

use super::FaultRule;
use crate::error::LoadError;
use crate::reader::Section;

/// Refuses an id that stands twice, and written ids beside ids that the planner gives.
pub(super) fn check(
    root: &Section<'_>,
    sections: &[Section<'_>],
    rules: &[FaultRule],
) -> Result<(), LoadError> {
    if rules.iter().flat_map(FaultRule::steps).all(|rule| rule.id.is_none()) {
        return Ok(());
    }
    let mut ids = BTreeSet::new();
    for (section, rule) in sections.iter().zip(rules) {
        let steps = section.sections("then")?;
        for (section, rule) in std::iter::once(section).chain(&steps).zip(rule.steps()) {
            let (problem, remedy) = match rule.id {
                None => ("other faults have an `id`, and this one has none", "give it one"),
                Some(_) if rule.every.is_some() || root.has("swarm") => (
                    "`every` and [swarm] make faults whose ids nobody has written",
                    "remove the `id` of every fault",
                ),
                Some(id) if ids.insert(id) => continue,
                Some(_) => ("two faults have this `id`", "give each an id of its own"),
            };
            return Err(section.complain("id", problem).remedy(remedy).into());
        }
    }
    Ok(())
}
