//! The order in which a plan is made smaller.
//!
//! What makes every further run cheaper comes first: the operations of a busy run, and time. Then
//! faults and operations one by one, then settings. It goes round until a whole round changes nothing.
//! So in the end the run passes, or fails in another way, without any single fault and without any
//! single operation that is left.
//!
//! The first rounds cut each run short soon after its failure is due. The last ones make whole runs.
//! Where much is left, changes are tried with other seeds too: the smallest run may have another seed than the first.

use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::Group;
use mettle_scenarios::time::{MILLISECOND, SECOND};

use super::part::{
    Clients, FaultTimes, Faults, Gaps, Habits, IdleFaults, OpenWords, Settings, Skipped, Steps,
    Watches, recent, shown_by, sparse, until, usual,
};
use super::search::{Number, Part, Search, Smallest, Stop};

/// How many elements are taken away at a time at most, after the first round.
const LATER_PIECES: usize = 4;

/// A run with more operations is busy: most of them go before the faults.
const BUSY: usize = 500;

/// The last moments before the failure showed (ns): often it needs no operation before these, or none at
/// all. The longest is the whole run up to there.
const RECENT_NS: [u64; 6] = [0, SECOND, 2 * SECOND, 4 * SECOND, 8 * SECOND, u64::MAX];

/// So many faults and operations are read at a glance. Other seeds are tried only for more.
const READABLE_FAULTS: usize = 3;
const READABLE_STEPS: usize = 12;

/// With so many seeds a change is tried then.
const SEEDS: usize = 8;

/// A run that is cut short goes on for so long after its failure is due (ns).
const GRACE_NS: u64 = SECOND;

/// A converge phase that takes longer is worth a shorter deadline.
pub(super) const LONG_CONVERGE_NS: u64 = 10 * SECOND;

/// How long traffic and faults go on. What a run shows at a time it shows as well when it ends then.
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
        let steps = plan.tape.iter().flat_map(|tape| &tape.steps);
        let most = steps.map(|step| u64::from(step.name.client)).max();
        most.is_none_or(|most| most <= clients).then_some(plan)
    },
    hint: |smallest| {
        let steps = smallest.plan.tape.iter().flat_map(|tape| &tape.steps);
        steps.map(|step| u64::from(step.name.client)).max()
    },
};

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

/// Makes the plan of a search as small as it gets.
pub(super) fn shrink(search: &mut Search<'_>, bucket: &Bucket) -> Result<(), Stop> {
    if search.smallest.found.at_ns.is_none() {
        return settle(search, bucket);
    }
    // The service is found wanting at a call, and that is known only when the call has ended.
    let is_service = bucket.checker.starts_with("service.");
    let waits_ns = if is_service { search.smallest.plan.traffic.deadline_ns + SECOND } else { 0 };
    search.cut_runs_short(GRACE_NS + waits_ns);
    settle(search, bucket)?;
    let left = search.smallest.plan.clone();
    search.make_runs_whole()?;
    rounds(search, bucket, if search.smallest.plan == left { LATER_PIECES } else { usize::MAX })
}

/// Goes round; and where much is left, tries other seeds and goes round again.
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

/// Goes round until nothing changes. The first round takes up to `most` elements at a time.
fn rounds(search: &mut Search<'_>, bucket: &Bucket, mut most: usize) -> Result<(), Stop> {
    let settings = Settings { usual: usual(search.smallest.plan.seed) };
    loop {
        let before = search.smallest.plan.clone();
        calm(search)?;
        search.lower(DURATION)?;
        search.clear(&Steps)?;
        search.clear(&Watches)?;
        if bucket.checker != "converge" && takes_long(&search.smallest) {
            search.lower(CONVERGE)?;
        }
        search.thin(&IdleFaults, most)?;
        search.thin(&OpenWords, most)?;
        search.thin(&Faults, most)?;
        search.thin(&Clients, most)?;
        search.thin(&Steps, most)?;
        search.thin(&Watches, most)?;
        search.thin(&Skipped, most)?;
        search.thin(&Habits, most)?;
        for number in [MEMBERS, CLIENTS, WATCHERS] {
            search.lower(number)?;
        }
        search.thin(&settings, most)?;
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

/// Takes most operations away from a busy run, with few runs.
fn calm(search: &mut Search<'_>) -> Result<(), Stop> {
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
        // A calm run costs a tenth of a busy one, so many seeds of a calm one come first.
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
    smallest.found.end_ns > smallest.plan.duration_ns + LONG_CONVERGE_NS
}

/// The plan of a smaller cluster: what was called at a member that is gone is called at another.
fn members(plan: &Plan, members: u32) -> Option<Plan> {
    let is_gone = |group: Group| matches!(group, Group::Member(number) if number > members);
    let mut groups = plan.faults.iter().flat_map(|fault| fault.target.groups());
    let planted = plan.plants.iter().filter_map(|plant| plant.member);
    if ![1, 3, 5].contains(&members)
        || groups.any(is_gone)
        || planted.max().is_some_and(|member| member > members)
    {
        return None;
    }
    let mut plan = Plan { members, ..plan.clone() };
    if let Some(tape) = &mut plan.tape {
        tape.move_to(members);
    }
    Some(plan)
}
