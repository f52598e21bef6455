//! `[swarm]`: swarm testing. Each seed draws its own faults and operation mix, and omits some fault families and
//! operation types entirely.
//!
//! The omissions matter: a fault that is present in every run hides the bugs that appear only without it.

mod aimed;
mod fault_rules;
mod features;
mod held;
mod leader_churn;
mod maintenance;
mod mix;
mod recoveries;
mod roles;
mod rounds;
mod setup;
mod sharpen;
mod triggers;
mod windows;

pub use features::Feature;
pub use setup::Setup;
pub use triggers::CRASH_PROBES;

use crate::kinds::Declaration;
use crate::kinds::kubernetes::KUBERNETES;

use fault_rules::{deposes_leader, repeated, rule, with_restart, with_second_kill};

use crate::error::LoadError;
use crate::fault::{self, FaultRule, Kind};
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::settings::{Keyed, Random, Sources, settings};
use crate::time::{Draw, SECOND};

/// The maximum duration of a repeating fault.
const LONGEST_REPEATED: Draw = Draw::between(SECOND, 8 * SECOND);

/// Half of the repeating faults use this shorter maximum duration, which is about as long as an election.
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
        /// Number of further faults, each of which waits for a state of a member or for a probe. Consecutive seeds
        /// walk through the pairs of a trigger and a kind of fault. They come first, in rounds that add to `duration`,
        /// each with a fault that causes the trigger. If the run cannot have a trigger, the plan takes another.
        aimed: u64 = number(0..=32, 0),
        /// Chance in 1000 that a run is short: faults end after about 5 s, times are a quarter as long, and there are
        /// frequent snapshots. No run is short if a `[[fault]]` may start after 20 s.
        short_permille: u32 = permille(0),
        /// Whether half of the drawn `sync_error` faults have `cache = "dropped"`, which today's Linux does not do.
        /// For `mettled`, they always have.
        dropped_cache: bool = flag(false),
        /// Chance in 1000 that a run has `access`, unless `[traffic]` sets that key.
        access_permille: u32 = permille(0),
        /// Chance in 1000 that a run has three regions, unless `[network]` sets a round trip. Its election timeout,
        /// deadline and latency limits grow to fit.
        regions_permille: u32 = permille(0),
        /// Chance in 1000 that a run has up to three further maintenance actions, whatever `only` lists. Half of
        /// these runs start with fewer voters.
        maintenance_permille: u32 = permille(0),
        /// Chance in 1000 that a run brings about one or two rare states of a member, holds each open with `stall_task`,
        /// and aims a `request_burst` at it, whatever `only` lists. These runs also get `hold_window` faults, and some
        /// the directed test `invalid_member_changes`. Above 0, a swarm with `aimed` faults also disturbs recoveries.
        held_permille: u32 = permille(0),
        /// Chance in 1000 that a `recovery_drill` follows a run, whatever `only` lists.
        drill_permille: u32 = permille(0),
        /// Chance in 1000 that a run has the traffic of `kubernetes` from its start, whatever `only` lists.
        kubernetes_permille: u32 = permille(0),
    }
}

impl Swarm {
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<Swarm, LoadError> {
        let words = fault::words();
        let swarm = Swarm::read_keys(keys)?;
        let is_left = |word: &&str| swarm.draws(word);
        match keys.written() {
            Some(section) if !words.iter().any(is_left) => Err(section
                .complain("without", "`only` and `without` exclude every fault")
                .remedy("write `faults = 0`, or exclude fewer faults")
                .into()),
            _ => Ok(swarm),
        }
    }

    /// Returns whether `only` and `without` allow the fault named `word`.
    pub fn draws(&self, word: &str) -> bool {
        let has = |words: &[String]| words.iter().any(|one| one == word);
        // A maintenance action may discard data, so a swarm must ask for it.
        let is_default = self.only.is_empty()
            && !fault::Maintenance::has_word(word)
            && !Declaration::named(word).is_some_and(|it| it.requires.is_executable());
        // It is a workload, which `kubernetes_permille` draws.
        (is_default || has(&self.only)) && !has(&self.without) && word != KUBERNETES.name
    }

    /// Returns whether the fault is allowed, and is possible in a cluster of `members` members.
    fn fits(&self, kind: &Kind, members: u32) -> bool {
        kind.targets.needs_members <= members
            && (members > 1 || !kind.targets.needs_peers)
            && self.draws(kind.word)
    }

    /// Returns whether the swarm should draw faults, but none is possible in a cluster of `members` members.
    pub(crate) fn has_no_possible_fault(&self, members: u32) -> bool {
        self.faults.most() > 0 && !fault::all().any(|(_, kind)| self.fits(kind, members))
    }

    /// Draws the faults of one seed. The result may include faults that are impossible at this cluster size; see
    /// [`FaultRule::fits`].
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
            // Rendezvous hashing: each kind draws a number, and the highest wins. A newly added kind therefore takes
            // over some draws without changing the others.
            let bid = |kind: &&&'static Kind| draw(sources, kind, "bid", ordinal, u64::MAX);
            let kind =
                kept.iter().filter(|kind| kind.word != maintenance::FOUND).max_by_key(bid)?;
            let draw = |what: &str, most| draw(sources, kind, what, ordinal, most);
            let rule = rule(kind, members, duration_ns, probes, draw)?;
            if matches!(rule.fault, fault::Fault::Maintenance(_)) {
                return Some(maintenance::with_follow_up(rule, draw));
            }
            let rule = with_second_kill(rule, draw);
            let repeats = draw("repeats", 999) < u64::from(self.repeated_permille);
            Some(match kind.damages {
                true => with_restart(rule, draw),
                false if repeats => {
                    let briefly = draw("briefly", 1) == 0;
                    repeated(rule, if briefly { BRIEFLY } else { LONGEST_REPEATED }, draw)
                }
                false => rule,
            })
        });
        // A fault with further steps needs the time for them.
        let early = Draw::between(duration_ns / 20, duration_ns / 2);
        let drawn =
            drawn.map(|it| if it.then.is_empty() { it } else { FaultRule { at: early, ..it } });
        let breaks = self.breaks(&kept, members, duration_ns, sources);
        let unrest = self.unrest(&kept, members, duration_ns, sources);
        let mut rules: Vec<FaultRule> = drawn.chain(breaks).chain(unrest).collect();
        if self.draws(maintenance::FOUND) {
            rules.extend(maintenance::founding(members, duration_ns, sources));
        }
        // Only one fault may repeatedly depose the leader. With two, the cluster would never be available.
        let again =
            rules.iter_mut().rev().filter(|rule| rule.every.is_some() && deposes_leader(rule));
        again.skip(1).for_each(|rule| rule.every = None);
        rules
    }

    /// Returns the fault kinds that this seed may draw, after randomly omitting entire families.
    fn kinds(&self, members: u32, sources: &impl Sources) -> Vec<&'static Kind> {
        let mut kept = Vec::new();
        for (at, family) in fault::FAMILIES.into_iter().enumerate() {
            // Families that share a name are omitted independently; their position distinguishes their streams.
            let before = fault::FAMILIES[..at].iter().filter(|other| other.name == family.name);
            let purpose = format!("swarm family {}", family.name);
            if self.leaves_out(&mut sources.source(&purpose, before.count() as u64)) {
                continue;
            }
            let kinds = fault::all().filter(|(of, _)| std::ptr::eq(*of, family));
            kept.extend(kinds.map(|(_, kind)| kind).filter(|kind| self.fits(kind, members)));
        }
        kept
    }

    fn leaves_out(&self, random: &mut impl Random) -> bool {
        random.between(0, 999) < u64::from(self.left_out_permille)
    }
}

/// Adapts [`Sources`] to [`Keyed`], with one stream per key.
struct Named<'s, S>(&'s S);

impl<S: Sources> Keyed for Named<'_, S> {
    fn between(&mut self, key: &'static str, low: u64, high: u64) -> u64 {
        self.0.source(&format!("swarm {key}"), 0).between(low, high)
    }
}

/// Draws a number from 0 to `most` for the decision `what` about one fault. Each decision has its own stream.
fn draw(sources: &impl Sources, kind: &Kind, what: &str, ordinal: u64, most: u64) -> u64 {
    sources.source(&format!("swarm {} {what}", kind.word), ordinal).between(0, most)
}

#[cfg(test)]
mod tests;
