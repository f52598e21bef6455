//! `[swarm]`: each seed draws its faults from the whole table and its mix of operations, and leaves
//! families of faults and kinds of operations out altogether.
//!
//! What is left out matters as much as what is drawn: a fault that always strikes hides what only
//! comes up in its absence.

mod drawn;
mod maintenance;
mod mix;
mod unrest;

use drawn::{read_again, relapsing, repeated, rule, unseats};

use crate::error::LoadError;
use crate::fault::{self, FaultRule, Kind};
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::settings::{Keyed, Random, Sources, settings};
use crate::time::{Draw, SECOND};

/// No fault that repeats lasts longer.
const LONGEST_REPEATED: Draw = Draw::between(SECOND, 8 * SECOND);

/// A fault that repeats lasts so long at times: about as long as an election.
const BRIEFLY: Draw = Draw::between(SECOND / 10, SECOND);

settings! {
    /// What each seed of a swarm draws.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Swarm {
        /// Number of faults that a seed draws.
        faults: Number = choice(0..=32, 4, Spread::Even),
        /// The kinds of faults to draw from; if omitted, all but the maintenance actions.
        only: Vec<String> = words("fault kind", &fault::words()),
        /// The kinds of faults that are never drawn.
        without: Vec<String> = words("fault kind", &fault::words()),
        /// Chance in 1000 that a run omits a whole family of faults, or a kind of operation.
        left_out_permille: u32 = permille(400),
        /// Chance in 1000 that a fault repeats until the traffic ends. A fault that damages a disk does not repeat.
        repeated_permille: u32 = permille(400),
        /// Chance in 1000 of one more fault that repeatedly hits the current leader, since bugs between terms need
        /// many elections. With half that chance, a member's connections are also reset now and then.
        unrest_permille: u32 = permille(700),
    }
}

impl Swarm {
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<Swarm, LoadError> {
        let words = fault::words();
        let swarm = Swarm::read_keys(keys)?;
        let is_left = |word: &&str| swarm.draws(word);
        match keys.written() {
            Some(section) if !words.iter().any(is_left) => Err(section
                .complain("without", "no fault is left to be drawn")
                .remedy("write `faults = 0`, or leave fewer faults out")
                .into()),
            _ => Ok(swarm),
        }
    }

    /// Whether seeds may draw a fault.
    pub(crate) fn draws(&self, word: &str) -> bool {
        let has = |words: &[String]| words.iter().any(|one| one == word);
        // One such action changes the workload and the checker of the whole run, so it must be asked for.
        let is_default = self.only.is_empty() && !fault::Maintenance::has_word(word);
        (is_default || has(&self.only)) && !has(&self.without)
    }

    /// Whether seeds may draw a fault in a cluster of so many members.
    fn fits(&self, kind: &Kind, members: u32) -> bool {
        kind.targets.needs_members <= members
            && (members > 1 || !kind.targets.needs_peers)
            && self.draws(kind.word)
    }

    /// Whether faults are asked for, and a cluster of so many members leaves none to draw.
    pub(crate) fn draws_in_vain(&self, members: u32) -> bool {
        let mut kinds = fault::FAMILIES.into_iter().flat_map(|family| family.kinds.iter());
        self.faults.most() > 0 && !kinds.any(|kind| self.fits(kind, members))
    }

    /// The faults of one seed, in a cluster of so many members and for so long. A fault that a
    /// cluster of this size has no place for may be among them.
    pub fn faults(
        &self,
        members: u32,
        duration_ns: u64,
        probes: &[&str],
        sources: &impl Sources,
    ) -> Vec<FaultRule> {
        let kept = self.kinds(members, sources);
        let count = self.faults.draw("faults", &mut Named(sources));
        let drawn = (0..count).filter_map(|ordinal| {
            // Every kind bids and the highest bid wins. So a new row in the table of faults takes
            // some of the draws and moves no other.
            let bid = |kind: &&&'static Kind| draw(sources, kind, "bid", ordinal, u64::MAX);
            let kind =
                kept.iter().filter(|kind| kind.word != maintenance::FOUND).max_by_key(bid)?;
            let draw = |what: &str, most| draw(sources, kind, what, ordinal, most);
            let rule = rule(kind, members, duration_ns, probes, draw)?;
            if matches!(rule.fault, fault::Fault::Maintenance(_)) {
                return Some(maintenance::with_sequel(rule, draw));
            }
            let rule = relapsing(rule, draw);
            let repeats = draw("repeats", 999) < u64::from(self.repeated_permille);
            Some(match kind.damages {
                true => read_again(rule, draw),
                false if repeats => {
                    let briefly = draw("briefly", 1) == 0;
                    repeated(rule, if briefly { BRIEFLY } else { LONGEST_REPEATED }, draw)
                }
                false => rule,
            })
        });
        let breaks = self.breaks(&kept, members, duration_ns, sources);
        let unrest = self.unrest(&kept, members, duration_ns, sources);
        let mut rules: Vec<FaultRule> = drawn.chain(breaks).chain(unrest).collect();
        if self.draws(maintenance::FOUND) {
            rules.extend(maintenance::founding(members, duration_ns, sources));
        }
        // Between two faults that strike leaders again and again nobody would serve.
        let again = rules.iter_mut().rev().filter(|rule| rule.every.is_some() && unseats(rule));
        again.skip(1).for_each(|rule| rule.every = None);
        rules
    }

    /// The faults that this seed may draw: whole families are left out.
    fn kinds(&self, members: u32, sources: &impl Sources) -> Vec<&'static Kind> {
        let mut kept = Vec::new();
        for (at, family) in fault::FAMILIES.into_iter().enumerate() {
            // Files of one name are families of their own, told apart by their order.
            let before = fault::FAMILIES[..at].iter().filter(|other| other.name == family.name);
            let purpose = format!("swarm family {}", family.name);
            if self.leaves_out(&mut sources.source(&purpose, before.count() as u64)) {
                continue;
            }
            kept.extend(family.kinds.iter().copied().filter(|kind| self.fits(kind, members)));
        }
        kept
    }

    fn leaves_out(&self, random: &mut impl Random) -> bool {
        random.between(0, 999) < u64::from(self.left_out_permille)
    }
}

/// Draws numbers by their keys.
struct Named<'s, S>(&'s S);

impl<S: Sources> Keyed for Named<'_, S> {
    fn between(&mut self, key: &'static str, low: u64, high: u64) -> u64 {
        self.0.source(&format!("swarm {key}"), 0).between(low, high)
    }
}

/// Draws from 0 to `most` for one thing about one fault: each has a source of its own.
fn draw(sources: &impl Sources, kind: &Kind, what: &str, ordinal: u64, most: u64) -> u64 {
    sources.source(&format!("swarm {} {what}", kind.word), ordinal).between(0, most)
}

#[cfg(test)]
mod tests;
