//! Generates a plan from a scenario and a seed, making every random choice that can be made before the run starts.
//!
//! The planner is a pure function. Each choice uses its own named random stream, so adding or removing a fault does not
//! change the times of the others. Repeating faults are expanded here. Only symbolic targets such as `leader` are left
//! to be resolved when the fault fires.

mod capacity;
mod directed;
pub mod failed_syncs;
mod fault_rules;
mod quiet;
mod scripted;
mod short;
mod topology;

use std::collections::BTreeMap;

use mettle_scenarios::Scenario;
use mettle_scenarios::directed::Selection;
use mettle_scenarios::fault::{Fault, FaultRule, Group, ImageFault, Maintenance, Start, Target};
use mettle_scenarios::kinds::shipped::is_switch;
use mettle_scenarios::plan::{self, Plan, PlannedFault};
use mettle_scenarios::planted::Plant;
use mettle_scenarios::settings::{
    ClusterSettings, DiskSettings, Keyed, LimitSettings, NetworkSettings, OpWeights,
    ServiceSettings, Traffic,
};
use mettle_scenarios::swarm::{Feature, Setup};

use mettle_world::sabotaged;

use crate::planner::fault_rules::Rules;
use crate::stream::Streams;
use mettle_scenarios::settings::Floor;

pub use directed::{can_run, directed_tests, meets, unmet_need};
pub use quiet::heal_by;
pub use short::compress_faults;

/// Number of fault ids reserved for the repetitions of one rule.
const IDS_PER_RULE: u32 = 1000;
/// Offset between the fault ids of consecutive steps of a multi-step fault.
const IDS_PER_STEP: u32 = 10_000_000;

/// Draws the plan of a run. `probes` are those at which a swarm may aim its faults.
pub fn plan(scenario: &Scenario, seed: u64, plants: &[Plant], probes: &[&str]) -> Plan {
    let mut plan = without_quiet_period(scenario, seed, plants, probes);
    // A script has no operations for the added time.
    if scenario.swarm.is_some() && scenario.tape.is_none() {
        quiet::append(&mut plan, short::scenario(scenario, streams(scenario, seed)).is_some());
    }
    plan
}

/// Like [`plan`], but a swarm's faults last until the traffic ends. For a harness with its own quiet period.
pub fn without_quiet_period(
    scenario: &Scenario,
    seed: u64,
    plants: &[Plant],
    probes: &[&str],
) -> Plan {
    let streams = streams(scenario, seed);
    let short = short::scenario(scenario, streams);
    let drawn = short.as_ref().unwrap_or(scenario);
    let numbers = numbers(drawn, streams);
    let rules = Rules::draw(drawn, &numbers, streams, probes);
    let mut plan = uncompressed(drawn, seed, numbers, rules, plants);
    if short.is_some() {
        short::compress(&mut plan);
    }
    // An explicit minimum says that some faults need not fire.
    if scenario.floor.faults_fired.is_none() && !scenario.faults.is_empty() {
        plan.floor.traffic.insert(Floor::WRITTEN_FAULTS.to_owned(), scenario.faults.len() as u64);
    }
    if scenario.floor.faults_fired.is_some_and(|least| least > 0) {
        // A switch always fires, and must not stand in for a fault.
        let switches = plan.faults.iter().filter(|it| is_switch(it.fault.word()));
        plan.floor.faults_fired += switches.filter(|it| it.start.is_none()).count() as u64;
    }
    if scenario.floor.ok_operations != Some(0)
        && scenario.tape.as_ref().is_some_and(|it| !it.steps.is_empty() || !it.watches.is_empty())
    {
        plan.floor.traffic.insert(Floor::WRITTEN_OPERATIONS.to_owned(), 1);
    }
    if matches!(&scenario.directed_tests, Selection::Named(tests) if !tests.is_empty()) {
        plan.floor.traffic.insert(Floor::NAMED_TESTS.to_owned(), 1);
    }
    // `service.trials` also enables all directed tests, and a library user may set it after loading the scenario.
    let selection = match &scenario.directed_tests {
        Selection::None if scenario.service.trials => &Selection::All,
        selection => selection,
    };
    let mut tests = directed::draw(&plan, selection, streams);
    if matches!(selection, Selection::Basic | Selection::All)
        && scenario.swarm.as_ref().is_some_and(|it| it.adds(Feature::HeldStates, &streams))
    {
        directed::add_admin_calls(&plan, &mut tests, streams);
    }
    Plan { directed_tests: Some(tests), ..plan }
}

/// Returns the streams that a plan is drawn from. Each swarm shifts the seed by the name of its file. Otherwise a
/// sweep of many swarms with few seeds would repeat the same choices in each.
fn streams(scenario: &Scenario, seed: u64) -> Streams {
    let file = scenario.name.rsplit('/').next().unwrap_or_default();
    let shift = |_| Streams::new(0).open(file, 0, 0).below(1 << 40);
    Streams::new(seed.wrapping_add(scenario.swarm.as_ref().map_or(0, shift)))
}

fn uncompressed(
    scenario: &Scenario,
    seed: u64,
    numbers: Numbers,
    rules: Rules,
    plants: &[Plant],
) -> Plan {
    let (voters, duration_ns) = (numbers.voters(), scenario.duration_ns + rules.rounds_ns);
    let faults = faults(&rules.kept, &numbers, duration_ns, numbers.open.streams);
    let Numbers { members, cluster, limits, network, disk, mut traffic, service, open: _ } =
        numbers;
    if scenario.swarm.is_some() {
        capacity::cap_load(&mut traffic, duration_ns, &limits, &disk, &network);

        // These leave hundreds of writes with unknown outcomes, so add watchers to learn which were applied.
        traffic.evidence |=
            faults.iter().any(|it| matches!(it.fault.word(), "overload" | "abandon"));
    }
    let fired = least_fired(&faults, voters, scenario.unrestricted);
    let floor = if let Some(tape) = &scenario.tape {
        scripted::cover(&mut traffic, tape);
        scripted::floor(&scenario.floor, fired)
    } else {
        scenario.floor.of(fired, traffic.evidence || traffic.watchers > 0)
    };
    let mut plants = plants.to_vec();
    plants.sort_unstable();
    plants.dedup();
    Plan {
        version: plan::VERSION,
        scenario: scenario.name.clone(),
        title: scenario.title.clone(),
        seed,
        boot: None,
        focus: None,
        members,
        unrestricted: scenario.unrestricted,
        duration_ns,
        converge_ns: scenario.converge_ns,
        plants,
        cluster,
        limits,
        network,
        disk,
        traffic,
        service,
        floor,
        faults,
        dropped: rules.dropped,
        directed_tests: None,
        tape: scenario.tape.clone(),
    }
}

/// If more settings than this were drawn, the summary shows only `members` and `clients`.
const DRAWN_MOST: usize = 6;
/// The most kinds of fault that it names.
const KINDS_MOST: usize = 14;

/// Summarizes the values that `seed` draws for the scenario's ranges. Returns `None` if the scenario has no ranges.
pub fn drawn(scenario: &Scenario, seed: u64, probes: &[&str]) -> Option<String> {
    drawn_in(&plan(scenario, seed, &[], probes), scenario, probes)
}

/// Like [`drawn`], for a plan that may differ from that of [`plan`].
pub fn drawn_in(plan: &Plan, scenario: &Scenario, probes: &[&str]) -> Option<String> {
    let streams = streams(scenario, plan.seed);
    let numbers = numbers(scenario, streams);
    let open = &numbers.open;
    let is_shown =
        |key: &str| open.drawn.len() <= DRAWN_MOST || ["members", "clients"].contains(&key);
    let shown = open.drawn.iter().filter(|(key, _)| is_shown(key));
    let mut words: Vec<String> = shown.map(|(key, number)| format!("{key} {number}")).collect();
    if words.len() < open.drawn.len() {
        words.push(format!("{} more in plan.json", open.drawn.len() - words.len()));
    }
    let rules = Rules::draw(scenario, &numbers, streams, probes).kept;
    words.extend(rules.iter().filter_map(|rule| {
        Some(format!("no {}, which needs {}", rule.fault.word(), numbers.unmet_need(rule)?))
    }));
    if scenario.swarm.is_some() {
        let features = [
            (plan.arbiter().is_some(), "an arbiter"),
            (plan.voters() < plan.members, "replicas"),
            (plan.network.longest_latency() != plan.network.latency, "regions"),
            (plan.traffic.access, "access"),
            (plan.has_target(Group::PROXY), "the proxy"),
            (plan.has_target(Group::CACHE), "caches"),
            (short::scenario(scenario, streams).is_some(), "a short run"),
        ];
        words.extend(features.iter().filter(|(has, _)| *has).map(|(_, word)| (*word).to_owned()));
        let switches = plan.faults.iter().map(|it| it.fault.word()).filter(|it| is_switch(it));
        words.extend(switches.map(str::to_owned));
        let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
        for planned in plan.faults.iter().filter(|it| !is_switch(it.fault.word())) {
            *kinds.entry(planned.fault.word()).or_default() += 1;
        }
        let often = |count| if count > 1 { format!(" ×{count}") } else { String::new() };
        let shown =
            kinds.iter().take(KINDS_MOST).map(|(word, count)| format!("{word}{}", often(*count)));
        let rest =
            (kinds.len() > KINDS_MOST).then(|| format!("and {} more", kinds.len() - KINDS_MOST));
        words.push(format!("faults: {}", shown.chain(rest).collect::<Vec<_>>().join(", ")));
    }
    (!words.is_empty()).then(|| words.join(", "))
}

/// The settings for which a scenario may give ranges, with their drawn values.
struct Numbers {
    members: u32,
    cluster: ClusterSettings,
    limits: LimitSettings,
    network: NetworkSettings,
    disk: DiskSettings,
    traffic: Traffic,
    service: ServiceSettings,
    open: Open,
}

impl Numbers {
    fn voters(&self) -> u32 {
        self.members.saturating_sub(self.cluster.replicas as u32).max(1)
    }

    fn setup(&self, scenario: &Scenario) -> Setup<'_> {
        let setup = Setup::new(self.members, &self.cluster, &self.limits, &self.traffic);
        let setup = if scenario.tape.is_some() { setup.scripted() } else { setup };
        let election_ms = short::election_ms(&self.cluster, &self.network);
        let is_short = short::scenario(scenario, self.open.streams).is_some();
        if is_short { setup.compressed(short::FACTOR, election_ms) } else { setup }
    }

    /// Returns what a fault or one of its steps needs, if this run lacks it.
    fn unmet_need(&self, rule: &FaultRule) -> Option<&'static str> {
        let process = |step: &FaultRule| match step.target {
            Target::Group(Group::PROXY) if self.traffic.calls.proxy_permille == 0 => {
                Some("the proxy")
            }
            Target::Group(Group::CACHE) if self.traffic.cache_clients == 0 => {
                Some("a cache client")
            }
            _ => None,
        };
        if rule.fits(self.members) { rule.steps().find_map(process) } else { Some("more members") }
    }
}

fn numbers(scenario: &Scenario, streams: Streams) -> Numbers {
    let mut open = Open { streams, fault: 0, drawn: Vec::new() };
    let members = scenario.members.draw("members", &mut open) as u32;
    let mut cluster = scenario.cluster.draw(&mut open);
    topology::fit_roles(&mut cluster, &scenario.cluster, members.into());
    let mut times = streams.open("plan traffic", 0, 0);
    let mut traffic = scenario.traffic.draw(&mut times, &mut open);
    if sabotaged!("clients have the usual mix") {
        traffic.weights = OpWeights::usual();
    }
    let limits = scenario.limits.draw(&mut open);
    let mut network = scenario.network.draw(&mut streams.open("plan network", 0, 0), &mut open);
    let disk = scenario.disk.draw(&mut streams.open("plan disk", 0, 0), &mut open);
    let mut service = scenario.service.clone();
    if let Some(swarm) = &scenario.swarm {
        swarm.mix(&mut traffic, &streams);
        traffic.access |= swarm.adds(Feature::Access, &streams);
        if members > 1 && swarm.adds(Feature::Regions, &streams) {
            let factor = short::scenario(scenario, streams).map_or(1, |_| short::FACTOR);
            let round_trip_ns = topology::draw_regions(&mut network, factor, streams);
            cluster.election_ms = cluster.election_ms.max(topology::least_election_ms(&network));
            service = service.across_regions(round_trip_ns);
            // Twice, because a short run halves the deadline.
            traffic.deadline_ns += 2 * (service.latency_ns - scenario.service.latency_ns);
        }
    }
    Numbers { members, cluster, limits, network, disk, traffic, service, open }
}

/// Draws each ranged setting from a random stream named after its key, and records the values.
struct Open {
    streams: Streams,
    /// The id of the fault whose parameters are drawn, or 0 for the scenario's settings.
    fault: u32,
    drawn: Vec<(&'static str, u64)>,
}

impl Keyed for Open {
    fn between(&mut self, key: &'static str, low: u64, high: u64) -> u64 {
        let entity = u64::from(self.fault);
        self.streams.open(&format!("plan number {key}"), entity, 0).between(low, high)
    }

    fn drawn(&mut self, key: &'static str, number: u64) {
        self.drawn.push((key, number));
    }
}

/// Expands the fault rules that are possible in this run, and sorts the faults by time.
fn faults(
    rules: &[FaultRule],
    numbers: &Numbers,
    duration_ns: u64,
    streams: Streams,
) -> Vec<PlannedFault> {
    let mut faults = Vec::new();
    for (number, rule) in (1u32..).zip(rules).filter(|(_, rule)| numbers.unmet_need(rule).is_none())
    {
        expand(number, rule, duration_ns, streams, &mut faults);
    }
    for planned in &mut faults {
        if let Fault::Maintenance(Maintenance::Found { founders }) = &mut planned.fault {
            *founders = numbers.voters().min(*founders);
        }
    }
    faults.sort_by_key(|fault| (fault.at_ns, fault.id));
    faults
}

/// Returns the minimum number of faults that must fire for the run to be valid: all unconditional ones, or one if every
/// fault is conditional.
fn least_fired(faults: &[PlannedFault], members: u32, unrestricted: bool) -> usize {
    certain(faults, members, unrestricted).max(usize::from(!faults.is_empty()))
}

/// Counts the faults that fire in every run: those that have no trigger and fit in the fault budget. Repairs free
/// budget, but are ignored here because they may not finish in time.
fn certain(faults: &[PlannedFault], members: u32, unrestricted: bool) -> usize {
    let mut left = if unrestricted { u32::MAX } else { (members - 1) / 2 };
    let happens = |fault: &&PlannedFault| {
        let needs = copies(fault, members);
        let fits = needs <= left;
        left = left.saturating_sub(needs);
        fits && fault.start.is_none()
    };
    faults.iter().filter(happens).count()
}

/// Returns the maximum number of replicas that a fault damages.
fn copies(fault: &PlannedFault, members: u32) -> u32 {
    match fault.target {
        _ if !fault.fault.damages() => 0,
        _ if fault.fault == Fault::Image(ImageFault::Swap) => 2,
        Target::Group(Group::Any | Group::Leader | Group::Follower | Group::Member(_)) => 1,
        Target::Group(Group::Minority) => members / 2,
        _ => members,
    }
}

/// Returns the number of the rule that generated the fault `id`, for any repetition and step.
pub fn rule_of(id: u32) -> u32 {
    id % IDS_PER_STEP / IDS_PER_RULE
}

/// Returns whether a fault comes from a `[[fault]]` table, and not from the scenario's swarm.
pub fn is_written(scenario: &Scenario, planned: &PlannedFault) -> bool {
    let mut written = scenario.faults.iter().flat_map(FaultRule::steps);
    rule_of(planned.id) as usize <= scenario.faults.len()
        || written.any(|rule| rule.id == Some(planned.id))
}

/// Returns the position of the fault `id` among the steps of its rule, from 0.
pub fn step_of(id: u32) -> u32 {
    id / IDS_PER_STEP
}

/// Appends a rule's faults, with all steps and with repetitions until the workload ends.
fn expand(
    number: u32,
    rule: &FaultRule,
    duration_ns: u64,
    streams: Streams,
    faults: &mut Vec<PlannedFault>,
) {
    let mut starts = streams.open("plan fault starts", u64::from(number), 0);
    let mut at_ns = rule.at.draw(&mut starts);
    let most = rule.times.map_or(IDS_PER_RULE, |times| times as u32).min(IDS_PER_RULE);
    for repeat in 0..most {
        if at_ns >= duration_ns {
            break;
        }
        let next_ns = rule.every.map(|every| at_ns + every.draw(&mut starts));
        let id = number * IDS_PER_RULE + repeat;
        let until_ns = next_ns.unwrap_or(duration_ns).min(duration_ns);
        let mut follows = None;
        for (step, rule) in (0u32..).zip(rule.steps()) {
            let stream = &mut match step {
                0 => streams.open("plan fault", u64::from(number), u64::from(repeat)),
                _ => streams.open("plan fault step", u64::from(id), u64::from(step)),
            };
            let duration_ns = rule.lasts.draw(stream);
            let id = rule.id.unwrap_or(id + step * IDS_PER_STEP);
            let fault =
                rule.fault.draw(stream, &mut Open { streams, fault: id, drawn: Vec::new() });
            let waits = step > 0 || rule.after.is_some();
            let start = waits.then(|| Start {
                follows,
                after: rule.after.clone(),
                skip: rule.nth.draw("nth", &mut Open { streams, fault: id, drawn: Vec::new() }) - 1,
                delay_ns: rule.delay.draw(stream),
                until_ns,
            });
            follows = Some(id);
            let (target, name) = (rule.target, rule.name.clone());
            faults.push(PlannedFault { id, fault, target, at_ns, duration_ns, name, start });
        }
        let Some(next_ns) = next_ns else { break };
        at_ns = next_ns;
    }
}

#[cfg(test)]
mod tests;
