//! Maps each fault to the exemptions from the availability checks that it causes.

use std::ops::Range;

use mettle_checker::service::{Cause, Exemption, Impact, Scope};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::{
    Between, Crash, Fault, FaultImpact, Maintenance, NetworkFault, OperatorAction, ProcessFault,
    Reset,
};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

/// Returns the exemptions of a fault that starts at `start_ns`. They last until the fault is healed.
pub(super) fn of(planned: &PlannedFault, target: &ResolvedTarget, start_ns: u64) -> Vec<Exemption> {
    let exemption = |(scope, impact)| {
        let what = format!("{} of {}", planned.fault.word(), super::target_name(planned, target));
        let cause = Cause { what, impact, fault: Some(planned.id) };
        Exemption { scope, interval: start_ns..u64::MAX, cause }
    };
    if planned.target.client().is_some() {
        return vec![exemption((Scope::Clients(vec![0]), Impact::Outage))];
    }
    scopes(&planned.fault, target).into_iter().map(exemption).collect()
}

/// Returns an exemption whose cause reads "`what` of `member`".
pub(crate) fn of_member(member: Member, time: Range<u64>, what: &str, impact: Impact) -> Exemption {
    Exemption::of_members(vec![member.into()], time, format!("{what} of {member}"), impact)
}

/// Converts members to the numbers that the checker uses.
pub(crate) fn numbers(members: &[Member]) -> Vec<u64> {
    members.iter().map(|member| u32::from(*member).into()).collect()
}

fn scopes(fault: &Fault, target: &ResolvedTarget) -> Vec<(Scope, Impact)> {
    use Impact::{Outage, Slowdown, Transfer};
    // The model has the times at which these stop a member.
    if let Fault::Maintenance(Maintenance::CopyData { .. } | Maintenance::SaveBackup { .. }) = fault
    {
        return Vec::new();
    }
    let (group, rest) = (numbers(&target.group), numbers(&target.rest));
    let all = [&group[..], &rest].concat();
    let across = Scope::links(group.clone(), rest);
    let clients = (Scope::Clients(group.clone()), Outage);
    match fault.kind().hinders {
        FaultImpact::Nothing => Vec::new(),
        // A machine without power does not close its connections, so its clients keep using dead ones.
        FaultImpact::Group if cuts_power(fault) => {
            vec![(Scope::Members(group), Outage), clients]
        }
        FaultImpact::Group => vec![(Scope::Members(group), Outage)],
        FaultImpact::GroupSlowed if *fault == Fault::Operator(OperatorAction::MoveLeader) => {
            vec![(Scope::Members(group), Transfer)]
        }
        FaultImpact::GroupSlowed => vec![(Scope::Members(group), Slowdown)],
        FaultImpact::EachInTurn => {
            group.into_iter().map(|it| (Scope::Members(vec![it]), Transfer)).collect()
        }
        FaultImpact::Everybody => vec![(Scope::Members(all), Outage)],
        FaultImpact::EverybodySlowed => vec![(Scope::Members(all), Slowdown)],
        FaultImpact::Across => vec![(across, Outage)],
        FaultImpact::AcrossSlowed => vec![(across, Slowdown)],
        hinders @ (FaultImpact::Links | FaultImpact::LinksSlowed) => {
            let impact = if hinders == FaultImpact::Links { Outage } else { Slowdown };
            // All links of the group, including those between its members.
            let around = (Scope::links(group, all), impact);
            let Fault::Link(fault) = fault else { return vec![around] };
            match fault.between() {
                _ if target.link => vec![(across, impact)],
                Between::Peers => vec![around],
                Between::Clients => vec![clients],
                Between::All => vec![around, clients],
            }
        }
        FaultImpact::Connections => {
            let is_noticed =
                matches!(fault, Fault::Network(NetworkFault::Reset { how: Reset::Both }));
            let peers = (across, if is_noticed { Impact::Reset } else { Outage });
            if target.link { vec![peers] } else { vec![peers, clients] }
        }
        // A user watches on the connection of its calls, so dropping them breaks its streams too.
        FaultImpact::Clients | FaultImpact::Calls => vec![clients],
        FaultImpact::Streams => vec![(Scope::Streams(group), Outage)],
        FaultImpact::AllCalls => vec![(Scope::Calls(all), Outage)],
    }
}

pub(crate) fn cuts_power(fault: &Fault) -> bool {
    let Fault::Process(fault) = fault else { return false };
    matches!(
        fault,
        ProcessFault::CrashAt { by: Crash::PowerLoss, .. }
            | ProcessFault::PowerLoss { .. }
            | ProcessFault::PowerLossMany { .. }
            | ProcessFault::LostUnsynced
            | ProcessFault::TornWrite
            | ProcessFault::LostRename
            | ProcessFault::CrashPoint { .. }
    )
}
