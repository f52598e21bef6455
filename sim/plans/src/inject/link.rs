//! Faults on individual links, which affect bytes, messages or connection attempts in transit.

use mettle_scenarios::fault::LinkFault;
use mettle_scenarios::plan::PlannedFault;

use super::Run;
use super::links::{Disturbance, aimed_at, hold};
use crate::net::{self, NetEffect};
use crate::target::ResolvedTarget;

/// Injects the fault, and heals it after its duration.
pub async fn run(
    run: &impl Run,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &LinkFault,
) {
    let (simulated, seen) = simulated(fault);
    let directions = aimed_at(run, resolved, fault.between());
    hold(run, planned, resolved, Disturbance { directions, fault: simulated }, seen).await;
}

/// Converts a scenario's fault to that of the simulated network, with the predicate that detects its effect.
fn simulated(fault: &LinkFault) -> (net::LinkFault, fn(NetEffect) -> bool) {
    let ppm = |permille: u32| permille * 1000;
    match *fault {
        LinkFault::Clog { .. } => (net::LinkFault::Clog, |effect| effect.blocked() > 0),
        LinkFault::Bandwidth { bytes_per_s, .. } => {
            (net::LinkFault::Bandwidth { bytes_per_s }, |effect| effect.bytes_queued > 0)
        }
        LinkFault::Loss { permille, .. } => {
            (net::LinkFault::Loss { ppm: ppm(permille) }, |effect| effect.segments_lost > 0)
        }
        LinkFault::CorruptBytes { permille, .. } => {
            (net::LinkFault::Corrupt { ppm: ppm(permille) }, |effect| effect.bits_flipped > 0)
        }
        LinkFault::Duplicate { permille } => {
            let fault = net::LinkFault::Duplicate { ppm: ppm(permille) };
            (fault, |effect| effect.messages_duplicated > 0)
        }
        LinkFault::Reorder { permille } => {
            let fault = net::LinkFault::Reorder { ppm: ppm(permille) };
            (fault, |effect| effect.messages_reordered > 0)
        }
        LinkFault::ConnectRefused { .. } => {
            (net::LinkFault::RefuseConnect, |effect| effect.dials_refused > 0)
        }
        LinkFault::ConnectHang { .. } => {
            (net::LinkFault::HangConnect, |effect| effect.dials_hung > 0)
        }
    }
}
