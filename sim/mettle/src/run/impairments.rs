//! Records what each fault does to a node. A disk fault explains a failure only once the node has run into it.

use mettle_plans::impairment::Impairment::{
    self, Inconsistent, IoError, NoSpace, ReadDamage, Recovering, SlowDisk, Unsettled, Wiped,
};
use mettle_scenarios::fault::{DiskFault, Fault, ImageFault};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::{Run, State};

/// The impairments under which a node may refuse its own files.
pub(super) const DAMAGE: &[Impairment] = &[ReadDamage, Inconsistent];

/// The disk faults of a node, and their effects when they were last counted.
#[derive(Default)]
pub(super) struct DiskFaults {
    /// Each fault, and whether it alters stored data.
    injected: Vec<(FaultId, bool)>,
    errors: u64,
    damaged_reads: u64,
}

fn impairments(fault: &Fault, group: &[Member]) -> Vec<(Member, Impairment)> {
    let mut all = Impairment::of(fault, group);
    all.extend(group.iter().map(|member| (*member, Recovering)).filter(|_| !fault.happens_once()));
    if *fault == Fault::Disk(DiskFault::StalledDisk) {
        all.extend(group.iter().map(|member| (*member, SlowDisk)));
    }
    all
}

impl Run {
    pub(super) fn impair(&self, state: &mut State, planned: &PlannedFault, group: &[Member]) {
        for (member, what) in impairments(&planned.fault, group) {
            state.impairments.impair(member, what, self.world.now_ns());
        }
        if matches!(planned.fault, Fault::Disk(_)) {
            for member in group {
                state
                    .node(*member)
                    .disk
                    .injected
                    .push((FaultId(planned.id), planned.fault.kind().damages));
            }
        }
    }

    /// Ends the impairments of a fault that began at `start_ns`.
    pub(super) fn restore(&self, state: &mut State, planned: &PlannedFault, start_ns: u64) {
        let now_ns = self.world.now_ns();
        for (member, what) in impairments(&planned.fault, &state.affected[&planned.id]) {
            let end_ns = match what {
                // With exponential backoff, the next attempt may be as far away as the fault was long.
                Recovering => now_ns + (now_ns - start_ns) + self.system.rules.recovery_ns,
                SlowDisk => now_ns.max(self.world.disk.effect(FaultId(planned.id)).slow_until_ns),
                _ => now_ns,
            };
            state.impairments.restore(member, what, end_ns);
        }
        for member in state.affected[&planned.id].clone() {
            let errors = self.world.disk.effect_on(member, FaultId(planned.id)).errors;
            if planned.fault.happens_once() && errors > 0 {
                state.impairments.impair(member, Recovering, now_ns);
                state.impairments.restore(
                    member,
                    Recovering,
                    now_ns + self.system.rules.recovery_ns,
                );
            }
        }
        state.service.expect_stale_connections();
    }

    /// Gives the cluster its time to recover from an exit, a join or a change of leader.
    pub(super) fn unsettle(&self, state: &mut State, member: Member) {
        let now_ns = self.world.now_ns();
        state.impairments.impair(member, Unsettled, now_ns);
        state.impairments.restore(member, Unsettled, now_ns + self.system.rules.recovery_ns);
        state.service.expect_stale_connections();
    }

    /// Records the I/O errors and the damage that a node's process has run into.
    pub(super) fn poll_disk(&self, state: &mut State, member: Member) {
        let (disk, mut errors, mut reads) = (&mut state.node(member).disk, 0, 0);
        for &(id, damages) in &disk.injected {
            let effect = self.world.disk.effect_on(member, id);
            errors += effect.errors;
            reads += if damages { effect.damaged_reads } else { 0 };
        }
        let has_error = std::mem::replace(&mut disk.errors, errors) < errors;
        let has_damage = std::mem::replace(&mut disk.damaged_reads, reads) < reads;
        for (what, is_new) in [(IoError, has_error), (ReadDamage, has_damage)] {
            if is_new {
                state.impairments.set_impaired(member, what, true, self.world.now_ns());
            }
        }
    }

    /// Records that a process has continued to work, and so may have copied any damage that it has read.
    pub(super) fn spread_damage(&self, state: &mut State, member: Member) {
        self.poll_disk(state, member);
        let now_ns = self.world.now_ns();
        if state.node(member).disk.damaged_reads > 0
            && state.impairments.is_impaired(member, &[ReadDamage], now_ns)
        {
            state.impairments.set_impaired(member, Inconsistent, true, now_ns);
        }
    }

    /// Ends the impairments of a node's previous process.
    pub(super) fn forget_process(&self, state: &mut State, member: Member) {
        self.poll_disk(state, member);
        if !state.node(member).has_failed_call {
            self.spread_damage(state, member);
        }
        for what in [IoError, ReadDamage] {
            state.impairments.restore(member, what, self.world.now_ns());
        }
    }

    /// An ignored sync does harm only when the power fails.
    pub(super) fn expose_ignored_syncs(&self, member: Member) {
        let mut state = self.state();
        let has_lied =
            |(id, _): &(FaultId, bool)| self.world.disk.effect_on(member, *id).syncs_ignored > 0;
        if state.node(member).disk.injected.iter().any(has_lied) {
            state.impairments.set_impaired(member, Inconsistent, true, self.world.now_ns());
        }
    }

    pub(super) fn disk_replaced(&self, member: Member, fault: &ImageFault) {
        let (state, now_ns) = (&mut *self.state(), self.world.now_ns());
        self.forget_process(state, member);
        let is_wiped = *fault == ImageFault::Wipe;
        state.impairments.set_impaired(member, Inconsistent, !is_wiped, now_ns);
        state.impairments.set_impaired(member, Wiped, is_wiped, now_ns);
    }

    /// Returns whether a node's disk, or a `buggify!` in an engine, explains an error or an exit of its latest process.
    pub(super) fn explains_errors(&self, state: &mut State, member: Member) -> bool {
        self.poll_disk(state, member);
        let since_ns = state.node(member).last_start_ns;
        state.node(member).is_buggified
            || state.impairments.is_impaired(
                member,
                &[IoError, NoSpace, ReadDamage, Inconsistent],
                since_ns,
            )
    }

    /// Returns whether any node explains that calls keep failing. A wiped node may be unable to rejoin its peers.
    pub(super) fn any_explains_errors(&self, state: &mut State) -> bool {
        Member::all(self.plan.members).any(|member| self.explains_errors(state, member))
            || self.plan.members > 1 && state.impairments.is_any_impaired(&[Wiped], 0)
    }
}
