//! The [holds of threads](mettle_kernel::holds) in a plan.
//!
//! A drawn plan has one entry, `hold_threads`, which lets the seed draw them during the run. The shrinker replaces it
//! with a `hold_thread` for each, and removes those as it does faults. The rest of a run sees neither kind.

mod shown;

use mettle_kernel::holds::{Held, Hold, Point};
use mettle_plans::shrink::FaultActivation;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Group, Target};
use mettle_scenarios::kinds::shipped::HOLD_THREADS;
use mettle_scenarios::kinds::{Declaration, Declared, Family, Parameter, submit};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::LONGEST_NS;
use mettle_world::member::Member;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) use shown::{annotations, lead_up};

/// The id of `hold_threads`, which is above those of faults. Listed holds have the next ones.
const FIRST_ID: u32 = 4_000_000_000;

static LISTED: Declaration = Declaration {
    name: "hold_thread",
    about: "Holds the next thread of the target that stops at `place`.",
    parameters: &[
        Parameter::number("place", 0..=u32::MAX as u64, 0),
        Parameter::number("instructions", 0..=10_000, 0),
        Parameter::number("atomic", 0..=1 << 47, 0),
        Parameter::number("passes", 0..=100, 0),
        Parameter::number("in_setup", 0..=LONGEST_NS, 0),
    ],
    family: Family::Maintenance,
    ..Declaration::DEFAULTS
};

submit!(Declared(&LISTED));

/// The parameters of `hold_thread`. Zero stands for none.
#[derive(Default, Serialize, Deserialize)]
struct Parameters {
    place: u32,
    instructions: u32,
    /// The address of an atomic instruction.
    atomic: u64,
    passes: u32,
    /// A plan's times count from the end of the setup, so an earlier hold has its time here (ns).
    in_setup: u64,
}

pub(crate) fn is_hold(planned: &PlannedFault) -> bool {
    [HOLD_THREADS.name, LISTED.name].contains(&planned.fault.word())
}

fn entry(kind: &Declaration, mut fields: Value, id: u32, target: Group) -> PlannedFault {
    fields["kind"] = kind.name.into();
    let fault = serde_json::from_value(fields).expect("the kind has these parameters");
    let target = Target::Group(target);
    PlannedFault { id, fault, target, at_ns: 0, duration_ns: 0, name: None, start: None }
}

/// Lets the run of a plan draw holds.
pub(crate) fn enable(plan: &mut Plan) {
    plan.faults.insert(0, entry(&HOLD_THREADS, json!({}), FIRST_ID, Group::All));
}

pub(crate) fn are_drawn(plan: &Plan) -> bool {
    plan.faults.iter().any(|planned| planned.fault.word() == HOLD_THREADS.name)
}

pub(crate) fn without(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.faults.retain(|planned| !is_hold(planned));
    plan
}

fn listed(plan: &Plan) -> impl Iterator<Item = &PlannedFault> {
    plan.faults.iter().filter(|planned| planned.fault.word() == LISTED.name)
}

pub(crate) fn count_listed(plan: &Plan) -> usize {
    listed(plan).count()
}

fn member_of(planned: &PlannedFault) -> Option<Member> {
    let Target::Group(Group::Member(number)) = planned.target else { return None };
    Some(Member::of(number))
}

pub(crate) fn validate(plan: &Plan) -> Result<(), String> {
    listed(plan).find(|planned| member_of(planned).is_none()).map_or(Ok(()), |planned| {
        Err(format!("the target of the hold {} must be one node, such as m1", planned.id))
    })
}

/// Returns the listed holds of the setup, or those of the traffic that begins at `origin_ns`.
pub(crate) fn of_phase(plan: &Plan, origin_ns: Option<u64>) -> Vec<Hold> {
    let hold = |planned: &PlannedFault| {
        let Parameters { place, instructions, atomic, passes, in_setup } =
            serde_json::from_value(json!(planned.fault)).ok()?;
        let from_ns = match (origin_ns, in_setup) {
            (Some(origin_ns), 0) => origin_ns + planned.at_ns,
            (None, 1..) => in_setup,
            _ => return None,
        };
        let point = match (atomic, instructions) {
            (0, 0) => Point::Stop,
            (0, steps) => Point::Steps(steps),
            (address, _) => Point::Atomic { address, passes },
        };
        let member = member_of(planned)?;
        Some(Hold { id: planned.id, member, from_ns, place, point, length_ns: planned.duration_ns })
    };
    listed(plan).filter_map(hold).collect()
}

/// Returns the entries that a plan's boot depends on. No thread is held in a boot that several seeds share.
pub(crate) fn of_boot(plan: &Plan) -> Vec<PlannedFault> {
    let in_setup: Vec<u32> = of_phase(plan, None).iter().map(|hold| hold.id).collect();
    let is_of_boot = |planned: &&PlannedFault| {
        planned.fault.word() == HOLD_THREADS.name || in_setup.contains(&planned.id)
    };
    plan.faults.iter().filter(|_| plan.boot.is_none()).filter(is_of_boot).cloned().collect()
}

/// Returns the entries that repeat a run's holds. Its traffic began at `origin_ns`.
pub(crate) fn as_entries(begun: &[Held], origin_ns: Option<u64>) -> Vec<PlannedFault> {
    let as_entry = |(Held { hold, .. }, id): (&Held, u32)| {
        let mut parameters = Parameters { place: hold.place, ..Parameters::default() };
        match hold.point {
            Point::Steps(steps) => parameters.instructions = steps,
            Point::Atomic { address, passes } => {
                (parameters.atomic, parameters.passes) = (address, passes);
            }
            Point::Stop => {}
        }
        let at_ns = origin_ns.and_then(|origin_ns| hold.from_ns.checked_sub(origin_ns));
        if at_ns.is_none() {
            parameters.in_setup = hold.from_ns.max(1);
        }
        let planned = entry(&LISTED, json!(parameters), id, Group::Member(hold.member.into()));
        PlannedFault { at_ns: at_ns.unwrap_or(0), duration_ns: hold.length_ns, ..planned }
    };
    begun.iter().zip(FIRST_ID + 1..).map(as_entry).collect()
}

/// Returns a plan with these holds in place of its own.
pub(crate) fn replace(plan: &Plan, entries: &[PlannedFault]) -> Plan {
    let mut plan = without(plan);
    plan.faults.extend_from_slice(entries);
    plan.faults.sort_by_key(|planned| (planned.at_ns, planned.id));
    plan
}

/// Returns when each of the plan's entries for holds first took effect.
pub(crate) fn strikes(begun: &[Held]) -> Vec<FaultActivation> {
    let strike = |held: &Held| match held.hold.id {
        0 => (FIRST_ID, "all".to_owned()),
        id => (id, held.hold.member.to_string()),
    };
    let mut strikes: Vec<_> = begun
        .iter()
        .map(|held| {
            let (id, target) = strike(held);
            FaultActivation { id, target, sides: None, start_ns: held.start_ns }
        })
        .collect();
    strikes.dedup_by_key(|strike| strike.id);
    strikes
}
