//! A member that leads has heard a quorum not long ago.
//!
//! A leader that is cut off steps down within two election timeouts: after the first, whoever spoke
//! just before the cut still counts. The members say when they begin to lead and when they end; the
//! network knows whose bytes a member has read. Nothing is asked of members whose clock or process a
//! fault of the plan may hold up, nor after the traffic: then some members are frozen on purpose.
//! Where members are replaced a quorum has no fixed size: `observe/talks` judges those leaders by their voters.

use std::time::Duration;

use mettle_scenarios::checks;

use crate::host::Host;
use crate::member::Member;
use crate::recorder::Breach;
use crate::run_context::RunContext;

/// So many election timeouts a leader may go without hearing a quorum; one is for a slow tick.
const TIMEOUTS: u64 = 3;

/// Looks at whoever leads, once an election timeout, until the first that has heard no quorum or the
/// end of the traffic.
pub(super) async fn watch(run: RunContext) {
    let election_ns = run.plan.cluster.election_ms * 1_000_000;
    let long_ns = TIMEOUTS * election_ns;
    if run.plan.holds_up_members() || run.plan.replaces_members() {
        return;
    }
    loop {
        run.sleep(Duration::from_nanos(election_ns)).await;
        let now_ns = run.environment.now_ns();
        if now_ns >= run.plan.duration_ns {
            return;
        }
        for (member, (term, since_ns)) in run.observer.in_office() {
            if !run.environment.is_alive(member) || now_ns < since_ns + long_ns {
                continue;
            }
            if run.plan.members > 1 {
                run.looked(checks::ISOLATED_LEADER);
            }
            if let Some(reason) = silence(&run, member, term, now_ns - long_ns) {
                run.recorder.broken(Breach {
                    rule: checks::ISOLATED_LEADER,
                    reason,
                    at_ns: now_ns,
                });
                return;
            }
        }
    }
}

/// What is wrong if a leader has heard no quorum since a time.
fn silence(run: &RunContext, member: Member, term: u64, since_ns: u64) -> Option<String> {
    let heard = run.environment.net.heard_since(Host::Member(member), since_ns);
    let needed = run.plan.members as usize / 2;
    (heard < needed).then(|| {
        let long_ms = (run.environment.now_ns() - since_ns) / 1_000_000;
        format!(
            "{member} leads term {term}, and has heard {heard} other members in {long_ms} ms, where a \
             quorum takes {needed}"
        )
    })
}
