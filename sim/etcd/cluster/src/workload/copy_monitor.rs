//! Checks that a leader reports when it has the only reachable copy of the keys, as it can beside an arbiter.

use mettle_excuses::table::IMPAIRED_LEADER;
use mettle_observe::model::{Impairment, Role};
use mettle_scenarios::checks;
use mettle_world::host::ClientNumber;

use super::Workload;
use crate::context::RunContext;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| run.spec.arbiter().is_some(),
    start: |run, tasks| tasks.background(run.each_epoch(monitor)),
};

/// The election timeouts within which the manual promises the report.
const TIMEOUTS: u64 = 4;

async fn monitor(run: RunContext) {
    let (client, model) = (run.client_beside(ClientNumber::auxiliary(91)), run.model());
    let election_ns = run.election_ns();
    // The only running data voter with its term, and the boot numbers, which reveal a brief start of another.
    let sample = || {
        let (copies, arbiters): (Vec<_>, Vec<_>) =
            model.voters().into_iter().partition(|it| model.machine(*it).role == Role::Data);
        let running =
            copies.iter().copied().filter(|it| run.environment.is_alive(*it)).collect::<Vec<_>>();
        let ([only], [_]) = (&running[..], &arbiters[..]) else { return None };
        let boots: Vec<_> = copies.iter().map(|it| run.cluster.boot_number(*it)).collect();
        Some((*only, *run.observer.in_office().get(only)?, boots))
    };
    let (mut known, mut since_ns) = (None, 0);
    loop {
        run.sleep_ns(election_ns / 2).await;
        if sample() != known {
            (known, since_ns) = (sample(), client.now_ns());
        }
        if let Some((leader, ..)) = known
            && client.now_ns() >= since_ns + TIMEOUTS * election_ns
            && let Ok(status) = client.status(leader, election_ns).await
            && sample() == known
        {
            run.count_case(checks::SINGLE_COPY);
            if !status.errors.iter().any(|it| it.contains("one current copy"))
                && !run.excuses(
                    &IMPAIRED_LEADER,
                    &[Impairment::Targeted],
                    (leader, since_ns),
                    checks::SINGLE_COPY,
                )
            {
                let reason = format!(
                    "{leader} has been the only running data voter for {TIMEOUTS} election timeouts, but its Status does not say so"
                );
                return run.violate(checks::SINGLE_COPY, [leader], reason);
            }
        }
    }
}
