//! Network partitions with a special shape or timing: bridge, ring, flap, swizzle, and isolation from clients.

use mettle_scenarios::fault::{CutFault, Fault, NetworkFault};
use mettle_scenarios::plan::PlannedFault;

use super::links::{Direction, Disturbance, across, between, both, hold, to_clients};
use super::{Links, Run};
use crate::member::Member;
use crate::net::LinkFault;
use crate::stream::{FaultId, Stream, Streams};
use crate::target::ResolvedTarget;

/// Injects the fault, and heals it after its duration.
pub async fn run(
    run: &impl Run,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &CutFault,
) {
    let mut stream = shape_stream(run.streams(), planned.id);
    let directions = match fault {
        CutFault::IsolateClient => both(&to_clients(run, resolved)),
        CutFault::PartitionBridge => bridge(resolved, &mut stream),
        CutFault::PartitionRing => ring(run.plan().members),
        CutFault::Flap { cut_ns, open_ns } => {
            return flap(run, planned, resolved, Rhythm { cut_ns: *cut_ns, open_ns: *open_ns })
                .await;
        }
        CutFault::Swizzle => return swizzle(run, planned, resolved, &mut stream).await,
    };
    let cut = Disturbance { directions, fault: LinkFault::Cut };
    hold(run, planned, resolved, cut, |effect| effect.blocked() > 0).await;
}

/// Names the sides that fault `id` separates in a cluster of `members`, or returns `None` if it is no partition.
///
/// `m1 | m2 m3` is cut in both directions, and `m1 -> m2 m3` in one.
pub fn sides(
    fault: &Fault,
    id: u32,
    resolved: &ResolvedTarget,
    members: u32,
    streams: Streams,
) -> Option<String> {
    let names = |side: &[Member]| {
        let mut side = side.to_vec();
        side.sort_unstable();
        let names: Vec<String> = side.iter().map(ToString::to_string).collect();
        if names.is_empty() { "nobody".to_owned() } else { names.join(" ") }
    };
    let (group, rest) = (names(&resolved.group), names(&resolved.rest));
    Some(match fault {
        Fault::Network(NetworkFault::Partition) | Fault::Cut(CutFault::Flap { .. }) => {
            format!("{group} | {rest}")
        }
        Fault::Network(NetworkFault::PartitionOneWay) => format!("{group} -> {rest}"),
        Fault::Network(NetworkFault::Isolate) => {
            let alone = resolved.group.iter().map(ToString::to_string);
            let rest = (!resolved.rest.is_empty()).then_some(rest);
            alone.chain(rest).collect::<Vec<_>>().join(" | ")
        }
        Fault::Cut(CutFault::IsolateClient) => format!("{group} | clients"),
        Fault::Cut(CutFault::PartitionBridge) => {
            let [left, right] = halves(resolved, &mut shape_stream(streams, id));
            format!("{} | {}, bridged by {group}", names(&left), names(&right))
        }
        Fault::Cut(CutFault::PartitionRing) if members == 3 => {
            let cut = ring(members).into_iter().map(|(from, to)| format!("{from} -> {to}"));
            cut.collect::<Vec<_>>().join(", ")
        }
        Fault::Cut(CutFault::PartitionRing) => {
            format!("each of m1 to m{members} | all but its two neighbours")
        }
        _ => return None,
    })
}

fn shape_stream(streams: Streams, id: u32) -> Stream {
    streams.open("cut shape", id.into(), 0)
}

/// Splits the non-target members into two random halves.
fn halves(resolved: &ResolvedTarget, stream: &mut Stream) -> [Vec<Member>; 2] {
    let mut left = shuffled(&resolved.rest, stream);
    let right = left.split_off(left.len() / 2);
    [left, right]
}

/// Returns the links between the [`halves`].
fn bridge(resolved: &ResolvedTarget, stream: &mut Stream) -> Vec<Direction> {
    let [left, right] = halves(resolved, stream);
    let cut = left.iter().flat_map(|a| right.iter().map(|b| between(*a, *b)));
    both(&cut.collect::<Vec<_>>())
}

/// Returns the links to cut for a ring. Of five members, each keeps two neighbours; of three, each receives from one.
fn ring(members: u32) -> Vec<Direction> {
    let steps =
        |a: Member, b: Member| (b.index() + members as usize - a.index()) % members as usize;
    let all = Member::all(members).flat_map(|a| Member::all(members).map(move |b| (a, b)));
    let cut = all.filter(|(a, b)| match steps(*a, *b) {
        0 | 1 => false,
        last if last + 1 == members as usize => members == 3,
        _ => true,
    });
    cut.map(|(a, b)| between(a, b)).collect()
}

/// The closed and open periods of a flapping partition.
struct Rhythm {
    cut_ns: u64,
    open_ns: u64,
}

async fn flap(run: &impl Run, planned: &PlannedFault, resolved: &ResolvedTarget, rhythm: Rhythm) {
    let id = FaultId(planned.id);
    let net = run.net();
    let end_ns = (planned.at_ns + planned.duration_ns).min(run.plan().duration_ns);
    let span = run.fault_begins(planned, resolved);
    let (mut cycles, mut held) = (0, 0);
    while run.now_ns() < end_ns {
        for (from, to) in both(&across(resolved)) {
            net.inject(id, from, to, LinkFault::Cut);
        }
        run.sleep_until((run.now_ns() + rhythm.cut_ns).min(end_ns)).await;
        net.heal(id);
        let so_far = net.effect(id).blocked();
        cycles += u32::from(so_far > held);
        held = so_far;
        run.sleep_until((run.now_ns() + rhythm.open_ns).min(end_ns)).await;
    }
    run.fault_ends(planned, span);
    if cycles >= 2 {
        run.had_effect(planned);
    }
}

/// Clogs the members' links one member at a time in the first half of the duration, and unclogs them in the second.
async fn swizzle(
    run: &impl Run,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    stream: &mut Stream,
) {
    let net = run.net();
    // Each member's clog has its own fault id, so that it can be healed separately.
    let id = |member: Member| FaultId(planned.id | u32::from(member) << 28);
    let (clogged, released) =
        (shuffled(&resolved.group, stream), shuffled(&resolved.group, stream));
    let span = run.fault_begins(planned, resolved);
    let step_ns = planned.duration_ns / (2 * clogged.len() as u64 + 1);
    let mut at_ns = planned.at_ns;
    for member in &clogged {
        let others = Member::all(run.plan().members).filter(|other| other != member);
        for (from, to) in both(&others.map(|other| between(*member, other)).collect::<Vec<_>>()) {
            net.inject(id(*member), from, to, LinkFault::Clog);
        }
        at_ns += step_ns;
        run.sleep_until(at_ns).await;
    }
    for member in &released {
        at_ns += step_ns;
        run.sleep_until(at_ns).await;
        net.heal(id(*member));
    }
    run.fault_ends(planned, span);
    if released.iter().any(|member| net.effect(id(*member)).blocked() > 0) {
        run.had_effect(planned);
    }
}

fn shuffled(members: &[Member], stream: &mut Stream) -> Vec<Member> {
    let mut left = members.to_vec();
    let mut shuffled = Vec::new();
    while !left.is_empty() {
        shuffled.push(left.remove(stream.below(left.len() as u64) as usize));
    }
    shuffled
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::host::Host;
    use crate::target::ClusterView;

    /// Returns, for each member, the members that it can receive from, including itself.
    fn reachable_from(members: u32) -> Vec<BTreeSet<Host>> {
        let cut = ring(members);
        let all = || Member::all(members).map(Host::Member);
        all().map(|to| all().filter(|from| !cut.contains(&(*from, to))).collect()).collect()
    }

    fn sides_of(fault: &Fault, target: &str) -> (ResolvedTarget, Option<String>) {
        let (streams, members) = (Streams::new(1), Member::all(4).collect::<Vec<_>>());
        let running = members.clone();
        let view = ClusterView { streams, members, running, leader: None, struck: Vec::new() };
        let resolved = view.resolve(7, serde_json::from_str(target).unwrap()).unwrap();
        let sides = sides(fault, 7, &resolved, 4, streams);
        (resolved, sides)
    }

    #[test]
    fn two_groups_are_cut_from_the_rest_and_the_ends_of_a_link_from_each_other() {
        let (together, link) = (r#"["m1", "m3"]"#, r#"{ "from": "m1", "to": "m3" }"#);
        for (fault, target, links, expected) in [
            (NetworkFault::Partition, together, 4, "m1 m3 | m2 m4"),
            (NetworkFault::Partition, link, 1, "m1 | m3"),
            (NetworkFault::PartitionOneWay, together, 4, "m1 m3 -> m2 m4"),
            (NetworkFault::Isolate, together, 4, "m1 | m3 | m2 m4"),
        ] {
            let (resolved, sides) = sides_of(&Fault::Network(fault), target);
            assert_eq!((across(&resolved).len(), sides.as_deref()), (links, Some(expected)));
        }
        assert_eq!(sides_of(&Fault::Cut(CutFault::Swizzle), together).1, None);
    }

    #[test]
    fn a_bridge_names_the_halves_that_it_cuts() {
        let (resolved, sides) = sides_of(&Fault::Cut(CutFault::PartitionBridge), r#""m2""#);
        let cut = bridge(&resolved, &mut shape_stream(Streams::new(1), 7));
        let alone = cut.iter().find(|(a, _)| cut.iter().filter(|(b, _)| a == b).count() == 2);
        let sides = sides.unwrap();
        assert!(sides.starts_with(&format!("{} | ", alone.unwrap().0)), "{sides}");
        assert!(sides.ends_with(", bridged by m2"), "{sides}");
    }

    #[test]
    fn in_a_ring_every_member_sees_a_different_majority() {
        for members in [3, 5] {
            let reachable_from = reachable_from(members);
            assert!(
                reachable_from.iter().all(|some| some.len() == members as usize / 2 + 1),
                "{reachable_from:?}"
            );
            assert_eq!(reachable_from.iter().collect::<BTreeSet<_>>().len(), members as usize);
        }
    }
}
