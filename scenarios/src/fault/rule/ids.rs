//! Validates explicit fault ids, which must be unique in a plan.

use std::collections::BTreeSet;

use super::FaultRule;
use crate::error::LoadError;
use crate::reader::Section;

/// Rejects duplicate ids, and a mix of explicit ids with ids that the planner assigns.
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
                None => ("other faults have an `id`, but this one has none", "add an `id`"),
                Some(_) if rule.every.is_some() || root.has("swarm") => (
                    "an explicit `id` cannot be combined with `every` or [swarm], which generate ids",
                    "remove the `id` of every fault",
                ),
                Some(id) if ids.insert(id) => continue,
                Some(_) => ("two faults have this `id`", "give each fault a unique `id`"),
            };
            return Err(section.complain("id", problem).remedy(remedy).into());
        }
    }
    Ok(())
}
