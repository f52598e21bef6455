//! Faults inside a member's process: a stalled task, and a state that is altered beneath its checksums.

use std::time::Duration;

use mettle_checker::history::{PutRequest, Request};
use mettle_observe::observer::{Trap, TrapTarget};
use mettle_plans::target::ResolvedTarget;
use mettle_platform::hook as probe;
use mettle_scenarios::checks;
use mettle_scenarios::fault::{StatePart, Task};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::disk::{DiskEffect, FileClass};
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use tokio::sync::oneshot;

use crate::action::named::freeze_thread::note_stall;
use crate::action::witness::REPLACED_WITHIN_HEARTBEATS;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::probes;
use crate::target::executable::processes::freeze_thread;

/// Returns the name under which the server spawns a task.
fn name(task: Task) -> &'static str {
    match task {
        Task::WalWriter => "log writer",
        Task::Applier => "applier",
        Task::Compactor => "compactor",
        Task::SnapshotSender => "snapshot sender",
        Task::SnapshotReceiver => "snapshot receiver",
        Task::WatchHub => "watch sync",
        Task::PeerLink => "peer connection",
        Task::Lessor => "lessor",
    }
}

/// Lets the fault explain the same exits of a member as a disk fault with this effect.
fn explains_exit(run: &RunContext, planned: &PlannedFault, member: Member, effect: DiskEffect) {
    run.cluster.disk_fault(member, FaultId(planned.id), FileClass::State);
    run.environment.disk.with(member, |volume, _| volume.add_effect(FaultId(planned.id), effect));
}

/// Stalls the task, or the thread that does its work, when it next runs. It resumes when the result is dropped.
async fn stall_next(
    run: &RunContext,
    task: Task,
    group: Vec<Member>,
) -> Option<(Member, Box<dyn Send>)> {
    if run.capabilities().reports_events {
        let stalled = run.observer.stall_next(name(task), group).await.ok()?;
        return Some((stalled.member, Box::new(stalled)));
    }
    let (reached, member) = oneshot::channel();
    run.observer.set_trap(Trap {
        probe: probes::of_task(task).to_owned(),
        whom: TrapTarget::Members(group),
        until_ns: run.spec.duration_ns,
        strike: Box::new(|member| reached.send(member).unwrap_or_default()),
    });
    let member = member.await.ok()?;
    Some((member, freeze_thread(member, || {})?))
}

pub(super) async fn stall(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    task: Task,
    stall_ns: u64,
) {
    let (member, stalled) = tokio::select! {
        biased;
        Some(stalled) = stall_next(run, task, resolved.group.clone()) => stalled,
        () = run.sleep_until(planned.at_ns + planned.duration_ns) => return,
    };
    let span = run.fault_begins(planned, &run.view().against_rest(vec![member]));
    run.ledger.effect(planned.id, Effect::Seen);
    explains_exit(run, planned, member, DiskEffect { stalled: 1, ..DiskEffect::default() });
    let from_ns = run.now_ns();
    run.sleep_until(from_ns + stall_ns).await;
    note_stall(run, member, from_ns);
    drop(stalled);
    run.fault_ends(planned, span);
}

/// Alters a member's state, and waits until the member has replaced it, if necessary beyond the end of the traffic.
/// The fault explains an exit of this member only, so `members_stay_up` fails if another one gives up its state.
pub(super) async fn alter(
    run: &RunContext,
    planned: &PlannedFault,
    member: Member,
    part: StatePart,
) {
    let part = match part {
        StatePart::Proposals => probe::StatePart::Proposals,
        StatePart::Leases => probe::StatePart::Leases,
    };
    explains_exit(run, planned, member, DiskEffect { damaged_reads: 1, ..DiskEffect::default() });
    run.observer.alter(member, part);
    let span = run.fault_begins(planned, &run.view().against_rest(vec![member]));
    let heartbeat = Duration::from_millis(run.spec.cluster.heartbeat_ms);
    let mut client = run.client_beside(ClientNumber::OPERATOR);
    let deadline_ns = planned.at_ns + REPLACED_WITHIN_HEARTBEATS * heartbeat.as_nanos() as u64;
    // Members compare digests only while the log grows.
    while run.observer.is_altered(member) && run.environment.now_ns() < deadline_ns {
        let value = format!("altered.{}.{}", planned.id, run.environment.now_ns()).into();
        let put = PutRequest { key: "altered".into(), value, ..PutRequest::default() };
        let through = run.observer.leader().unwrap_or(member);
        client.call(through, Request::Put(put), run.spec.traffic.deadline_ns).await;
        run.sleep(heartbeat).await;
    }
    let is_replaced = !run.observer.is_altered(member);
    let reason = format!(
        "{member} still has its altered state after {REPLACED_WITHIN_HEARTBEATS} heartbeat intervals"
    );
    run.verify(checks::ALTERED_REPLACED, [member], is_replaced, reason);
    if is_replaced {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    run.fault_ends(planned, span);
}
