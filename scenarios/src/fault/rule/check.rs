//! What no `[[fault]]` may ask for: targets that are not there, times that never come.

use super::{FaultRule, MOST_REPEATS, Story, is_single};
use crate::error::LoadError;
use crate::fault::{
    ClientFault, ClockFault, CutFault, Fault, Group, ImageFault, Link, ProcessFault, Target,
    Targets, Trigger,
};
use crate::reader::Section;
use crate::time::{Draw, written};

type Checked = Result<(), LoadError>;

/// Refuses a target that this fault cannot strike in a cluster of this size.
pub(super) fn target(
    section: &Section<'_>,
    rule: &FaultRule,
    story: Story,
    is_step: bool,
) -> Checked {
    let Story { members, .. } = story;
    let complain = |problem: String, remedy: &str| {
        Err(LoadError::from(section.complain("target", problem).remedy(remedy)))
    };
    let targets = rule.fault.kind().targets;
    for group in rule.target.groups() {
        match group {
            Group::Member(number) if number > members => {
                return complain(
                    format!("target names m{number}, and the cluster has {members} members"),
                    &format!("write m1 to m{members}, or raise `members` in [cluster]"),
                );
            }
            Group::Minority | Group::Follower if members == 1 => {
                return complain(
                    format!("a cluster of one has no {group}"),
                    "aim at m1, or raise `members` in [cluster]",
                );
            }
            Group::Struck if !is_step && !matches!(rule.after, Some(Trigger::Fault(_))) => {
                return complain(
                    "nobody is struck before this fault".to_owned(),
                    "use `struck` in a step of `then`, or with `after = \"fault:NAME\"`",
                );
            }
            _ => {}
        }
    }
    let least = needs(rule);
    if members < least {
        let problem = match least {
            2 => "this fault acts between members, and there is only one".to_owned(),
            _ => format!("this fault needs {least} members, and there are {members}"),
        };
        let complaint = section.complain("kind", problem);
        return Err(complaint.remedy("raise `members` in [cluster]").into());
    }
    if let Some((problem, remedy)) = shape(rule, targets) {
        // A link that the fault cannot take has no meaning. The other shapes only cut nothing.
        let is_meaningless = matches!(rule.target, Target::Link(_))
            && (!targets.takes_links || rule.fault.reaches_clients());
        return if is_meaningless {
            complain(problem, remedy)
        } else {
            section.advise(complain(problem, remedy))
        };
    }
    section.advise(damage(rule, story).map_or(Ok(()), |problem| {
        complain(problem, "aim at fewer members, or say `unrestricted = true` above all tables")
    }))
}

/// What is wrong with a fault that would damage too many copies, and so be skipped in every run.
fn damage(rule: &FaultRule, story: Story) -> Option<String> {
    let Story { members, unrestricted, .. } = story;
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
    // A fault among several members damages the copies of all of them.
    let damaged = struck.max(kind.targets.needs_members);
    let most = (members - 1) / 2;
    (damaged > most).then(|| {
        format!(
            "the fault would damage {damaged} of {members} copies, and {most} may be damaged: it \
             would never happen"
        )
    })
}

/// Whether a fault can strike its target in a cluster of `members`.
pub(super) fn fits(rule: &FaultRule, members: u32) -> bool {
    let there = |group| match group {
        Group::Member(number) => number <= members,
        Group::Minority | Group::Follower => members > 1,
        _ => true,
    };
    members >= needs(rule) && rule.target.groups().into_iter().all(there)
}

/// The fewest members among which a fault can act.
fn needs(rule: &FaultRule) -> u32 {
    let between = if rule.fault.needs_peers() { 2 } else { 1 };
    rule.fault.kind().targets.needs_members.max(between)
}

/// What is wrong with the shape of a target: a link or a group, one side or two.
pub(super) fn shape(rule: &FaultRule, targets: Targets) -> Option<(String, &'static str)> {
    match rule.target {
        Target::Link(_) if !targets.takes_links => Some((
            "this fault strikes members, not a link".to_owned(),
            "write one group, such as `target = \"leader\"`",
        )),
        Target::Link(_) if rule.fault.reaches_clients() => Some((
            "a link lies between members, and the fault is to reach clients".to_owned(),
            "write one group, such as `target = \"leader\"`, or leave `between` out",
        )),
        Target::Link(Link { from, to }) if from == to && is_single(from) => {
            Some((format!("the link leads from {from} to itself"), "name two different ends"))
        }
        Target::Link(Link { from: Group::All, to: Group::All }) => Some((
            "nobody is left to hear when all speak to all".to_owned(),
            "name a part of the cluster at one end, or use `isolate`",
        )),
        Target::Both([first, second]) if first == second && is_single(first) => {
            Some((format!("the target names {first} twice"), "name two, or write one group"))
        }
        Target::Group(Group::All) | Target::Both([Group::All, _] | [_, Group::All])
            if targets.against_rest =>
        {
            Some((
                "nobody is left on the other side of `all`".to_owned(),
                "aim at a part of the cluster, or use `isolate`",
            ))
        }
        _ => None,
    }
}

/// Reports a fault that outlasts the traffic, and one that is over before it has acted.
pub(super) fn spans(section: &Section<'_>, rule: &FaultRule, story: Story) -> Checked {
    let whole = written(story.duration_ns);
    let beyond =
        [("for", Some(rule.lasts)), ("down", rule.fault.down()), ("age", rule.fault.age())];
    for (key, draw) in beyond {
        if let Some(draw) = draw.filter(|draw| draw.max_ns > story.duration_ns && section.has(key))
        {
            return Err(section
                .complain(key, format!("`{key}` is {draw}, and the traffic lasts {whole}"))
                .remedy("write a shorter time, or raise `duration` in [traffic]")
                .into());
        }
    }
    match rule.fault.round() {
        Some((key, round_ns)) if round_ns > rule.lasts.max_ns => {
            let key = if section.has(key) { key } else { "for" };
            let (round, lasts) = (written(round_ns), rule.lasts);
            let problem = format!("the fault lasts {lasts}, and needs {round} to act once");
            let remedy = format!("raise `for` above {round}, or shorten what it repeats");
            Err(section.complain(key, problem).remedy(remedy).into())
        }
        _ => Ok(()),
    }
}

impl Fault<Draw> {
    /// How long a member stays down after a crash of this fault.
    fn down(&self) -> Option<Draw> {
        match self {
            Fault::Process(ProcessFault::CrashAt { down_ns, .. }) => Some(*down_ns),
            _ => None,
        }
    }

    /// How old a disk it brings back.
    fn age(&self) -> Option<Draw> {
        match self {
            Fault::Image(ImageFault::Rollback { age_ns }) => Some(*age_ns),
            _ => None,
        }
    }

    /// The least time (ns) that has to pass before it has acted, and the key that says so.
    fn round(&self) -> Option<(&'static str, u64)> {
        match self {
            // Its effect is seen in two cycles.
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

/// Refuses times at which nothing would begin, or at which everything would begin at once.
pub(super) fn times(section: &Section<'_>, rule: &FaultRule, story: Story) -> Checked {
    let Story { duration_ns, .. } = story;
    if rule.at.max_ns >= duration_ns {
        return Err(section
            .complain(
                "at",
                format!(
                    "the fault may begin at {}, and the traffic lasts {}",
                    written(rule.at.max_ns),
                    written(duration_ns)
                ),
            )
            .remedy("begin earlier, or raise `duration` in [traffic]")
            .into());
    }
    let Some(every) = rule.every else {
        return match rule.times {
            Some(_) => Err(section
                .complain("times", "`times` stands without `every`")
                .remedy("add `every`, or remove it")
                .into()),
            None => Ok(()),
        };
    };
    if every.min_ns == 0 || duration_ns / every.min_ns >= MOST_REPEATS {
        return Err(section
            .complain("every", format!("`every` = {every} repeats the fault too often"))
            .remedy(format!("repeat it less than {MOST_REPEATS} times"))
            .into());
    }
    if rule.at.min_ns + every.min_ns >= duration_ns {
        let whole = written(duration_ns);
        section.warn(
            section
                .complain(
                    "every",
                    format!("repeated every {every}, the fault comes once in {whole}"),
                )
                .remedy("repeat it sooner, remove `every`, or raise `duration` in [traffic]"),
        );
    }
    if every.min_ns <= rule.lasts.max_ns {
        return Err(section
            .complain(
                "every",
                format!(
                    "repeated every {every}, the fault would begin again before it has ended \
                     (it lasts {})",
                    rule.lasts
                ),
            )
            .remedy("raise `every` above the longest `for`")
            .into());
    }
    Ok(())
}
