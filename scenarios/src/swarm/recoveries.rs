//! Draws pairs of faults that make a member's return hard: logs that have diverged far, a log that no peer still has in
//! memory, and a disk that fails during startup. Independent faults seldom meet in these ways.

use super::fault_rules::rule;
use super::{Feature, Swarm, draw};
use crate::fault::{self, FaultRule, Group, Target, Trigger};
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// Keeps the random streams of these faults apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 5000;
/// One in this many runs has each kind of pair.
const ONE_IN: u64 = 5;
/// Even in a short run, the majority stops keeping entries for the other side within this time.
const LONG_PARTITION: Draw = Draw::between(10 * SECOND, 13 * SECOND);
const DISK_ERRORS: [&str; 5] = ["write_error", "sync_error", "read_error", "disk_full", "no_space"];
const ABSENCE: &str = "long-absence";
/// The number of disturbed starts in a run that has any.
const STARTS: u64 = 4;

impl Swarm {
    /// Draws the faults that disturb a member's recovery. Only a swarm with `aimed` faults and held states has them.
    pub fn recovery_faults(
        &self,
        members: u32,
        duration_ns: u64,
        sources: &impl Sources,
    ) -> Vec<FaultRule> {
        let drawn = |word: &str, ordinal: u64, target| {
            let (_, kind) = fault::named(word)?;
            let draw = |what: &str, most| draw(sources, kind, what, FIRST_ORDINAL + ordinal, most);
            let rule = rule(kind, members, duration_ns, &[], draw)?;
            Some(FaultRule { target: Target::Group(target), after: None, ..rule })
        };
        let mut random = sources.source("swarm recoveries", 0);
        let is_wanted = self.aimed > 0 && self.permille(Feature::HeldStates) > 0;
        let mut has = |word| random.between(1, ONE_IN) == 1 && is_wanted && self.draws(word);
        let (diverges, restarts) = (has("partition") && members > 2, has("power_loss"));
        let (mut rules, at) = (Vec::new(), Draw::exactly(0));
        if diverges && !self.without.iter().any(|word| word == "write_burst") {
            let name = "uneven-load".to_owned();
            let after = Some(Trigger::Fault(name.clone()));
            rules.extend(drawn("partition", 0, Group::Leader).map(|it| FaultRule {
                name: Some(name),
                at: Draw::between(duration_ns / 20, duration_ns / 3),
                lasts: LONG_PARTITION,
                ..it
            }));
            rules.extend(drawn("write_burst", 0, Group::Struck).map(|it| FaultRule {
                at,
                after,
                ..it
            }));
        }
        let errors: Vec<_> = DISK_ERRORS.into_iter().filter(|word| self.draws(word)).collect();
        for start in (0..STARTS).filter(|_| restarts && !errors.is_empty()) {
            let word = errors[random.between(0, errors.len() as u64 - 1) as usize];
            // A start takes from a few to hundreds of milliseconds, depending on the disk.
            let delay = Draw::between(0, SECOND >> random.between(2, 5));
            let lasts = Draw::between(SECOND / 10, SECOND);
            let error =
                drawn(word, start, Group::Struck).map(|it| FaultRule { at, delay, lasts, ..it });
            let then = Vec::from_iter(error);
            rules.extend(drawn("power_loss", start, Group::Any).map(|it| FaultRule {
                lasts,
                then,
                ..it
            }));
        }
        let (is_cut_off, leader_restarts) = (self.draws("isolate"), self.draws("kill"));
        let forgets = sources.source("swarm recoveries", 1).between(1, ONE_IN) == 1;
        if forgets && is_wanted && is_cut_off && leader_restarts && members > 2 {
            // A restarted member keeps only the entries after its snapshot, whatever it is told to retain.
            let restart = |ordinal, delay| {
                let (kill, lasts) =
                    (drawn("kill", ordinal, Group::Leader)?, Draw::exactly(SECOND / 5));
                let after = Some(Trigger::Fault(ABSENCE.to_owned()));
                Some(FaultRule { at, delay: Draw::exactly(delay), after, lasts, ..kill })
            };
            rules.extend(drawn("isolate", 0, Group::Follower).map(|it| FaultRule {
                name: Some(ABSENCE.to_owned()),
                at: Draw::between(duration_ns / 20, duration_ns / 4),
                lasts: Draw::exactly(8 * SECOND),
                ..it
            }));
            rules.extend([restart(0, 3 * SECOND), restart(1, 6 * SECOND)].into_iter().flatten());
        }
        rules
    }
}
