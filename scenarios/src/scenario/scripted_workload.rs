//! Parses `[[operation]]` and `[[watch]]`: a scripted workload that replaces the generated traffic.
//!
//! Request and watch bodies are validated by a function that the simulator supplies.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use super::{CheckScript, Scenario};
use crate::error::LoadError;
use crate::reader::{Form, KeySpec, Section, table};
use crate::settings::MEMBERS_MAX;
use crate::tape::{Step, StepName, StepPurpose, Tape, Watch};
use crate::time::written;

/// The request types. An operation has exactly one of them as a key.
const REQUESTS: [&str; 13] = [
    "range",
    "put",
    "delete_range",
    "txn",
    "compact",
    "lease_grant",
    "lease_revoke",
    "lease_keep_alive",
    "lease_time_to_live",
    "lease_leases",
    Step::ACCESS,
    Step::CACHE,
    Step::RPC,
];

const AIMS: [(&str, StepPurpose); 4] = [
    ("answer", StepPurpose::Answer),
    ("first_page", StepPurpose::FirstPage),
    ("later_page", StepPurpose::LaterPage),
    ("refusal", StepPurpose::Refusal),
];

/// The maximum number of clients in a run.
const CLIENTS: u16 = 200;
/// The maximum number of lanes (concurrent sequences of operations) per client.
const LANES: u16 = 256;
/// The highest valid watcher number.
const LAST_WATCHER: u64 = 99;

/// Returns the keys that both operations and watches have.
fn common_keys() -> Vec<KeySpec> {
    vec![
        KeySpec::needed("at", Form::Time),
        KeySpec::of("member", Form::Whole(1..=MEMBERS_MAX.into())).with_default("1".to_owned()),
    ]
}

fn operation_keys() -> Vec<KeySpec> {
    let aims = AIMS.iter().map(|(word, _)| (*word).to_owned()).collect();
    let mut keys = common_keys();
    keys.extend([
        KeySpec::of("client", Form::Whole(1..=u64::from(CLIENTS))).with_default("1".to_owned()),
        KeySpec::of("name", Form::Text),
        KeySpec::of("deadline", Form::Time).with_default("`deadline` in [traffic]".to_owned()),
        KeySpec::of("hurried", Form::Flag).with_default("false".to_owned()),
        KeySpec::of("abandoned", Form::Time),
        KeySpec::of("aim", Form::Word(aims)).with_default("answer".to_owned()),
    ]);
    keys.extend(REQUESTS.map(|kind| KeySpec::of(kind, Form::Defined("request"))));
    keys
}

fn watch_keys() -> Vec<KeySpec> {
    let mut keys = common_keys();
    keys.push(KeySpec::of("watcher", Form::Whole(0..=LAST_WATCHER)).with_default("0".to_owned()));
    keys.push(KeySpec::needed("watch", Form::Defined("request")));
    keys
}

/// Returns the schema definitions for a scripted workload, by name.
pub(super) fn definitions() -> [(&'static str, Json); 3] {
    let list = |keys: &[KeySpec]| json!({ "type": "array", "items": table(keys) });
    [
        ("operations", list(&operation_keys())),
        ("watches", list(&watch_keys())),
        (
            "request",
            json!({ "type": "object", "description": "A request in the same format as in a plan's `tape`." }),
        ),
    ]
}

/// Reads the scripted workload, or returns `None` if the traffic is generated. The other tables must be read first.
pub(super) fn read(
    root: &Section<'_>,
    scenario: &Scenario,
    drawn: bool,
    check: CheckScript,
) -> Result<Option<Tape>, LoadError> {
    let (steps, watches) = (steps(root, scenario, check)?, watches(root, scenario, check)?);
    if drawn && steps.is_empty() && watches.is_empty() {
        return Ok(None);
    }
    match root.section("traffic", "[traffic]")? {
        Some(traffic) if drawn && traffic.has("drawn") => Err(traffic
            .complain("drawn", "`drawn` is true, but the file has a scripted workload")
            .remedy("remove `drawn`, or every [[operation]] and [[watch]]")
            .into()),
        _ => Ok(Some(Tape { steps, watches, skipped: Vec::new() })),
    }
}

/// Returns the tables of `list` with their start times (ns), sorted by time. A watch may start exactly when the traffic
/// ends, and then runs during the converge phase.
fn in_order<'s>(
    root: &Section<'s>,
    list: &str,
    keys: &[KeySpec],
    duration_ns: u64,
) -> Result<Vec<(u64, Section<'s>)>, LoadError> {
    let allowed: Vec<&str> = keys.iter().map(|spec| spec.key).collect();
    let mut all = Vec::new();
    for section in root.sections(list)? {
        section.only(&allowed)?;
        let Some(at_ns) = section.time("at")? else {
            return Err(section
                .complain("at", format!("`at` is missing in [[{list}]]"))
                .remedy("add a time, such as `at = \"2s\"`")
                .into());
        };
        if at_ns > duration_ns || (at_ns == duration_ns && list != "watch") {
            let (at, whole) = (written(at_ns), written(duration_ns));
            return Err(section
                .complain(
                    "at",
                    format!("the {list} starts at {at}, but the traffic lasts only {whole}"),
                )
                .remedy("lower `at`, or raise `duration` in [traffic]")
                .into());
        }
        all.push((at_ns, section));
    }
    all.sort_by_key(|(at_ns, _)| *at_ns);
    Ok(all)
}

/// Reads the member that receives the request. It must exist in the smallest cluster that the scenario can draw.
fn member(section: &Section<'_>, scenario: &Scenario) -> Result<u32, LoadError> {
    let member = section.number("member", 1..=MEMBERS_MAX.into())?.unwrap_or(1);
    let members = scenario.members.least();
    if member > members {
        return Err(section
            .complain(
                "member",
                format!("the request goes to m{member}, but the cluster size is {members}"),
            )
            .remedy(format!("write 1 to {members}, or raise `members` in [cluster]"))
            .into());
    }
    let cluster = &scenario.cluster;
    let is_last_voter = member > 1 && member == members.saturating_sub(cluster.replicas.most());
    // A shrunk scenario has the members that the original run drew, and relies on the redirection.
    if cluster.arbiter.most() == 1 && is_last_voter && !scenario.is_shrunk() {
        let problem = format!("m{member} is the arbiter, so the request goes to another member");
        section.warn(section.complain("member", problem).remedy("name a member that stores keys"));
    }
    Ok(member as u32)
}

fn steps(
    root: &Section<'_>,
    scenario: &Scenario,
    check: CheckScript,
) -> Result<Vec<Step>, LoadError> {
    let (mut steps, mut names) = (Vec::new(), BTreeSet::new());
    for (at_ns, section) in in_order(root, "operation", &operation_keys(), scenario.duration_ns)? {
        let name = name(&section, &names)?;
        if !names.insert(name) {
            return Err(section
                .complain("name", format!("two operations are named `{name}`"))
                .remedy(
                    "use unique names; an operation without `name` takes its client's next number",
                )
                .into());
        }
        let (op, request) = request(&section)?;
        if op == Step::ACCESS && !scenario.traffic.access {
            return Err(section
                .complain(op, "the operation needs users and roles")
                .remedy("write `access = true` in [traffic]")
                .into());
        }
        let step = Step {
            name,
            member: member(&section, scenario)?,
            at_ns,
            deadline_ns: section.time("deadline")?.unwrap_or(scenario.traffic.deadline_ns.max_ns),
            hurried: section.flag("hurried")?.unwrap_or(false),
            abandoned_ns: section.time("abandoned")?,
            aim: section.word("aim", &AIMS)?.unwrap_or_default(),
            op: op.to_owned(),
            request,
        };
        let alone = Tape { steps: vec![step], ..Tape::default() };
        check(&alone)
            .map_err(|problem| section.complain(op, problem).remedy("correct the request"))?;
        steps.extend(alone.steps);
    }
    Ok(steps)
}

/// Returns the operation's explicit name. By default, it is numbered after the last operation in `earlier` that belongs
/// to lane 0 of the same client.
fn name(section: &Section<'_>, earlier: &BTreeSet<StepName>) -> Result<StepName, LoadError> {
    let clients = if section.has(Step::ACCESS) {
        Step::ACCESS_CLIENTS
    } else if section.has(Step::CACHE) {
        Step::CACHE_CLIENTS
    } else if section.has(Step::RPC) {
        Step::RPC_CLIENTS
    } else {
        1..CLIENTS + 1
    };
    let client = section.number("client", 1..=clients.len() as u64)?;
    let Some(text) = section.string("name")? else {
        let first = StepName {
            client: clients.start - 1 + client.unwrap_or(1) as u16,
            lane: 0,
            ordinal: 0,
        };
        let last = earlier.range(first..StepName { lane: 1, ..first }).next_back();
        let ordinal = last.map_or(1, |last| last.ordinal.saturating_add(1));
        return Ok(StepName { ordinal, ..first });
    };
    let refuse = |problem: String, remedy: &str| {
        LoadError::from(section.complain("name", problem).remedy(remedy))
    };
    if client.is_some() {
        let problem = "`name` and `client` both specify the operation's client".to_owned();
        return Err(refuse(problem, "remove one of them"));
    }
    let name = text.value.parse::<StepName>();
    let name =
        name.map_err(|problem| refuse(problem, "correct `name`, or use `client` instead"))?;
    if !clients.contains(&name.client) || name.lane >= LANES {
        let (first, last) = (clients.start, clients.end - 1);
        let remedy = format!("use a client from {first} to {last} and a lane below {LANES}");
        return Err(refuse(format!("the client or lane in `{name}` is out of range"), &remedy));
    }
    Ok(name)
}

/// Returns the type and the body of an operation's only request.
fn request(section: &Section<'_>) -> Result<(&'static str, Json), LoadError> {
    let mut found = None;
    for kind in REQUESTS {
        let Some(request) = section.json(kind)? else { continue };
        if let Some((other, _)) = found.replace((kind, request)) {
            return Err(section
                .complain(kind, format!("the operation has two requests: `{other}` and `{kind}`"))
                .remedy("write an [[operation]] for each")
                .into());
        }
    }
    found.ok_or_else(|| {
        section
            .complain("put", "the operation has no request")
            .allowed("", &REQUESTS)
            .remedy("add one, such as `put = { key = \"a\", value = \"1\" }`")
            .into()
    })
}

fn watches(
    root: &Section<'_>,
    scenario: &Scenario,
    check: CheckScript,
) -> Result<Vec<Watch>, LoadError> {
    let mut watches = Vec::new();
    let mut ordinals: BTreeMap<u16, u64> = BTreeMap::new();
    for (at_ns, section) in in_order(root, "watch", &watch_keys(), scenario.duration_ns)? {
        let Some(watch) = section.json("watch")? else {
            return Err(section
                .complain("watch", "`watch` is missing in [[watch]]")
                .remedy("add `watch = { request = { key = \"a\" } }`")
                .into());
        };
        let beside = watch["beside"].as_array().into_iter().flatten();
        let has_two_starts = |it: &Json| {
            it["request"]["start_revision"].as_i64().is_some_and(|revision| revision != 0)
                && it.get("start").is_some_and(|start| start != "now")
        };
        if beside.chain([&watch]).any(has_two_starts) {
            section.warn(
                section
                    .complain("watch", "`start` overrides `start_revision`")
                    .remedy("remove one of them"),
            );
        }
        let watcher = section.number("watcher", 0..=LAST_WATCHER)?.unwrap_or(0) as u16;
        let member = member(&section, scenario)?;
        let ordinal = ordinals.entry(watcher).or_default();
        *ordinal += 1;
        let watch = Watch { watcher, ordinal: *ordinal, member, at_ns, watch };
        let alone = Tape { watches: vec![watch], ..Tape::default() };
        check(&alone)
            .map_err(|problem| section.complain("watch", problem).remedy("correct the watch"))?;
        watches.extend(alone.watches);
    }
    Ok(watches)
}
