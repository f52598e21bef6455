//! Decides which operator actions and faults may start a new epoch (a history that lacks some acknowledged writes), and which
//! writes must survive into it.
//!
//! A restore and `--force-new-cluster` always may. A wipe, an old copy or a damaged WAL may only if the members that lack a
//! write can form a quorum. Even then the write must survive if a *witness*, a member that holds it, stayed reachable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use mettle_checker::epochs::{Reset, Start};
use mettle_checker::history::Blob;
use mettle_excuses::table::STALE_TOKEN;
use mettle_observe::model::{Impairment, Machine, Model};
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::copies::{LastCopies, committed};
use super::markers::{Markers, key};
use super::outsiders;
use crate::action::operator::oracle::Directory;
use crate::context::RunContext;

/// Window before an action in which a witness must have acknowledged a write, and no fault may be active (ns).
const BEFORE_NS: u64 = 3 * SECOND;
/// Time that a witness needs, after the affected members restart, to stop them or bring them up to date (ns).
const AFTER_NS: u64 = 6 * SECOND;

/// Records that a member has lost durable state, because its directory is new or was replaced.
#[derive(Clone, Copy, Debug)]
pub(super) struct Amnesia {
    since_ns: u64,
    /// A lower bound on the number of voters in the directory's member list. `None` for a new directory.
    voters: Option<usize>,
    /// The worst that the directory can be. An old copy may lack a WAL.
    pub(super) directory: Directory,
}

impl Amnesia {
    const FOUNDER: Amnesia = Amnesia { since_ns: 0, voters: None, directory: Directory::New };
}

/// What was known of a directory when it was copied.
#[derive(Clone, Copy)]
pub(in crate::action) struct Origin {
    at_ns: u64,
    /// A lower bound on the number of voters in it.
    voters: usize,
    /// How many actions may have begun another history before it, unless its own history is in doubt.
    resets: Option<usize>,
}

#[derive(Clone)]
pub(super) struct Exposure {
    reset: Reset,
    witnessed: Option<Witnessed>,
}

/// Writes that must survive an action because a witness holds them, unless another fault occurs at about that time.
#[derive(Clone)]
struct Witnessed {
    writes: Vec<Blob>,
    action: Option<u32>,
    until_ns: u64,
    /// The members that run on an old copy of their data directory. They must catch up before `until_ns`.
    copies: Vec<Member>,
    /// All members that have lost durable state.
    amnesiacs: Vec<Member>,
}

/// Tracks what each member may have lost. The operator and the faults that damage disks report to it.
#[derive(Clone)]
pub(super) struct DataTracker {
    pub(super) run: RunContext,
    pub(super) markers: Arc<Markers>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) amnesia: BTreeMap<Member, Amnesia>,
    pub(super) copies: LastCopies,
}

impl DataTracker {
    pub(super) fn of(run: &RunContext) -> DataTracker {
        let founders = run.model().members().into_iter().map(|it| (it, Amnesia::FOUNDER));
        let state = || Mutex::new(State { amnesia: founders.collect(), ..State::default() });
        DataTracker {
            run: run.clone(),
            markers: Markers::of(run),
            state: run.model().shared(state),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    pub(super) fn model(&self) -> &Model {
        self.run.model()
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.run.now_ns()
    }

    /// Records that a member may have lost durable state.
    pub(super) fn forget(&self, member: Member, directory: Directory, voters: Option<usize>) {
        self.state().amnesia.insert(member, Amnesia { since_ns: self.now_ns(), voters, directory });
        // It may now join an outsider.
        if self.model().is_outside(member) || outsiders::exist(&self.run) {
            outsiders::separate(&self.run, &[member], true);
        }
        // If this member was forced into a new cluster but has not served yet, its writes need not survive.
        let pending = |reset: &&mut Reset| {
            reset.member == Some(member.into())
                && self.markers.served_since(member, reset.at_ns).is_none()
        };
        let mut exposures = std::mem::take(&mut self.markers.state().exposures);
        for reset in exposures.iter_mut().map(|exposure| &mut exposure.reset).filter(pending) {
            (reset.member, reset.start) = (None, Start::Keeping(BTreeSet::new()));
        }
        self.markers.state().exposures = exposures;
    }

    pub(super) fn origin(&self, member: Member) -> Origin {
        let resets = (!self.has_lost_data()).then(|| self.markers.state().exposures.len());
        Origin { at_ns: self.now_ns(), voters: self.fewest_voters(member), resets }
    }

    /// Records that a member's directory is now an old copy.
    pub(super) fn note_old_copy(&self, member: Member, origin: Origin) {
        self.run.cluster.set_old_copy(member, true);
        self.forget(member, Directory::WalLost, Some(origin.voters));
        let resets = self.markers.state().exposures.len();
        let is_other_member =
            self.model().is_impaired(member, &[Impairment::ChangingMembership], origin.at_ns);
        if origin.resets != Some(resets) || is_other_member {
            self.markers.doubt(&self.run);
        }
    }

    pub(super) fn amnesia(&self, member: Member) -> Option<Amnesia> {
        let amnesia = self.state().amnesia.get(&member).copied();
        let has_founded = |it: &Amnesia| {
            it.since_ns == 0
                && self.run.capabilities().recovers_stored_writes
                && self.run.observer.holds_a_log(member)
        };
        amnesia.filter(|it| {
            self.markers.served_since(member, it.since_ns).is_none() && !has_founded(it)
        })
    }

    /// Returns the open epoch, if a member's directory is known to belong to it.
    pub(super) fn epoch_of(&self, member: Member) -> Option<usize> {
        let is_known = self.amnesia(member).is_none() && !self.model().is_outside(member);
        self.model().open_epoch().filter(|_| is_known)
    }

    /// Returns whether a member is in the middle of a rejoin, which voids its old WAL even if that reappears intact.
    pub(super) fn is_rejoining(&self, member: Member) -> bool {
        self.run.observer.rejoin_proposed(member).is_some_and(|proposed_ns| {
            self.state().amnesia.get(&member).is_none_or(|it| it.since_ns <= proposed_ns)
                && self.markers.served_since(member, proposed_ns).is_none()
        })
    }

    fn voters(&self) -> usize {
        self.model().listed_voters().len()
    }

    /// Returns whether an action may have lost data, and the cluster has not been whole since.
    pub(super) fn has_lost_data(&self) -> bool {
        self.markers.has_doubts() && !self.markers.state().exposures.is_empty()
    }

    /// Returns a lower bound on the number of voters in a member's configuration: the smallest size of the cluster
    /// since shortly before the member last served.
    pub(super) fn fewest_voters(&self, member: Member) -> usize {
        let last = self.markers.acks().into_iter().rfind(|ack| ack.member == member);
        let last_ns = last.map_or(0, |ack| ack.call_ns);
        let fewest =
            self.model().fewest_voters(last_ns.saturating_sub(BEFORE_NS)).min(self.voters());
        let put_back = self.amnesia(member).and_then(|amnesia| amnesia.voters);
        // Once an action may have lost data, the member may be in a different cluster than the operator assumes.
        if self.has_lost_data() { 1 } else { put_back.map_or(fewest, |it| it.min(fewest)) }
    }

    fn expose(
        &self,
        start: Start,
        member: Option<Member>,
        overlaps: bool,
        witnessed: Option<Witnessed>,
    ) {
        let accounts = self.run.recorder.accounts();
        if accounts.may_be_enabled()
            && crate::excuse::deviation(self.run.model(), &STALE_TOKEN, "token of a lost history")
        {
            accounts.root.renew();
            accounts.app.renew();
        }
        let overlaps = overlaps || self.markers.has_doubts();
        let reset = Reset { at_ns: self.now_ns(), start, member: member.map(u64::from), overlaps };
        self.markers.state().exposures.push(Exposure { reset, witnessed });
        self.markers.doubt(&self.run);
    }

    pub(super) fn expose_forced(&self, member: Member) {
        let held = self.held_by(member);
        let acks = self.markers.acks().into_iter().filter(|ack| held.contains(&ack.number));
        let kept = acks.map(|ack| key(ack.number)).collect();
        outsiders::separate(&self.run, &[member], true);
        self.expose(Start::Keeping(kept), Some(member), true, None);
    }

    /// Records a restore. `overlaps` means that the old and new voters differ, so both clusters can have a quorum.
    pub(super) fn expose_restored(&self, group: &[Member], saved: Vec<Blob>, overlaps: bool) {
        let is_lagging = |member: &Member| self.fewest_voters(*member) < self.voters();
        let in_service = self.model().machines(|it| it.is_enabled);
        let overlaps = overlaps || in_service.iter().chain(group).any(is_lagging);
        self.expose(Start::Snapshot(saved), None, overlaps, None);
    }

    /// Records that a member without data may join an unrelated cluster.
    pub(super) fn expose_unrelated(&self, member: Member) {
        outsiders::separate(&self.run, &[member], false);
        self.expose(Start::Keeping(BTreeSet::new()), None, true, None);
    }

    /// Records the data loss that is permitted after `action`, or else a fault, has changed the directories of `group`.
    /// They start after `delay_ns`.
    pub(super) fn assess(&self, group: &[Member], action: Option<u32>, delay_ns: u64) {
        let amnesiacs: BTreeMap<_, _> = Member::all(self.run.spec.members)
            .filter_map(|it| Some((it, self.amnesia(it)?)))
            .collect();
        let is_amnesiac = |member: &Member| amnesiacs.contains_key(member);
        let (model, voters) = (self.model().clone(), self.model().listed_voters());
        let forced: Vec<_> =
            group.iter().copied().filter(|it| model.machine(*it).flags.force).collect();
        for member in forced {
            self.expose_forced(member);
        }
        let quorum = |(member, amnesia): (&Member, &Amnesia)| {
            let flags = model.machine(*member).flags;
            let founders = if flags.existing { self.voters() } else { flags.cluster.len() };
            amnesia.voters.unwrap_or(usize::MAX).min(founders.max(1)) / 2 + 1
        };
        let Some(quorum) = amnesiacs.iter().map(quorum).min().filter(|_| !group.is_empty()) else {
            return;
        };
        let copies: Vec<_> =
            amnesiacs.iter().filter(|(_, it)| it.voters.is_some()).map(|(it, _)| *it).collect();
        // Intact members detect an empty directory, but may form a quorum with an old copy.
        let accomplices = Member::all(self.run.spec.members).filter(|member| {
            is_amnesiac(member) || !copies.is_empty() && model.machine(*member).listed.is_some()
        });
        let held: Vec<_> = accomplices.map(|member| self.held_by(member)).collect();
        let acks = self.markers.acks();
        let is_kept =
            |number: &u32| held.iter().filter(|held| !held.contains(number)).count() < quorum;
        let kept: BTreeSet<_> =
            acks.iter().map(|ack| ack.number).filter(is_kept).map(key).collect();
        let (now_ns, running) = (self.now_ns(), self.run.cluster.running());
        let is_witness = |member: &&Member| {
            running.contains(member)
                && !is_amnesiac(member)
                && self.markers.served_since(**member, now_ns.saturating_sub(BEFORE_NS)).is_some()
        };
        if kept.len() == acks.len() && amnesiacs.len() < quorum {
            // Markers only sample the log. A voter that is no witness may lack later entries, and fork the history
            // with an old copy. No marker may be lost, but a member may end up outside the cluster.
            if !copies.is_empty() && voters.iter().filter(|it| !is_witness(it)).count() >= quorum {
                self.markers.doubt(&self.run);
            }
            return;
        }
        // A witness connects only to the peer URLs in its own member list.
        let is_listed =
            |Machine { listed, flags, .. }| listed.is_some_and(|it| it.url == flags.peer_url);
        let is_plain =
            !self.has_lost_data() && amnesiacs.keys().all(|it| is_listed(model.machine(*it)));
        let witnesses = voters.iter().filter(|it| is_plain && is_witness(it));
        let held = witnesses.flat_map(|member| committed(&self.held_by(*member), &acks));
        let (writes, until_ns) = (held.map(key).collect(), now_ns + delay_ns + AFTER_NS);
        let witnessed = Witnessed {
            writes,
            action,
            until_ns,
            copies,
            amnesiacs: amnesiacs.keys().copied().collect(),
        };
        let exposed = amnesiacs
            .keys()
            .copied()
            .filter(|it| group.contains(it) || model.machine(*it).is_enabled);
        outsiders::separate(&self.run, &exposed.collect::<Vec<_>>(), true);
        // Each disjoint quorum can start its own epoch, for example each empty member whose flags list only itself.
        for _ in 0..(group.len() / quorum).max(1) {
            self.expose(Start::Keeping(kept.clone()), None, true, Some(witnessed.clone()));
        }
    }
}

/// Returns the resets. A witness's writes must survive if no other action disturbed it and the old copies caught up, or
/// if it has told the others of their loss.
pub(super) fn resets(run: &RunContext, markers: &Markers) -> Vec<Reset> {
    let (exposures, spans) = (markers.state().exposures.clone(), run.ledger.spans());
    let reset = |Exposure { mut reset, witnessed }| {
        if let (
            Start::Keeping(kept),
            Some(Witnessed { writes, action, until_ns, copies, amnesiacs }),
        ) = (&mut reset.start, witnessed)
        {
            let mut others =
                spans.iter().filter(|it| Some(it.id) != action && it.start_ns < until_ns);
            let is_disturbed =
                others.any(|it| it.end_ns.is_none_or(|ns| ns + BEFORE_NS > reset.at_ns));
            let has_caught_up =
                |it| markers.served_since(it, reset.at_ns).is_some_and(|ns| ns < until_ns);
            if !is_disturbed && copies.into_iter().all(has_caught_up)
                || know_of_loss(run, markers, &amnesiacs, reset.at_ns)
            {
                kept.extend(writes);
            }
        }
        reset
    };
    exposures.into_iter().map(reset).collect()
}

/// Returns whether all of `group` have recorded the loss that they had at `since_ns`, before it could do any harm. No
/// crash or partition excuses forgetting it. Only damage to that record does.
fn know_of_loss(run: &RunContext, markers: &Markers, group: &[Member], since_ns: u64) -> bool {
    const TOLD: [&str; 3] = ["rejects this member", "already knows this member", "consensus: "];
    let exits = run.cluster.exits();
    let learnt_ns = |member: &Member| {
        let exit =
            exits.iter().find(|exit| exit.member == u32::from(*member) && exit.at_ns > since_ns)?;
        TOLD.iter().any(|words| exit.reason.contains(words)).then_some(exit.at_ns)
    };
    let Some(times) = group.iter().map(learnt_ns).collect::<Option<Vec<_>>>() else { return false };
    let unaware = since_ns..times.into_iter().max().unwrap_or(since_ns);
    let damage = [Impairment::Damaged, Impairment::FaultyDisk];
    !markers.acks().iter().any(|ack| unaware.contains(&ack.call_ns))
        && !run.observer.has_elected(&unaware)
        && !run.model().is_any_impaired(&damage, since_ns.saturating_sub(BEFORE_NS))
}
