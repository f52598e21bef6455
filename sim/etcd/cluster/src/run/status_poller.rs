//! Polls the `Status` of members that report no events. A leadership between two polls is missed.

use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use super::quota::DatabaseSizes;
use crate::context::RunContext;
use crate::target::executable::Identity;

const POLLS_PER_ELECTION: u64 = 2;

pub(super) async fn poll(run: RunContext, member: Member) {
    let client = run.client_beside(ClientNumber::ASKER);
    loop {
        let boot = run.cluster.boot_number(member);
        let call_ns = run.now_ns();
        if let Ok(status) = client.status(member, run.spec.traffic.deadline_ns).await
            && run.cluster.boot_number(member) == boot
        {
            run.observer.polled(member, &status);
            DatabaseSizes::report(run.model(), member, call_ns, status.db_size);
            run.report_version(member, &status.version);
            Identity::with(run.model(), |it| {
                it.answered_ns.insert(member, run.now_ns());
                it.versions.insert(status.version);
            });
        }
        run.sleep_ns(run.election_ns() / POLLS_PER_ELECTION).await;
    }
}
