//! Metrics about arbiters and copies of the keys, which have no etcd equivalent.

use mettle_core::node::Handle;
use mettle_core::node::membership::copies::Shortage;

use super::Page;

pub(super) fn write_metrics(page: &mut Page, node: &Handle) {
    let shortage = node.shortage();
    page.gauge(
        "mettle_single_copy",
        "1 if the cluster has an arbiter, and only one data voter is reachable and up to date.",
        u8::from(shortage == Some(Shortage::OneCopy)),
    );
    page.gauge(
        "mettle_stuck_behind_arbiter",
        "1 if an arbiter leads, and no reachable data voter has every committed write.",
        u8::from(shortage == Some(Shortage::NoCopy)),
    );
    page.gauge(
        "mettle_arbiters_unreachable",
        "Number of arbiters from which this member receives nothing.",
        node.unreachable_arbiters(),
    );
}
