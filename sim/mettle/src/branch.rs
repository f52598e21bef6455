//! Gives a run the later parts of its job: its plan at the end of the boot, and its fork at the fork's time. Faults
//! too are learned only when they are [needed](crate::schedule::needed_ns).
//!
//! Until then a run cannot depend on them. So it can be kept as a snapshot at any moment, and each copy of that can
//! continue with another job. A run from the start learns the same things at the same moments, and is the same run.

#[cfg_attr(not(target_arch = "x86_64"), path = "branch/unsupported.rs")]
mod server;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use mettle_libc::RealTimeLimit;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::{DiskSettings, Traffic};
use mettle_sweep::child::NOTICE;
use mettle_world::stream::{LateSeeds, Streams};

use crate::holds;
use crate::job::{Job, SnapshotAt};
use crate::script::Phase;
use crate::system::System;

static JOB: Mutex<Option<Arc<Job>>> = Mutex::new(None);
static LATE_SEEDS: LateSeeds = LateSeeds::none();

/// Returns the job that this process now performs.
pub(crate) fn job() -> Arc<Job> {
    JOB.lock().unwrap_or_else(PoisonError::into_inner).clone().expect("the process has a job")
}

/// Makes a job that of this process.
pub(crate) fn adopt(job: Job) {
    let (snapshot, fork) = (job.snapshot, job.fork);
    *JOB.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(job));
    if let Some(SnapshotAt::Before(at_ns)) = snapshot.map(|it| it.moment) {
        mettle_libc::before_time(at_ns, server::serve);
    } else if let Some(fork) = fork {
        mettle_libc::before_time(fork.at_ns, || {
            LATE_SEEDS.set_fork(self::job().fork.expect("the job has a fork"));
        });
    }
}

pub(crate) fn streams(plan: &Plan) -> Streams {
    Streams::with_late(plan.seed, &LATE_SEEDS)
}

/// Returns whether a run's traffic and faults wait for its nodes. Otherwise they begin with the first start.
pub(crate) fn has_boot(plan: &Plan, system: &System) -> bool {
    plan.boot.is_some()
        || system.scripts_of(Phase::Setup).next().is_some()
        || system.roles().iter().any(|role| role.ready.is_some() || role.service.is_some())
}

/// Returns all that the boot may know of a plan.
pub(crate) fn boot_part(plan: &Plan) -> Plan {
    Plan {
        seed: plan.boot.map_or(plan.seed, |boot| boot.seed),
        converge_ns: plan.boot.map_or(plan.converge_ns, |boot| boot.within_ns),
        disk: DiskSettings {
            unsynced: DiskSettings::<u64>::default().unsynced,
            ..plan.disk.clone()
        },
        traffic: Traffic { deadline_ns: plan.traffic.deadline_ns, ..Traffic::default() },
        faults: holds::of_boot(plan),
        duration_ns: 0,
        focus: None,
        tape: None,
        dropped: Vec::new(),
        directed_tests: None,
        floor: mettle_scenarios::settings::Floor::default(),
        cluster: mettle_scenarios::settings::ClusterSettings::default(),
        limits: mettle_scenarios::settings::LimitSettings::default(),
        service: mettle_scenarios::settings::ServiceSettings::default(),
        ..plan.clone()
    }
}

/// Returns the job with which the run goes on after its boot.
pub(crate) fn end_boot() -> Arc<Job> {
    if job().snapshot.is_some_and(|it| it.moment == SnapshotAt::EndOfBoot) {
        server::serve();
    }
    let job = job();
    if job.plan.boot.is_some() {
        LATE_SEEDS.end_boot(job.plan.seed);
    }
    job
}

/// Returns the limit of real time for a job, which each copy of a snapshot sets again.
pub(crate) fn real_time_limit(job: &Job) -> RealTimeLimit {
    let remedy = if job.rules.settings.is_some() {
        "`--max-run-seconds` raises the limit"
    } else {
        "`.real_time_limit()` raises the limit"
    };
    let prefix = format!("{NOTICE}seed {} is slow: ", job.plan.seed);
    RealTimeLimit { limit: Duration::from_nanos(job.rules.real_time_limit_ns()), prefix, remedy }
}
