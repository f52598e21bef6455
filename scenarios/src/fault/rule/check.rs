//! Validates the target and the schedule of a `[[fault]]`.

use super::{FaultRule, MAX_REPEATS, ScenarioContext, is_single};
use crate::error::LoadError;
use crate::fault::{
    ClientFault, ClockFault, CutFault, Fault, Group, ImageFault, Link, Maintenance, ProcessFault,
    Target, Targets,
};
use crate::reader::Section;
use crate::time::{Draw, written};

type Checked = Result<(), LoadError>;

/// Rejects a target that is invalid for this fault or this cluster size.
pub(super) fn target(
    section: &Section<'_>,
    rule: &FaultRule,
    context: ScenarioContext,
    is_step: bool,
) -> Checked {
    let ScenarioContext { members, .. } = context;
    let complain = |problem: String, remedy: &str| {
        Err(LoadError::from(section.complain("target", problem).remedy(remedy)))
    };
    if rule.target.groups().into_iter().any(Group::is_client) {
        let exists =
            |group| if group == Group::PROXY { context.has_proxy } else { context.has_cache };
        let checked = rule.target.check_client(rule.fault.word(), exists);
        return checked.or_else(|(problem, remedy)| complain(problem, remedy));
    }
    let targets = rule.fault.kind().targets;
    for group in rule.target.groups() {
        match group {
            Group::Member(number) if number > members => {
                return complain(
                    format!("the target is m{number}, but the cluster size is {members}"),
                    &format!("write m1 to m{members}, or raise `members` in [cluster]"),
                );
            }
            Group::Minority | Group::Follower if members == 1 => {
                return complain(
                    format!("a single-member cluster has no {group}"),
                    "target m1, or raise `members` in [cluster]",
                );
            }
            Group::Struck if !is_step && rule.after.is_none() => {
                return complain(
                    "`struck` means the members of an earlier step or of a trigger, but this fault has neither"
                        .to_owned(),
                    "use `struck` in a step of `then`, or with `after`",
                );
            }
            _ => {}
        }
    }
    let least = needs(rule);
    if members < least {
        let problem = match least {
            2 => "this fault needs at least 2 members, but the cluster has only one".to_owned(),
            _ => {
                format!("this fault needs at least {least} members, but the cluster has {members}")
            }
        };
        let complaint = section.complain("kind", problem);
        return Err(complaint.remedy("raise `members` in [cluster]").into());
    }
    if let Some((problem, remedy)) = shape(rule, targets).or_else(|| no_rest(rule, members)) {
        // An unsupported link target is an error. The other cases only make the fault a no-op, so they are warnings.
        let is_meaningless = matches!(rule.target, Target::Link(_))
            && (!targets.takes_links || rule.fault.reaches_clients());
        return if is_meaningless {
            complain(problem, remedy)
        } else {
            section.advise(complain(problem, remedy))
        };
    }
    section.advise(damage(rule, context).map_or(Ok(()), |problem| {
        complain(problem, "target fewer members, or set `unrestricted = true` at the top level")
    }))
}

/// Warns of a start time or a number of founders that `found` cannot follow.
pub(super) fn founders(section: &Section<'_>, rule: &FaultRule, context: ScenarioContext) {
    let Fault::Maintenance(Maintenance::Found { founders }) = rule.fault else { return };
    if rule.at.max_ns > 0 {
        section.warn(
            section
                .complain("at", "`found` acts at time 0, whatever `at` says")
                .remedy("remove `at`; to postpone a step of `then`, give it a `delay`"),
        );
    }
    if founders > context.voters {
        let problem =
            format!("`founders` is {founders}, but the number of voters is {}", context.voters);
        let remedy = "lower `founders`, or raise `members` in [cluster]";
        section.warn(section.complain("founders", problem).remedy(remedy));
    }
}

/// Describes the problem if the fault always exceeds the fault budget, so that every run would skip it.
fn damage(rule: &FaultRule, context: ScenarioContext) -> Option<String> {
    let ScenarioContext { members, unrestricted, .. } = context;
    let kind = rule.fault.kind();
    if unrestricted || !kind.damages {
        return None;
    }
    let struck = |group| match group {
        Group::All => members,
        Group::Majority => members / 2 + 1,
        _ => 1,
    };
    let struck = rule.target.groups().into_iter().map(struck).max().unwrap_or(1);
    // A fault that needs several members, such as `swap`, damages the data of all of them.
    let damaged = struck.max(kind.targets.needs_members);
    let most = (members - 1) / 2;
    (damaged > most).then(|| {
        format!(
            "the fault would damage the data of {damaged} of {members} members, but the limit is {most}, so \
             it would always be skipped"
        )
    })
}

/// Returns whether the fault and its target are possible in a cluster of `members` members.
pub(super) fn fits(rule: &FaultRule, members: u32) -> bool {
    let there = |group| match group {
        Group::Member(number) => number <= members,
        Group::Minority | Group::Follower => members > 1,
        _ => true,
    };
    rule.target.groups().into_iter().all(Group::is_client)
        || members >= needs(rule) && rule.target.groups().into_iter().all(there)
}

/// Returns the minimum cluster size for the fault.
fn needs(rule: &FaultRule) -> u32 {
    let between = if rule.fault.needs_peers() { 2 } else { 1 };
    rule.fault.kind().targets.needs_members.max(between)
}

/// Returns a problem and a remedy if the target's form (group, pair or link) does not suit the fault.
pub(super) fn shape(rule: &FaultRule, targets: Targets) -> Option<(String, &'static str)> {
    match rule.target {
        Target::Link(_) if !targets.takes_links => Some((
            "this fault targets members, not a link".to_owned(),
            "write one group, such as `target = \"leader\"`",
        )),
        Target::Link(_) if rule.fault.reaches_clients() => Some((
            "the target is a link between members, but `between` includes clients".to_owned(),
            "write one group, such as `target = \"leader\"`, or remove `between`",
        )),
        Target::Link(Link { from, to }) if from == to && is_single(from) => Some((
            format!("both ends of the link are {from}"),
            "use different values for `from` and `to`",
        )),
        Target::Link(Link { from: Group::All, to: Group::All }) => Some((
            "`from` and `to` are both `all`, so no member is left for one end of the link"
                .to_owned(),
            "use a smaller group at one end, or use `isolate`",
        )),
        Target::Both([first, second]) if first == second && is_single(first) => Some((
            format!("the target names {first} twice"),
            "use two different groups, or only one",
        )),
        Target::Group(Group::All) | Target::Both([Group::All, _] | [_, Group::All])
            if targets.against_rest =>
        {
            Some((
                "this fault separates the target from the other members, but the target is `all`"
                    .to_owned(),
                "target a smaller group, or use `isolate`",
            ))
        }
        _ => None,
    }
}

/// Returns a problem and a remedy if two named members are the whole cluster, so that nothing is cut.
fn no_rest(rule: &FaultRule, members: u32) -> Option<(String, &'static str)> {
    let Target::Both([first, second]) = rule.target else { return None };
    let is_all = members == 2 && is_single(first) && is_single(second);
    (is_all && rule.fault.kind().targets.against_rest).then(|| {
        (
            format!("this fault separates {first} and {second} from the other members, but there are none"),
            "to separate them from each other, target one of them",
        )
    })
}

/// Reports a fault that lasts longer than the traffic, or that is too short to have an effect.
pub(super) fn spans(section: &Section<'_>, rule: &FaultRule, context: ScenarioContext) -> Checked {
    let whole = written(context.duration_ns);
    let beyond =
        [("for", Some(rule.lasts)), ("down", rule.fault.down()), ("age", rule.fault.age())];
    for (key, draw) in beyond {
        if let Some(draw) =
            draw.filter(|draw| draw.max_ns > context.duration_ns && section.has(key))
        {
            return Err(section
                .complain(key, format!("`{key}` is {draw}, but the traffic lasts only {whole}"))
                .remedy("write a shorter time, or raise `duration` in [traffic]")
                .into());
        }
    }
    match rule.fault.round() {
        Some((key, round_ns)) if round_ns > rule.lasts.max_ns => {
            let key = if section.has(key) { key } else { "for" };
            let (round, lasts) = (written(round_ns), rule.lasts);
            let problem = format!("the fault lasts {lasts}, but needs {round} to have an effect");
            let remedy = format!("raise `for` above {round}, or shorten the fault's period");
            Err(section.complain(key, problem).remedy(remedy).into())
        }
        _ => Ok(()),
    }
}

impl Fault<Draw> {
    /// Returns the downtime after a `crash_at` fault.
    fn down(&self) -> Option<Draw> {
        match self {
            Fault::Process(ProcessFault::CrashAt { down_ns, .. }) => Some(*down_ns),
            _ => None,
        }
    }

    /// Returns the age of the disk image that a `rollback` fault restores.
    fn age(&self) -> Option<Draw> {
        match self {
            Fault::Image(ImageFault::Rollback { age_ns }) => Some(*age_ns),
            _ => None,
        }
    }

    /// For a periodic fault, returns the key that sets its period and the minimum time (ns) that it needs to act.
    fn round(&self) -> Option<(&'static str, u64)> {
        match self {
            // A flapping partition counts as effective only after two cycles.
            Fault::Cut(CutFault::Flap { cut_ns, open_ns }) => {
                Some(("cut", 2 * cut_ns.min_ns + open_ns.min_ns))
            }
            Fault::Process(ProcessFault::CrashLoop { up_ns, .. }) => Some(("up", up_ns.min_ns)),
            Fault::Process(ProcessFault::SlowCpu { period_ns, .. })
            | Fault::Clock(ClockFault::ClockStrobe { period_ns, .. })
            | Fault::Client(ClientFault::Abandon { period_ns }) => {
                Some(("period", period_ns.min_ns))
            }
            _ => None,
        }
    }
}

/// Rejects a start time after the traffic, and repeats that are too frequent or overlap.
pub(super) fn times(section: &Section<'_>, rule: &FaultRule, context: ScenarioContext) -> Checked {
    let ScenarioContext { duration_ns, .. } = context;
    if rule.at.max_ns >= duration_ns {
        return Err(section
            .complain(
                "at",
                format!(
                    "the fault may start at {}, but the traffic lasts only {}",
                    written(rule.at.max_ns),
                    written(duration_ns)
                ),
            )
            .remedy("lower `at`, or raise `duration` in [traffic]")
            .into());
    }
    let Some(every) = rule.every else {
        return match rule.times {
            Some(_) => Err(section
                .complain("times", "`times` requires `every`")
                .remedy("add `every`, or remove `times`")
                .into()),
            None => Ok(()),
        };
    };
    if every.min_ns == 0 || duration_ns / every.min_ns >= MAX_REPEATS {
        return Err(section
            .complain("every", format!("`every` = {every} repeats the fault too often"))
            .remedy(format!("raise `every`, so that it repeats fewer than {MAX_REPEATS} times"))
            .into());
    }
    if rule.at.min_ns + every.min_ns >= duration_ns {
        let whole = written(duration_ns);
        section.warn(
            section
                .complain(
                    "every",
                    format!(
                        "with `every` = {every}, the fault starts only once in {whole} of traffic"
                    ),
                )
                .remedy("lower or remove `every`, or raise `duration` in [traffic]"),
        );
    }
    if every.min_ns <= rule.lasts.max_ns {
        return Err(section
            .complain(
                "every",
                format!(
                    "with `every` = {every}, the fault would start again before it has ended \
                     (it lasts {})",
                    rule.lasts
                ),
            )
            .remedy("raise `every` above the longest `for`")
            .into());
    }
    Ok(())
}
