//! Helpers that select the directed links of a fault's target, and apply a fault to them for a time.

use mettle_scenarios::fault::Between;
use mettle_scenarios::plan::PlannedFault;

use super::{Links, Run};
use crate::host::Host;
use crate::member::Member;
use crate::net::{LinkFault, NetEffect};
use crate::stream::FaultId;
use crate::target::ResolvedTarget;

/// One direction of one link.
pub type Direction = (Host, Host);

/// A link fault and the directed links that it applies to.
pub struct Disturbance {
    /// The directed links.
    pub directions: Vec<Direction>,
    /// The fault on each.
    pub fault: LinkFault,
}

/// Applies `disturbance` for the fault's duration. Afterwards `seen` decides whether it had an effect.
pub async fn hold(
    run: &impl Run,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    disturbance: Disturbance,
    seen: fn(NetEffect) -> bool,
) {
    let id = FaultId(planned.id);
    let net = run.net();
    for (from, to) in disturbance.directions {
        net.inject(id, from, to, disturbance.fault);
    }
    let span = run.fault_begins(planned, resolved);
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    net.heal(id);
    run.fault_ends(planned, span);
    if seen(net.effect(id)) {
        run.had_effect(planned);
    }
}

/// Returns the links from each member of `resolved.group` to each member of `resolved.rest`.
pub fn across(resolved: &ResolvedTarget) -> Vec<Direction> {
    let to_rest =
        |from: &Member| resolved.rest.iter().map(move |to| between(*from, *to)).collect::<Vec<_>>();
    resolved.group.iter().flat_map(to_rest).collect()
}

/// Returns the link from one member to another.
pub fn between(from: Member, to: Member) -> Direction {
    (Host::Member(from), Host::Member(to))
}

/// Returns the links from each target member to every other member, including other targets.
pub(crate) fn to_all_peers(resolved: &ResolvedTarget, members: u32) -> Vec<Direction> {
    let group = resolved.group.iter();
    group
        .flat_map(|a| Member::all(members).filter(move |b| b != a).map(|b| between(*a, b)))
        .collect()
}

/// Returns the links from each target member to each client.
pub fn to_clients(run: &impl Run, resolved: &ResolvedTarget) -> Vec<Direction> {
    let clients = run.net().clients();
    let to_all = |member: &Member| {
        let from = Host::Member(*member);
        clients.iter().map(move |client| (from, *client)).collect::<Vec<_>>()
    };
    resolved.group.iter().flat_map(to_all).collect()
}

/// Returns the links that a link fault affects: the named link, or all links of a group in both directions.
pub(crate) fn aimed_at(
    run: &impl Run,
    resolved: &ResolvedTarget,
    whose: Between,
) -> Vec<Direction> {
    if resolved.link {
        return across(resolved);
    }
    let mut directions = Vec::new();
    if whose != Between::Clients {
        directions.extend(to_all_peers(resolved, run.plan().members));
    }
    if whose != Between::Peers {
        directions.extend(to_clients(run, resolved));
    }
    both(&directions)
}

/// Adds the reverse of each direction, and removes duplicates.
pub fn both(directions: &[Direction]) -> Vec<Direction> {
    let mut all: Vec<Direction> =
        directions.iter().flat_map(|(a, b)| [(*a, *b), (*b, *a)]).collect();
    all.sort_unstable();
    all.dedup();
    all
}
