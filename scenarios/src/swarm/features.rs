//! The features that a swarm adds to a share of its runs, and the faults of client processes.

use crate::kinds::kubernetes::KUBERNETES;

use super::fault_rules::{repeated, rule};
use super::{LONGEST_REPEATED, Swarm, draw};
use crate::error::LoadError;
use crate::fault::{self, FaultRule, Group, Target};
use crate::reader::Section;
use crate::settings::{Random as _, Sources};
use crate::time::Draw;

/// A feature that each seed draws independently of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Authentication, with the workloads for permissions and locks.
    Access,
    /// Members in three regions.
    Regions,
    /// Maintenance actions.
    Maintenance,
    /// Rare states that a stalled task holds open, while requests are aimed at them.
    HeldStates,
    /// A recovery drill.
    Drill,
    /// The traffic of Kubernetes.
    Kubernetes,
}

impl Swarm {
    /// Returns the chance in 1000 that a seed adds the feature.
    pub fn permille(&self, feature: Feature) -> u64 {
        u64::from(match feature {
            Feature::Access => self.access_permille,
            Feature::Regions => self.regions_permille,
            Feature::Maintenance => self.maintenance_permille,
            Feature::HeldStates => self.held_permille,
            Feature::Drill => self.drill_permille,
            Feature::Kubernetes => self.kubernetes_permille,
        })
    }

    /// Returns whether this seed adds the feature.
    pub fn adds(&self, feature: Feature, sources: &impl Sources) -> bool {
        sources.source("swarm feature", feature as u64).between(0, 999) < self.permille(feature)
    }

    /// Stops drawing the features that the scenario turns on or off for all runs.
    pub(crate) fn defer_to_fixed_features(&mut self, root: &Section<'_>) -> Result<(), LoadError> {
        let regions = ["round_trip_ab", "round_trip_ac", "round_trip_bc"];
        for (key, permille, table, keys) in [
            ("access_permille", &mut self.access_permille, "traffic", &["access"][..]),
            ("regions_permille", &mut self.regions_permille, "network", &regions),
        ] {
            let section = root.section(table, table)?;
            if let Some(fixed) =
                keys.iter().find(|key| section.as_ref().is_some_and(|it| it.has(key)))
            {
                *permille = 0;
                if let Some(swarm) = root.section("swarm", "[swarm]")?.filter(|it| it.sets(key)) {
                    let problem =
                        format!("`{key}` has no effect, because [{table}] sets `{fixed}`");
                    root.warn(swarm.complain(key, problem).remedy("remove one of them"));
                }
            }
        }
        Ok(())
    }

    /// Draws the action that `kubernetes_permille` adds to this seed.
    pub fn kubernetes(&self, duration_ns: u64, sources: &impl Sources) -> Option<FaultRule> {
        let is_drawn = self.adds(Feature::Kubernetes, sources)
            && !self.without.iter().any(|it| it == KUBERNETES.name);
        let (_, kind) = fault::named(KUBERNETES.name).filter(|_| is_drawn)?;
        let rule =
            rule(kind, 1, duration_ns, &[], |what, most| draw(sources, kind, what, 0, most))?;
        let target = Target::Group(Group::Any);
        Some(FaultRule { target, at: Draw::exactly(0), after: None, ..rule })
    }

    /// Draws the faults of `process`, which is [`Group::PROXY`] or [`Group::CACHE`].
    pub fn client_faults(
        &self,
        process: Group,
        duration_ns: u64,
        sources: &impl Sources,
    ) -> Vec<FaultRule> {
        let allowed = fault::CLIENT_FAULTS
            .into_iter()
            .filter(|word| self.faults.most() > 0 && self.draws(word));
        let drawn = allowed.filter_map(fault::named).filter_map(|(_, kind)| {
            let draw =
                |what: &str, most| draw(sources, kind, &format!("{process} {what}"), 0, most);
            let rule = rule(kind, 1, duration_ns, &[], draw).filter(|_| draw("drawn", 2) == 0)?;
            let rule = FaultRule { target: Target::Group(process), ..rule };
            let repeats = draw("repeats", 999) < u64::from(self.repeated_permille);
            Some(if repeats { repeated(rule, LONGEST_REPEATED, draw) } else { rule })
        });
        drawn.collect()
    }
}
