//! Checks that a leader has recently received traffic from a quorum.
//!
//! An isolated leader must step down within two election timeouts; after the first, peers that responded just before
//! the partition still count as active. Members report when they gain and lose leadership, and the simulated network
//! records whose bytes each member has read.

use mettle_excuses::table::LATE_TIMERS;
use mettle_observe::model::Impairment;
use mettle_scenarios::checks;
use mettle_world::host::Host;

use crate::context::RunContext;

/// Election timeouts that a leader may go without traffic from a quorum: two, plus one for a late tick.
const TIMEOUTS: u64 = 3;

/// Checks every leader once per election timeout, until the first violation or the end of the workload.
pub(super) async fn watch(run: RunContext) {
    let long_ns = TIMEOUTS * run.election_ns();
    loop {
        run.sleep_ns(run.election_ns()).await;
        let now_ns = run.now_ns();
        if now_ns >= run.spec.duration_ns {
            return;
        }
        let from_ns = now_ns.saturating_sub(long_ns);
        for (member, (term, since_ns)) in run.observer.in_office() {
            if !run.environment.is_alive(member) || now_ns < since_ns + long_ns {
                continue;
            }
            if run.model().voters().len() > 1 {
                run.count_case(checks::ISOLATED_LEADER);
            }
            let peers = run.environment.net.heard_since(Host::Member(member), from_ns);
            let needed = run.model().fewest_voters(from_ns) / 2;
            if peers < needed
                && !run.excuses(
                    &LATE_TIMERS,
                    Impairment::LATE_TIMERS,
                    (member, from_ns),
                    checks::ISOLATED_LEADER,
                )
            {
                let long_ms = long_ns / 1_000_000;
                let reason = format!(
                    "{member} is still the leader of term {term}, but received traffic from only {peers} peers in \
                     the last {long_ms} ms; a quorum needs {needed}"
                );
                return run.violate(checks::ISOLATED_LEADER, [member], reason);
            }
        }
    }
}
