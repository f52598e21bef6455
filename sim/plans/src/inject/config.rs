//! Configures the simulated network and disks from a plan.

use mettle_scenarios::Plan;
use mettle_scenarios::settings::{DiskSettings, NetworkSettings, Writeback};

use crate::disk::{self, DiskConfig};
use crate::host::Host;
use crate::member::Member;
use crate::net::{NetConfig, NetHandle};

/// Returns the behaviour of the network when no fault is active.
pub fn net_config(plan: &Plan) -> NetConfig {
    let NetworkSettings { latency, segment_bytes, tail_lost_permille, .. } = plan.network;
    NetConfig {
        latency: latency.into(),
        segment: if segment_bytes == 0 { usize::MAX } else { segment_bytes as usize },
        tail_lost_ppm: tail_lost_permille * 1000,
        ..NetConfig::default()
    }
}

/// Sets the latencies between the members of different regions.
pub fn place_in_regions(plan: &Plan, net: &NetHandle) {
    for from in Member::all(plan.members) {
        for to in Member::all(plan.members) {
            let latency = plan.network.latency_between(from.into(), to.into());
            if latency != plan.network.latency {
                net.set_latency(Host::Member(from), Host::Member(to), latency.into());
            }
        }
    }
}

/// Returns the behaviour of the disks when no fault is active.
pub fn disk_config(plan: &Plan) -> DiskConfig {
    let DiskSettings { read, write, sync, mib_ns, record_ns, .. } = plan.disk;
    let (read, write, sync) = (read.into(), write.into(), sync.into());
    DiskConfig { read, write, sync, mib_ns, record_ns, ..DiskConfig::default() }
}

/// Returns how the plan's disks behave after a failed sync.
pub fn writeback(plan: &Plan) -> disk::Writeback {
    match plan.disk.writeback {
        Some(Writeback::Block) => disk::Writeback::Blocks,
        Some(Writeback::Sector) | None => {
            disk::Writeback::Sectors(disk::SECTOR.max(plan.disk.unsynced.sector_bytes.into()))
        }
    }
}
