//! The setup phase, which has no faults and ends with all disks synced.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use mettle_scenarios::Plan;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::disk::{Caller, IoMode};
use mettle_world::member::Member;

use super::Run;
use super::lanes::Traffic;
use crate::job::Job;
use crate::schedule::delay;
use crate::script::Phase;
use crate::{branch, holds};

/// The time that a node without a readiness test gets to start, before the setup calls them (ns).
pub(super) const START_NS: u64 = SECOND;

/// The time that the programs of the clients get to start, within a boot that several runs share (ns).
const CLIENT_START_NS: u64 = SECOND / 4;

/// The plan of a run. During a boot it has only what that may know, and then its times count from the end of the boot.
/// A copy of a later snapshot gets other faults.
pub(super) struct Timetable {
    plan: Plan,
    next: OnceLock<Box<Timetable>>,
}

impl Timetable {
    pub(super) fn new(plan: Plan) -> Timetable {
        Timetable { plan, next: OnceLock::new() }
    }

    fn latest(&self) -> &Timetable {
        self.next.get().map_or(self, |next| next.latest())
    }

    /// Goes on with the plan of a job, whose traffic begins at `origin_ns`.
    pub(super) fn adopt(&self, job: &Job, origin_ns: u64) {
        let mut plan = holds::without(&job.plan);
        delay(&mut plan, origin_ns);
        self.latest().next.get_or_init(|| Timetable::new(plan).into());
    }
}

impl Deref for Timetable {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.latest().plan
    }
}

impl Run {
    /// Returns the time at which the traffic begins (ns) and the job that has it, unless the setup fails.
    pub(super) async fn set_up(&self) -> Option<(u64, Arc<Job>)> {
        if self.system.roles().iter().any(|role| role.ready.is_none() && !role.joins_later()) {
            self.until(START_NS, |_| false).await;
        }
        self.await_readiness().await;
        self.await_services().await;
        self.await_setup_complete().await;
        self.run_in_order(Phase::Setup).await;
        if self.plan.boot.is_some() && self.state().findings.is_empty() {
            self.start_client_programs();
            self.until(self.world.now_ns() + CLIENT_START_NS, |_| false).await;
        }
        if !self.state().findings.is_empty() {
            return None;
        }
        let synced = Member::all(self.plan.members).map(|member| self.sync_disk(member));
        let origin_ns = synced.max()?.next_multiple_of(MILLISECOND);
        self.until(origin_ns, |_| false).await;
        let job = branch::end_boot();
        self.plan.adopt(&job, origin_ns);
        let traffic = Traffic::new(&self.plan, &self.system);
        self.state().traffic = traffic;
        Some((origin_ns, job))
    }

    /// Returns when everything that is on the disk now will be durable (ns).
    fn sync_disk(&self, member: Member) -> u64 {
        let disks = &self.world.disk;
        if !disks.is_running(member) {
            let image = disks.copy(member);
            disks.with(member, |volume, now_ns| volume.roll_back(now_ns, &image));
            return self.world.now_ns();
        }
        let synced = disks.with(member, |volume, now_ns| {
            let incarnation = (0..u64::MAX).find(|it| volume.admits(*it)).expect("a process runs");
            volume.sync_all(Caller { now_ns, incarnation, mode: IoMode::Waiting }, false)
        });
        synced.result.expect("no fault precedes the setup");
        synced.due_ns
    }
}
