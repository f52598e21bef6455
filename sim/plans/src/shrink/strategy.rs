//! The shrinking strategy: which reductions are tried, and in which order.
//!
//! Reductions that make later runs cheaper come first: the time after the failure, whole groups of faults, bulk removal
//! of operations, and a shorter duration. Individual faults and operations follow, then settings. Rounds repeat until one changes nothing, so the result is 1-minimal:
//! removing any single fault or operation makes the run pass or fail differently.
//!
//! Early rounds cut each run short soon after the failure is expected; the last rounds use full runs. While the plan is
//! still large, reductions are also tried with other seeds, so the result's seed may differ from the original.

use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, Group, Maintenance};

use mettle_scenarios::tape::Step;
use mettle_scenarios::time::{MILLISECOND, SECOND};

use super::part::{
    BackgroundTraffic, Clients, FaultKinds, FaultTimes, Faults, Gaps, LateSteps, RequestOptions,
    Settings, Skipped, Steps, TransactionSteps, UnfiredFaults, UnpinnedFaults, Watches, defaults,
    fault_ids, history_end_ns, idle, is_late, latest_faults, recent, shown_by, sparse, until,
    without,
};
use super::search::{Number, Part, Search, Smallest, Stop};

/// Maximum number of elements removed at once after the first round.
const LATER_PIECES: usize = 4;

/// Above this many operations, operations are removed in bulk before individual faults are tried.
const BUSY: usize = 500;

/// Lengths of the time window before the failure whose operations are retained (ns), in the order tried. A failure
/// often needs only the most recent operations, or none. The last window covers the whole run.
const RECENT_NS: [u64; 6] = [0, SECOND, 2 * SECOND, 4 * SECOND, 8 * SECOND, u64::MAX];

/// Other seeds are tried only while the plan has more faults or operations than this. Smaller plans are readable.
const READABLE_FAULTS: usize = 3;
const READABLE_STEPS: usize = 12;

/// A plan with more faults than this was drawn by a swarm, and most of them only shift its timing.
const MANY_FAULTS: usize = 8;

/// Number of seeds with which each reduction is tried while the plan is still large.
const SEEDS: usize = 8;

/// The same for the first removals of whole groups of faults.
const GROUP_SEEDS: usize = 3;

/// The numbers of faults before the failure that are tried alone, in that order.
const LATEST_FAULTS: [usize; 3] = [2, 5, 12];

/// Time that a truncated run continues after the failure is expected (ns).
const GRACE_NS: u64 = SECOND;

/// The same for a failure after the history, whose time also depends on how long the cluster takes to converge.
const LATE_GRACE_NS: u64 = 3 * SECOND;

/// The durations of idle traffic that are tried for a failure after the traffic. Users take a while to set up.
const IDLE_NS: [u64; 2] = [DURATION.least, 2 * SECOND];

/// The converge deadline is lowered only if the converge phase takes longer than this (ns).
pub const LONG_CONVERGE_NS: u64 = 10 * SECOND;

/// Duration of traffic and faults. A failure detected at some time usually recurs if the traffic ends at that time.
const DURATION: Number = Number {
    least: 100 * MILLISECOND,
    get: |plan| plan.duration_ns,
    set: |plan, duration_ns| Some(until(plan, duration_ns)),
    hint: |smallest| shown_by(smallest),
};

const CONVERGE: Number = Number {
    least: 3 * SECOND,
    get: |plan| plan.converge_ns,
    set: |plan, converge_ns| Some(Plan { converge_ns, ..plan.clone() }),
    hint: |_| None,
};

const MEMBERS: Number = Number {
    least: 1,
    get: |plan| plan.members.into(),
    set: |plan, number| members(plan, number as u32),
    hint: |_| Some(3),
};

const CLIENTS: Number = Number {
    least: 1,
    get: |plan| plan.traffic.clients,
    set: |plan, clients| {
        let mut plan = plan.clone();
        plan.traffic.clients = clients;
        last_client(&plan).is_none_or(|most| most <= clients).then_some(plan)
    },
    hint: |smallest| last_client(&smallest.plan),
};

/// Returns the highest number of a client of keys that has a recorded operation.
fn last_client(plan: &Plan) -> Option<u64> {
    let steps = plan.tape.iter().flat_map(|tape| &tape.steps);
    steps.filter(|step| step.is_of_keys()).map(|step| step.name.client.into()).max()
}

const KEYS: Number = Number {
    least: 1,
    get: |plan| plan.traffic.keys,
    set: |plan, keys| {
        let mut plan = plan.clone();
        plan.traffic.keys = keys;
        let hot = &mut plan.traffic.key_space.hot_keys;
        *hot = (*hot).min(keys);
        Some(plan)
    },
    hint: |_| None,
};

const WATCHERS: Number = Number {
    least: 0,
    get: |plan| plan.traffic.watchers,
    set: |plan, watchers| {
        let mut plan = plan.clone();
        plan.traffic.watchers = watchers;
        Some(plan)
    },
    hint: |_| None,
};

/// Shrinks the search's plan until no reduction preserves the failure.
pub fn shrink(search: &mut Search<'_>, bucket: &Bucket) -> Result<(), Stop> {
    if search.smallest.found.at_ns.is_none() {
        return settle(search, bucket);
    }
    // A `service.*` violation has its request's start time, but is detected only when the request ends.
    let is_service = bucket.checker.starts_with("service.");
    let waits_ns = if is_service { search.smallest.plan.traffic.deadline_ns + SECOND } else { 0 };
    let Smallest { plan, found } = &search.smallest;
    let follows_traffic = found.at_ns > Some(plan.duration_ns);
    let grace_ns = if is_late(found) { LATE_GRACE_NS } else { GRACE_NS };
    search.cut_runs_short(grace_ns + waits_ns);
    if follows_traffic {
        isolate(search)?;
    }
    if Faults.count(&search.smallest) > MANY_FAULTS {
        search.take(1, |from, _| without_distant_traffic(from))?;
        simplify(search)?;
    }
    let is_shorter = search.take(1, |from, _| recent(from, u64::MAX))?.is_some();
    if !is_shorter && !search.still_fails()? {
        // The check needs a full run, so it would seem to pass for every candidate.
        search.make_runs_whole()?;
        return settle(search, bucket);
    }
    remove_fault_groups(search)?;
    settle(search, bucket)?;
    let left = search.smallest.plan.clone();
    search.make_runs_whole()?;
    rounds(search, bucket, if search.smallest.plan == left { LATER_PIECES } else { usize::MAX })
}

/// Removes what precedes a failure after the traffic. The random choices of the later phases do not depend on it.
fn isolate(search: &mut Search<'_>) -> Result<(), Stop> {
    let is_idle = search.take(IDLE_NS.len(), |from, place| idle(from, IDLE_NS[place]))?.is_some();
    if !is_idle {
        search.take(1, |from, _| LateSteps.without(from, 0..0))?;
    }
    search.thin(&LateSteps, usize::MAX)?;
    if is_idle {
        search.clear(&BackgroundTraffic)?;
        search.lower(MEMBERS)?;
    }
    Ok(())
}

/// Ends the traffic at twice the time of the failure, if that is in its first half. Otherwise the candidates of
/// [`simplify`] would each run to the end.
fn without_distant_traffic(from: &Smallest) -> Option<Plan> {
    let end_ns = 2 * shown_by(from)?.max(SECOND);
    (end_ns < from.plan.duration_ns).then(|| until(&from.plan, end_ns))
}

/// Tries the plan without faults, or with only the maintenance actions. This comes before the traffic is cut at the
/// failure, because with other timing a later operation may fail instead.
fn simplify(search: &mut Search<'_>) -> Result<(), Stop> {
    let calm = |from: &Smallest, place| {
        let kept = from
            .plan
            .faults
            .iter()
            .filter(|it| place > 0 && matches!(it.fault, Fault::Maintenance(_)));
        let mut ids = fault_ids(&from.plan);
        ids.retain(|id| kept.clone().all(|it| it.id != *id));
        Some(without(&from.plan, &ids))
    };
    if search.with_seeds(2, |search| search.take(2, calm))?.is_some() {
        // The failure does not depend on exact timing, so first remove what makes a run expensive.
        search.take(2, |from, place| one_workload(&from.plan, place == 0))?;
        search.take(2, |from, place| without_role(&from.plan, place == 0))?;
        search.lower(MEMBERS)?;
        search.thin(&BackgroundTraffic, 1)?;
    }
    Ok(())
}

/// Removes most faults with few runs: the early ones, whole kinds, and then large groups. A removal that fails is tried
/// with another seed, because it may only have shifted the timing.
fn remove_fault_groups(search: &mut Search<'_>) -> Result<(), Stop> {
    let has_many = |search: &Search<'_>| Faults.count(&search.smallest) > READABLE_FAULTS;
    if !has_many(search) {
        return Ok(());
    }
    search.clear(&UnfiredFaults)?;
    let latest = |from: &Smallest, place: usize| {
        let kept = LATEST_FAULTS[place];
        (2 * kept <= Faults.count(from)).then(|| latest_faults(from, kept))
    };
    search.take(LATEST_FAULTS.len(), latest)?;
    for seeds in [1, GROUP_SEEDS] {
        if has_many(search) {
            search.with_seeds(seeds, |search| search.thin_once(&FaultKinds))?;
        }
        if has_many(search) {
            search.with_seeds(seeds, |search| search.thin_roughly(&Faults))?;
        }
    }
    // The time before the first remaining fault makes every later run slow.
    search.take(1, |from, _| recent(from, u64::MAX))?;
    search.clear(&Gaps)
}

/// Runs rounds of reductions. While the plan is still large, tries other seeds and repeats.
fn settle(search: &mut Search<'_>, bucket: &Bucket) -> Result<(), Stop> {
    rounds(search, bucket, usize::MAX)?;
    loop {
        let before = search.smallest.plan.clone();
        for (part, readable) in [(&Faults as &dyn Part, READABLE_FAULTS), (&Steps, READABLE_STEPS)]
        {
            if part.count(&search.smallest) > readable {
                search.with_seeds(SEEDS, |search| search.thin_roughly(part))?;
            }
        }
        if search.smallest.plan == before {
            return Ok(());
        }
        rounds(search, bucket, usize::MAX)?;
    }
}

/// Repeats all reductions until the plan stops changing. The first round removes up to `most` elements at once.
fn rounds(search: &mut Search<'_>, bucket: &Bucket, mut most: usize) -> Result<(), Stop> {
    let settings = Settings { defaults: defaults(search.smallest.plan.seed) };
    loop {
        let before = search.smallest.plan.clone();
        search.take(2, |from, place| one_workload(&from.plan, place == 0))?;
        remove_in_bulk(search)?;
        search.lower(DURATION)?;
        search.clear(&Steps)?;
        search.clear(&Watches)?;
        if bucket.checker != "converge" && takes_long(&search.smallest) {
            search.lower(CONVERGE)?;
        }
        search.thin(&UnfiredFaults, most)?;
        search.thin(&UnpinnedFaults, most)?;
        search.thin(&Faults, most)?;
        search.thin(&LateSteps, most)?;
        search.thin(&Clients, most)?;
        search.thin(&Steps, most)?;
        search.thin(&TransactionSteps, most)?;
        search.thin(&Watches, most)?;
        search.thin(&Skipped, most)?;
        search.thin(&BackgroundTraffic, most)?;
        search.take(2, |from, place| without_role(&from.plan, place == 0))?;
        for number in [MEMBERS, CLIENTS, WATCHERS] {
            search.lower(number)?;
        }
        search.thin(&settings, most)?;
        if Steps.count(&search.smallest) <= READABLE_STEPS {
            search.thin(&RequestOptions, most)?;
        }
        if search.smallest.plan.tape.is_none() {
            search.lower(KEYS)?;
        }
        search.thin(&Gaps, most)?;
        search.thin(&FaultTimes, most)?;
        if search.smallest.plan == before {
            return Ok(());
        }
        most = LATER_PIECES;
    }
}

/// Removes operations in bulk, using few runs, until at most [`BUSY`] remain or no progress is made.
fn remove_in_bulk(search: &mut Search<'_>) -> Result<(), Stop> {
    loop {
        let before = Steps.count(&search.smallest);
        if before <= BUSY {
            return Ok(());
        }
        search.take(RECENT_NS.len(), |from, place| recent(from, RECENT_NS[place]))?;
        search.clear(&Faults)?;
        search.clear(&Watches)?;
        if Steps.count(&search.smallest) <= BUSY {
            return Ok(());
        }
        // A run with few operations is about ten times cheaper, so first try such runs with many seeds.
        let calmer = |from: &Smallest, place| match place {
            0 => recent(from, SECOND),
            _ => sparse(from, BUSY / 2),
        };
        if search.with_seeds(2 * SEEDS, |search| search.take(2, calmer))?.is_some() {
            continue;
        }
        search.thin_roughly(&Clients)?;
        search.thin_roughly(&Steps)?;
        if Steps.count(&search.smallest) == before {
            return Ok(());
        }
    }
}

fn takes_long(smallest: &Smallest) -> bool {
    let Smallest { plan, found } = smallest;
    history_end_ns(found).unwrap_or(found.end_ns) > plan.duration_ns + LONG_CONVERGE_NS
}

/// Returns the plan for a smaller cluster, if possible. Requests to removed members move to the remaining ones.
fn members(plan: &Plan, members: u32) -> Option<Plan> {
    let is_gone = |group: Group| matches!(group, Group::Member(number) if number > members && !group.is_client());
    let mut groups = plan.faults.iter().flat_map(|fault| fault.target.groups());
    let planted = plan.plants.iter().filter_map(|plant| plant.member);
    let voters = members.saturating_sub(plan.cluster.replicas as u32);
    // A system that was tested with an odd number of voters need not support an even one.
    let becomes_even = voters.is_multiple_of(2) && !plan.voters().is_multiple_of(2);
    if u64::from(voters) <= plan.cluster.arbiter
        || becomes_even
        || groups.any(is_gone)
        || planted.max().is_some_and(|member| member > members)
    {
        return None;
    }
    let mut plan = Plan { members, ..plan.clone() };
    for planned in &mut plan.faults {
        if let Fault::Maintenance(Maintenance::Found { founders }) = &mut planned.fault {
            *founders = voters.min(*founders);
        }
    }
    if let Some(tape) = &mut plan.tape {
        tape.move_to(members);
    }
    Some(plan)
}

/// Returns the plan with its arbiter, or else its read replicas, turned into ordinary members.
fn without_role(plan: &Plan, arbiter: bool) -> Option<Plan> {
    let mut plan = plan.clone();
    let count = if arbiter { &mut plan.cluster.arbiter } else { &mut plan.cluster.replicas };
    (std::mem::take(count) > 0).then_some(plan)
}

/// Returns the plan with only its operations on permissions and locks, or only the others, if it has the former.
fn one_workload(plan: &Plan, access: bool) -> Option<Plan> {
    let mut plan = plan.clone();
    let tape = plan.tape.as_mut().filter(|tape| tape.steps.iter().any(Step::is_access))?;
    tape.steps.retain(|step| step.is_access() == access);
    Some(plan)
}
