//! Integrity: detects and repairs corruption, diverged states, and stale or forked data directories.

mod corruption_check;
pub(crate) mod corruption_reports;
mod digest_audit;
mod digests;
mod lineage;
mod peer_rejections;
pub mod record_repair;
mod repair;
pub mod repair_stats;
pub mod scrub;

use self::corruption_check::Checks;
use self::digest_audit::Audit;
use self::digests::AUDIT_TICKS;
use self::lineage::Markers;
pub use self::lineage::{latest_write_in, markers_in};
use self::peer_rejections::Quorum;
pub use self::peer_rejections::{RejectionCause, is_outvoted};
use self::repair_stats::RepairMethod;
use super::context::Context;
use crate::consensus::types::Index;

/// The event loop's state for detecting and repairing corruption and divergence.
pub(crate) struct Integrity {
    audit: Audit,
    /// Ticks until the leader publishes its state digest again.
    ticks_to_audit: u32,
    checks: Checks,
    markers: Markers,
    quorum: Quorum,
    /// The repair in progress at startup, and the index that must be applied to complete it.
    first_repair: Option<(RepairMethod, Index)>,
}

impl Integrity {
    pub(super) fn new(node: &Context, timeout_ticks: u32) -> Integrity {
        let (shared, commit) = (&node.shared, node.core.status().commit);
        Integrity {
            audit: Audit::new(shared.identity.member_id),
            ticks_to_audit: AUDIT_TICKS,
            checks: Checks::new(
                shared.config.limits.checks,
                shared.config.heartbeat_interval,
                timeout_ticks,
            ),
            markers: Markers::new(&shared.store()),
            quorum: Quorum::default(),
            first_repair: shared.metrics.repairs.under_way().map(|means| (means, commit)),
        }
    }
}
