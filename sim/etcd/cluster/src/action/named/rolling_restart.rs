//! Restarts members one by one, as an orchestrator does that does not wait for them to be ready.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
use mettle_excuses::Release;
use mettle_scenarios::kinds::shipped::{ROLLING_RESTART, SWAP_SERVER};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::action::registry::register;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::processes;
use crate::target::executable::support::ONLINE_DOWNGRADE;

register!(ROLLING_RESTART => restart_same);
register!(SWAP_SERVER => restart_swapped);

async fn restart_same(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    restart(run, planned.id, group, planned.duration_ns, drop).await;
}

async fn restart_swapped(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    swap(run, planned.id, group, planned.duration_ns).await;
}

/// Restarts each member with its other executable. Returns whether the cluster was ready for that.
pub(in crate::action) async fn swap(
    run: &RunContext,
    id: u32,
    group: &[Member],
    duration_ns: u64,
) -> bool {
    if let Err(reason) = prepare_downgrade(run, group).await {
        run.model().not_checked_for(
            u64::MAX - 1,
            format!("a return to an earlier release, because {reason}"),
        );
        return false;
    }
    restart(run, id, group, duration_ns, processes::swap).await;
    true
}

/// Performs etcd's downgrade procedure, if one of `group` is to run an earlier minor release than all members do now.
async fn prepare_downgrade(run: &RunContext, group: &[Member]) -> Result<(), String> {
    let lowest = |members: &[Member], after_swap| {
        let releases = members.iter().map(|it| processes::release(*it, after_swap));
        releases.min().flatten().map(|Release(major, minor, _)| Release(major, minor, 0))
    };
    let members = run.model().members();
    let (Some(current), Some(target)) = (lowest(&members, false), lowest(group, true)) else {
        return Ok(());
    };
    if target >= current {
        return Ok(());
    }
    if current < ONLINE_DOWNGRADE || current.1 != target.1 + 1 {
        return Err(format!("etcd has no online downgrade from {current} to {target}"));
    }
    let (client, version) = (run.client_beside(ClientNumber::OPERATOR), target.to_string());
    let (mut waiting, mut obstacle) = (members.clone(), "it began too late".to_owned());
    let mut is_enabled = false;
    for &at in members.iter().cycle().take_while(|_| run.now_ns() + SECOND < run.spec.duration_ns) {
        if !is_enabled {
            // For some seconds after an upgrade, the cluster still has its old version, and refuses this.
            let request = pb::DowngradeRequest {
                action: DowngradeAction::Enable.into(),
                version: version.clone(),
            };
            match client.rpc(at, request, SECOND).await {
                Err(status) if !status.message().ends_with("downgrade job in progress") => {
                    obstacle = format!("{at} did not enable the downgrade: {}", status.message());
                }
                _ => is_enabled = true,
            }
        } else if client.status(at, SECOND).await.is_ok_and(|it| it.storage_version == version) {
            waiting.retain(|it| *it != at);
        } else {
            obstacle = format!("{at} did not report the storage version {version}");
        }
        if waiting.is_empty() {
            return Ok(());
        }
        client.pause(SECOND / 10).await;
    }
    Err(obstacle)
}

async fn restart(
    run: &RunContext,
    id: u32,
    group: &[Member],
    duration_ns: u64,
    while_down: fn(Member),
) {
    let (fault, turn_ns) = (FaultId(id), duration_ns / group.len() as u64);
    for &member in group {
        let from_ns = run.environment.now_ns();
        if from_ns < run.spec.duration_ns && run.cluster.stop(member, fault) {
            let since_ns = run.spec.duration_ns.min(from_ns + turn_ns / 2);
            run.ledger.exempt_outage(member, from_ns..since_ns, "stop");
            run.sleep_until(since_ns).await;
            run.cluster.kill(member, fault);
            while_down(member);
            run.cluster.release(member, fault);
            run.ledger.effect(id, Effect::Served { member, since_ns });
        }
        run.sleep_until(from_ns + turn_ns).await;
    }
}
