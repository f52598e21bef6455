//! `[[operation]]` and `[[watch]]`: the tape that a scenario holds in place of drawn traffic.
//!
//! What a request or a watch says is not looked at. The simulator checks that before a run.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use super::Scenario;
use crate::error::LoadError;
use crate::reader::{Asked, Form, Section, table};
use crate::tape::{Aim, Step, StepName, Tape, Watch};
use crate::time::written;

/// The kinds of requests; an operation has one of them as a key.
const REQUESTS: [&str; 9] = [
    "range",
    "put",
    "delete_range",
    "txn",
    "lease_grant",
    "lease_revoke",
    "lease_keep_alive",
    "lease_time_to_live",
    "lease_leases",
];

const AIMS: [(&str, Aim); 4] = [
    ("answer", Aim::Answer),
    ("first_page", Aim::FirstPage),
    ("later_page", Aim::LaterPage),
    ("refusal", Aim::Refusal),
];

/// Most clients of a run.
const CLIENTS: u16 = 200;
/// Most lanes of a client.
const LANES: u16 = 256;
/// The highest number of a watcher.
const LAST_WATCHER: u64 = 99;

/// The keys of an operation and of a watch alike.
fn common_keys() -> Vec<Asked> {
    vec![
        Asked::needed("at", Form::Time),
        Asked::of("member", Form::Whole(1..=5)).usually("1".to_owned()),
    ]
}

fn operation_keys() -> Vec<Asked> {
    let aims = AIMS.iter().map(|(word, _)| (*word).to_owned()).collect();
    let mut keys = common_keys();
    keys.extend([
        Asked::of("client", Form::Whole(1..=u64::from(CLIENTS))).usually("1".to_owned()),
        Asked::of("name", Form::Text),
        Asked::of("deadline", Form::Time).usually("that of [traffic]".to_owned()),
        Asked::of("hurried", Form::Flag).usually("false".to_owned()),
        Asked::of("abandoned", Form::Time),
        Asked::of("aim", Form::Word(aims)).usually("answer".to_owned()),
    ]);
    keys.extend(REQUESTS.map(|kind| Asked::of(kind, Form::Defined("request"))));
    keys
}

fn watch_keys() -> Vec<Asked> {
    let mut keys = common_keys();
    keys.push(Asked::of("watcher", Form::Whole(0..=LAST_WATCHER)).usually("0".to_owned()));
    keys.push(Asked::needed("watch", Form::Defined("request")));
    keys
}

/// What the schema of scenarios says of a tape, by name.
pub(super) fn definitions() -> [(&'static str, Json); 3] {
    let list = |keys: &[Asked]| json!({ "type": "array", "items": table(keys) });
    [
        ("operations", list(&operation_keys())),
        ("watches", list(&watch_keys())),
        ("request", json!({ "type": "object", "description": "As the tape of a plan has it." })),
    ]
}

/// The tape of a scenario whose other tables are read; nothing when its traffic is drawn.
pub(super) fn read(
    root: &Section<'_>,
    scenario: &Scenario,
    drawn: bool,
) -> Result<Option<Tape>, LoadError> {
    let (steps, watches) = (steps(root, scenario)?, watches(root, scenario)?);
    if drawn && steps.is_empty() && watches.is_empty() {
        return Ok(None);
    }
    match root.section("traffic", "[traffic]")? {
        Some(traffic) if drawn && traffic.has("drawn") => Err(traffic
            .complain("drawn", "the traffic is to be drawn, and the file says what clients do")
            .remedy("remove `drawn`, or every [[operation]] and [[watch]]")
            .into()),
        _ => Ok(Some(Tape { steps, watches, skipped: Vec::new() })),
    }
}

/// The tables of a list with their times (ns), in the order of time. A watch may begin just when the traffic ends: it
/// listens while the members converge.
fn in_order<'s>(
    root: &Section<'s>,
    list: &str,
    keys: &[Asked],
    duration_ns: u64,
) -> Result<Vec<(u64, Section<'s>)>, LoadError> {
    let allowed: Vec<&str> = keys.iter().map(|asked| asked.key).collect();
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
                .complain("at", format!("the {list} begins at {at}, and the traffic lasts {whole}"))
                .remedy("begin earlier, or raise `duration` in [traffic]")
                .into());
        }
        all.push((at_ns, section));
    }
    all.sort_by_key(|(at_ns, _)| *at_ns);
    Ok(all)
}

/// The member that is asked. Every seed has to draw a cluster that has it.
fn member(section: &Section<'_>, scenario: &Scenario) -> Result<u32, LoadError> {
    let member = section.number("member", 1..=5)?.unwrap_or(1);
    let members = scenario.members.least();
    if member > members {
        return Err(section
            .complain(
                "member",
                format!("m{member} is asked, and the cluster has {members} members"),
            )
            .remedy(format!("write 1 to {members}, or raise `members` in [cluster]"))
            .into());
    }
    Ok(member as u32)
}

fn steps(root: &Section<'_>, scenario: &Scenario) -> Result<Vec<Step>, LoadError> {
    let (mut steps, mut names) = (Vec::new(), BTreeSet::new());
    for (at_ns, section) in in_order(root, "operation", &operation_keys(), scenario.duration_ns)? {
        let name = name(&section, &names)?;
        if !names.insert(name) {
            return Err(section
                .complain("name", format!("two operations are called `{name}`"))
                .remedy("give each a name of its own; one without a name takes its client's next")
                .into());
        }
        let (op, request) = request(&section)?;
        steps.push(Step {
            name,
            member: member(&section, scenario)?,
            at_ns,
            deadline_ns: section.time("deadline")?.unwrap_or(scenario.traffic.deadline_ns.max_ns),
            hurried: section.flag("hurried")?.unwrap_or(false),
            abandoned_ns: section.time("abandoned")?,
            aim: section.word("aim", &AIMS)?.unwrap_or_default(),
            op: op.to_owned(),
            request,
        });
    }
    Ok(steps)
}

/// The name that is written, or the one after the `earlier` names of the client's first lane.
fn name(section: &Section<'_>, earlier: &BTreeSet<StepName>) -> Result<StepName, LoadError> {
    let client = section.number("client", 1..=u64::from(CLIENTS))?;
    let Some(text) = section.string("name")? else {
        let first = StepName { client: client.unwrap_or(1) as u16, lane: 0, ordinal: 0 };
        let last = earlier.range(first..StepName { lane: 1, ..first }).next_back();
        let ordinal = last.map_or(1, |last| last.ordinal.saturating_add(1));
        return Ok(StepName { ordinal, ..first });
    };
    let refuse = |problem: String, remedy: &str| {
        LoadError::from(section.complain("name", problem).remedy(remedy))
    };
    if client.is_some() {
        let problem = "`name` says whose operation it is, and so does `client`".to_owned();
        return Err(refuse(problem, "remove one of them"));
    }
    let name = text.value.parse::<StepName>();
    let name = name.map_err(|problem| refuse(problem, "write such a name, or `client` alone"))?;
    if !(1..=CLIENTS).contains(&name.client) || name.lane >= LANES {
        let remedy = format!("name a client from 1 to {CLIENTS} and a lane below {LANES}");
        return Err(refuse(format!("no client has an operation `{name}`"), &remedy));
    }
    Ok(name)
}

/// The one request of an operation, with its kind.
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

fn watches(root: &Section<'_>, scenario: &Scenario) -> Result<Vec<Watch>, LoadError> {
    let mut watches = Vec::new();
    let mut ordinals: BTreeMap<u16, u64> = BTreeMap::new();
    for (at_ns, section) in in_order(root, "watch", &watch_keys(), scenario.duration_ns)? {
        let Some(watch) = section.json("watch")? else {
            return Err(section
                .complain("watch", "`watch` is missing in [[watch]]")
                .remedy("add `watch = { request = { key = \"a\" } }`")
                .into());
        };
        let watcher = section.number("watcher", 0..=LAST_WATCHER)?.unwrap_or(0) as u16;
        let member = member(&section, scenario)?;
        let ordinal = ordinals.entry(watcher).or_default();
        *ordinal += 1;
        watches.push(Watch { watcher, ordinal: *ordinal, member, at_ns, watch });
    }
    Ok(watches)
}
