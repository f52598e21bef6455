//! Checks that a membership change was refused for a true reason.

use mettle_observe::model::Impairment;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::change::is_on;
use crate::admin_model::changes::Refusal;
use crate::context::RunContext;

/// etcd counts a peer after five seconds of connection. The rest is the time to start and to connect.
const STABLE_NS: u64 = 9 * SECOND;

/// Checks the refusal of the change that was sent to `at` at `call_ns`, right after a linearizable `MemberList`.
pub(super) fn check_refusal(run: &RunContext, at: Member, call_ns: u64, error: &str) {
    if call_ns < STABLE_NS && !run.capabilities().reconfigures_at_once {
        return;
    }
    let (model, since_ns) = (run.model(), call_ns.saturating_sub(STABLE_NS));
    let is_stable = |it: Member| {
        run.cluster.up_since(it).is_some_and(|ns| ns <= since_ns)
            && !model.is_impaired(it, &[Impairment::Targeted, Impairment::Displaced], since_ns)
    };
    let refusal = Refusal::find(model, at, call_ns..run.now_ns());
    let Some(refusal) = refusal.filter(|_| is_stable(at)) else { return };
    let wrong = refusal.why_wrong(error, call_ns < STABLE_NS, |voter| {
        Member::all(run.spec.members).any(|it| is_stable(it) && is_on(voter, it))
    });
    run.verify(
        checks::ADMIN_RESULT,
        [at],
        wrong.is_none(),
        format!("{at} {}", wrong.unwrap_or_default()),
    );
}
