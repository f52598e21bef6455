//! Whom a fault keeps from serving, and from being served: what the judge of the service is told.

use mettle_checker::service::{FaultSpan, Strikes};
use mettle_scenarios::fault::{Between, Fault, Hinders, NetworkFault, OperatorAct, Reset};
use mettle_scenarios::plan::PlannedFault;

use crate::member::Member;
use crate::target::ResolvedTarget;

/// One thing that a fault strikes.
#[derive(Debug, Default)]
struct Strike {
    /// Members, or one side of links.
    group: Vec<Member>,
    /// The other side of those links; empty when members are struck.
    rest: Vec<Member>,
    /// What is struck at the group.
    strikes: Strikes,
    /// Whether those who are struck go on, only worse.
    degrades: bool,
    /// Whether connections between members break, and both ends hear of it.
    breaks: bool,
    /// Whether a leader among those who are struck is told to hand its office over.
    hands_over: bool,
}

/// What a fault strikes from now on. One that acts on links to members and to clients strikes both.
pub(super) fn spans(
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    start_ns: u64,
) -> Vec<FaultSpan> {
    let what = format!("{} of {resolved}", planned.fault.word());
    let span = |strike: Strike| span(&what, strike, start_ns);
    strikes(&planned.fault, resolved).into_iter().map(span).collect()
}

/// Members that are frozen by the run itself.
pub(super) fn frozen(members: &[Member], start_ns: u64) -> FaultSpan {
    span("freeze of the rest", Strike { group: members.to_vec(), ..Strike::default() }, start_ns)
}

/// A member waits for its disk, which no fault has struck.
#[cfg(madsim)]
pub(super) fn stalled(member: Member, start_ns: u64) -> FaultSpan {
    let struck = Strike { group: vec![member], degrades: true, ..Strike::default() };
    span(&format!("long wait of {member} for its disk"), struck, start_ns)
}

/// The disk of a member has become full just now.
#[cfg(madsim)]
pub(super) fn filled(member: Member, at_ns: u64) -> FaultSpan {
    let struck = Strike { group: vec![member], ..Strike::default() };
    FaultSpan { end_ns: at_ns, ..span(&format!("want of space at {member}"), struck, at_ns) }
}

/// A member is down while it gets another program.
#[cfg(madsim)]
pub(super) fn restarted(member: Member, start_ns: u64) -> FaultSpan {
    let struck = Strike { group: vec![member], ..Strike::default() };
    span(&format!("change of the program of {member}"), struck, start_ns)
}

/// The run itself asks something of a member after which another may lead.
pub(super) fn asked(what: &str, member: Member, start_ns: u64) -> FaultSpan {
    span(&format!("{what} of {member}"), hands_over(member), start_ns)
}

/// A member that does not vote yet is part of no quorum.
#[cfg(madsim)]
pub(super) fn learner(member: Member, start_ns: u64) -> FaultSpan {
    let struck = Strike { group: vec![member], ..Strike::default() };
    span(&format!("time of {member} as a learner"), struck, start_ns)
}

/// A member goes on, and hands over first if it leads.
fn hands_over(member: Member) -> Strike {
    Strike { group: vec![member], degrades: true, hands_over: true, ..Strike::default() }
}

fn span(what: &str, strike: Strike, start_ns: u64) -> FaultSpan {
    let Strike { group, rest, strikes, degrades, breaks, hands_over } = strike;
    let numbers = |some: Vec<Member>| some.into_iter().map(|m| u64::from(u32::from(m))).collect();
    let (group, rest) = (numbers(group), numbers(rest));
    let (what, end_ns) = (what.to_owned(), u64::MAX);
    FaultSpan { what, group, rest, strikes, degrades, breaks, hands_over, start_ns, end_ns }
}

fn strikes(fault: &Fault, resolved: &ResolvedTarget) -> Vec<Strike> {
    let (group, rest) = (resolved.group.clone(), resolved.rest.clone());
    let everybody: Vec<Member> = group.iter().chain(&rest).copied().collect();
    let at_group = |strikes| Strike { group: group.clone(), strikes, ..Strike::default() };
    let across = Strike { group: group.clone(), rest: rest.clone(), ..Strike::default() };
    // All links of the group, also those between its members.
    let around = Strike { rest: everybody.clone(), ..at_group(Strikes::Members) };
    let all = || Strike { group: everybody.clone(), ..Strike::default() };
    let slowed = |strike| Strike { degrades: true, ..strike };
    match fault.kind().hinders {
        Hinders::Nothing => Vec::new(),
        Hinders::Group => vec![at_group(Strikes::Members)],
        Hinders::GroupSlowed => {
            let hands_over = matches!(fault, Fault::Operator(OperatorAct::MoveLeader));
            vec![Strike { hands_over, ..slowed(at_group(Strikes::Members)) }]
        }
        Hinders::EachInTurn => group.into_iter().map(hands_over).collect(),
        Hinders::Everybody => vec![all()],
        Hinders::EverybodySlowed => vec![slowed(all())],
        Hinders::Across => vec![across],
        Hinders::AcrossSlowed => vec![slowed(across)],
        hinders @ (Hinders::Links | Hinders::LinksSlowed) => {
            let degrades = hinders == Hinders::LinksSlowed;
            let Fault::Link(fault) = fault else { return vec![Strike { degrades, ..around }] };
            let members = Strike { degrades, ..if resolved.link { across } else { around } };
            match fault.between() {
                _ if resolved.link => vec![members],
                Between::Peers => vec![members],
                Between::Clients => vec![at_group(Strikes::Clients)],
                Between::All => vec![members, at_group(Strikes::Clients)],
            }
        }
        Hinders::Connections => {
            let breaks = matches!(fault, Fault::Network(NetworkFault::Reset { how: Reset::Both }));
            let mut struck = vec![Strike { breaks, ..across }];
            if !resolved.link {
                struck.push(at_group(Strikes::Clients));
            }
            struck
        }
        Hinders::Clients => vec![at_group(Strikes::Clients)],
        Hinders::Streams => vec![at_group(Strikes::Streams)],
        Hinders::Calls => vec![at_group(Strikes::Calls)],
        Hinders::AllCalls => vec![Strike { strikes: Strikes::Calls, ..all() }],
    }
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::fault::{ClientFault, CutFault, LinkFault};

    use super::*;

    /// What a fault of m2 in a cluster of three strikes: group, rest, kind, and whether it degrades.
    fn struck(fault: &Fault) -> Vec<(Vec<u32>, Vec<u32>, Strikes, bool)> {
        let (group, rest) = (vec![Member::new(2)], vec![Member::new(1), Member::new(3)]);
        let resolved = ResolvedTarget { group, rest, link: false };
        let numbers = |some: &[Member]| some.iter().copied().map(u32::from).collect::<Vec<_>>();
        strikes(fault, &resolved)
            .into_iter()
            .map(|one| (numbers(&one.group), numbers(&one.rest), one.strikes, one.degrades))
            .collect()
    }

    #[test]
    fn a_fault_of_clients_strikes_no_member() {
        let only = |fault: Fault| {
            let [(group, rest, strikes, false)] = &struck(&fault)[..] else { panic!("{fault:?}") };
            assert_eq!((&group[..], &rest[..]), (&[2][..], &[][..]), "{fault:?}");
            *strikes
        };
        assert_eq!(only(Fault::Client(ClientFault::SlowWatcher)), Strikes::Streams);
        assert_eq!(only(Fault::Client(ClientFault::ReconnectElsewhere)), Strikes::Streams);
        assert_eq!(only(Fault::Client(ClientFault::Abandon { period_ns: 1 })), Strikes::Calls);
        assert_eq!(only(Fault::Cut(CutFault::IsolateClient)), Strikes::Clients);
        let clog = |between| Fault::Link(LinkFault::Clog { between });
        assert_eq!(only(clog(Between::Clients)), Strikes::Clients);
        assert_eq!(struck(&clog(Between::All)).len(), 2, "the members' links as well");
    }

    #[test]
    fn each_member_that_is_defragmented_may_hand_over() {
        let group: Vec<Member> = Member::all(3).collect();
        let resolved = ResolvedTarget { group, rest: Vec::new(), link: false };
        let struck = strikes(&Fault::Operator(OperatorAct::Defragment), &resolved);
        let alone = |one: &Strike| one.degrades && one.rest.is_empty() && one.group.len() == 1;
        assert!(struck.len() == 3 && struck.iter().all(alone), "{struck:?}");
    }

    #[test]
    fn a_leader_that_is_moved_hands_over() {
        let resolved =
            ResolvedTarget { group: vec![Member::new(2)], rest: Vec::new(), link: false };
        let struck = strikes(&Fault::Operator(OperatorAct::MoveLeader), &resolved);
        assert!(struck.len() == 1 && struck[0].hands_over && struck[0].degrades, "{struck:?}");
    }

    #[test]
    fn a_fault_of_links_strikes_the_links_of_its_group() {
        let links = (vec![2], vec![2, 1, 3], Strikes::Members, false);
        assert_eq!(struck(&Fault::Network(NetworkFault::Isolate)), std::slice::from_ref(&links));
        let between = Between::Peers;
        assert_eq!(struck(&Fault::Link(LinkFault::Clog { between })), std::slice::from_ref(&links));
        let loss = Fault::Link(LinkFault::Loss { permille: 9, between });
        assert_eq!(struck(&loss), [(links.0, links.1, links.2, true)]);
        let partition = (vec![2], vec![1, 3], Strikes::Members, false);
        assert_eq!(struck(&Fault::Network(NetworkFault::Partition)), [partition]);
    }
}
