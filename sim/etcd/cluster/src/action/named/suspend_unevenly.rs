//! Suspends executables, and then lets each connection catch up at its own pace.

use mettle_scenarios::kinds::shipped::SUSPEND_UNEVENLY;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::action::registry::register;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::processes::catch_up_unevenly;

const CATCH_UP_NS: u64 = 50_000_000;

register!(SUSPEND_UNEVENLY => suspend);

async fn suspend(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    let (id, from_ns) = (FaultId(planned.id), run.now_ns());
    let suspended: Vec<_> =
        group.iter().copied().filter(|it| run.cluster.suspend(*it, id)).collect();
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    for member in suspended {
        run.cluster.resume(member, id);
        catch_up_unevenly(member, CATCH_UP_NS);
        run.ledger.effect(planned.id, Effect::Missed { member, from_ns, to_ns: run.now_ns() });
    }
}
