//! Freezes one thread of an executable.

use mettle_checker::display::time;
use mettle_scenarios::kinds::shipped::FREEZE_THREAD;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tokio::sync::mpsc;

use crate::action::registry::register;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::Identity;
use crate::target::executable::processes::freeze_thread;

register!(FREEZE_THREAD => freeze);

/// The duration counts from the first freeze, because it takes a moment to find a busy thread.
async fn freeze(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    let (report, mut began) = mpsc::channel(1);
    let freeze = |member: &Member| {
        let report = report.clone();
        freeze_thread(*member, move || report.try_send(()).unwrap_or_default())
    };
    let _frozen: Vec<_> = group.iter().filter_map(freeze).collect();
    tokio::select! {
        biased;
        _ = began.recv() => run.ledger.effect(planned.id, Effect::Seen),
        () = run.sleep_until(planned.at_ns + SECOND) => return,
    }
    let from_ns = run.now_ns();
    run.sleep_until(from_ns + planned.duration_ns).await;
    for member in group {
        note_stall(run, *member, from_ns);
    }
}

/// Makes the verdict say so if a member has stopped answering since one of its threads was frozen at `from_ns`.
pub(in crate::action) fn note_stall(run: &RunContext, member: Member, from_ns: u64) {
    let answered_ns = Identity::with(run.model(), |it| it.answered_ns.get(&member).copied());
    let Some(since_ns) = answered_ns.map(|ns| ns.max(from_ns)) else { return };
    let silent_ns = run.now_ns().saturating_sub(since_ns);
    if run.cluster.up_since(member).is_some_and(|ns| ns < from_ns) && silent_ns > run.election_ns()
    {
        let what = format!(
            "the other threads of {member} beside a frozen one: the whole member stalled from {} to {}",
            time(since_ns),
            time(run.now_ns())
        );
        run.model().not_checked_for(silent_ns, what);
    }
}
