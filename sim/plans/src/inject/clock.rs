//! Clock faults on members and on clients.

use mettle_scenarios::fault::{ClockFault, Way};
use mettle_scenarios::plan::PlannedFault;

use super::{Links, Run};
use crate::clock::Clocks;
use crate::host::Host;
use crate::target::ResolvedTarget;

const MILLION: i64 = 1_000_000;

/// Injects the fault, and corrects the clocks after its duration.
pub async fn run(
    run: &impl Run,
    clocks: &Clocks,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &ClockFault,
) {
    let hosts: Vec<Host> = match fault {
        ClockFault::ClockOfClient { .. } => run.net().clients(),
        _ => resolved.group.iter().copied().map(Host::Member).collect(),
    };
    let span = run.fault_begins(planned, resolved);
    for host in &hosts {
        set_wrong(clocks, *host, fault);
    }
    let end_ns = planned.at_ns + planned.duration_ns;
    let was_off = if let ClockFault::ClockStrobe { by_ns, period_ns } = fault {
        strobe(run, clocks, &hosts, Strobe { by_ns: *by_ns, period_ns: *period_ns, end_ns }).await
    } else {
        run.sleep_until(end_ns).await;
        false
    };
    if was_off || hosts.iter().any(|host| is_off(run, clocks, *host)) {
        run.had_effect(planned);
    }
    for host in &hosts {
        clocks.heal(*host);
    }
    run.fault_ends(planned, span);
}

/// Returns whether `host` is running and its clock is off by more than a heartbeat interval.
fn is_off(run: &impl Run, clocks: &Clocks, host: Host) -> bool {
    let noticed_ns = run.plan().cluster.heartbeat_ms * 1_000_000;
    let runs = host.member().is_none_or(|member| run.running().contains(&member));
    let wall_ns = clocks.wall_error_ns(host).unsigned_abs();
    runs && wall_ns.max(clocks.monotonic_error_ns(host).unsigned_abs()) > noticed_ns
}

fn signed(by: u64, way: Way) -> i64 {
    let by = i64::try_from(by).unwrap_or(i64::MAX);
    match way {
        Way::Ahead => by,
        Way::Behind => -by,
    }
}

/// Applies `fault` to the clocks of `host`.
fn set_wrong(clocks: &Clocks, host: Host, fault: &ClockFault) {
    match *fault {
        ClockFault::ClockOffset { by_ns, way } => clocks.set_offset(host, signed(by_ns, way)),
        ClockFault::ClockDrift { ppm, way } | ClockFault::ClockOfClient { ppm, way } => {
            clocks.set_drift(host, signed(ppm.into(), way).max(1 - MILLION));
        }
        ClockFault::ClockStep { by_ns, way } => clocks.step(host, signed(by_ns, way)),
        ClockFault::ClockFreeze => clocks.freeze(host),
        ClockFault::ClockStrobe { .. } => {}
    }
}

/// Parameters of a clock that jumps back and forth.
#[expect(clippy::struct_field_names, reason = "the suffix is the unit")]
struct Strobe {
    by_ns: u64,
    period_ns: u64,
    end_ns: u64,
}

/// Steps the clocks forward and back periodically. Returns whether the clock of a running process was ever noticeably
/// off between two steps.
async fn strobe(run: &impl Run, clocks: &Clocks, hosts: &[Host], strobe: Strobe) -> bool {
    let (mut way, mut was_off) = (Way::Ahead, false);
    let end_ns = strobe.end_ns.min(run.plan().duration_ns);
    while run.now_ns() < end_ns {
        for host in hosts {
            clocks.step(*host, signed(strobe.by_ns, way));
        }
        way = if way == Way::Ahead { Way::Behind } else { Way::Ahead };
        run.sleep_until((run.now_ns() + strobe.period_ns).min(end_ns)).await;
        was_off |= hosts.iter().any(|host| is_off(run, clocks, *host));
    }
    was_off
}
