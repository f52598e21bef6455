//! The requests of the `hold_window` faults on permissions and locks.

use futures_util::future::{join, join_all};
use mettle_checker::access::LOCK_SLOT;
use mettle_checker::history::Request;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::ClientNumber;
use mettle_world::stream::Stream;

use super::actor::Actor;
use super::perform;
use super::requests::key;
use crate::generator::access::{AccessAction, USERS};
use crate::workload::race::{self, Race};

/// Hosts without a certificate that no lane uses.
const DIRECT: ClientNumber = ClientNumber::auxiliary(38);
const INDIRECT: ClientNumber = ClientNumber::auxiliary(39);

/// The least time for the calls that prepare a user.
const LEAD_NS: u64 = 250 * MILLISECOND;

pub(super) async fn run_all(root: &Actor) {
    let run = &root.run;
    let has_proxy = run.spec.traffic.calls.proxy_permille > 0;
    let planned = race::planned(run, &["policy", "lock", "proxy"]);
    let races = planned.filter(|_| run.capabilities().reports_events).filter_map(|planned| {
        let client = match race::conflict(planned) {
            "proxy" => has_proxy.then(|| run.client_beside(INDIRECT).through_proxy())?,
            _ => run.client_beside(DIRECT),
        };
        Some(Box::pin(run_one(root.using(client), planned)))
    });
    join_all(races).await;
}

async fn run_one(mut user: Actor, planned: &PlannedFault) -> Option<()> {
    let (run, conflict) = (user.run.clone(), race::conflict(planned));
    let mut stream = Race::stream(&run, planned);
    let slot = if conflict == "lock" { LOCK_SLOT } else { stream.below(LOCK_SLOT.into()) as u8 };
    user.user = Some(stream.below(USERS.into()) as u8);
    let prepare = async {
        user.avoid_faults();
        let mut root = user.root();
        root.change(user.user, AccessAction::SharedRole(false)).await.ok()?;
        root.change(user.user, AccessAction::Permit { slot, read: true, write: true })
            .await
            .ok()?;
        user.forget_token();
        user.ensure_token().await.ok()
    };
    let (race, ()) =
        Race::begin(&run, planned, LEAD_NS.max(run.election_ns() / 2), prepare).await?;
    user.member = race.member;
    match conflict {
        "lock" => end_turn(&race, &user, stream).await,
        "proxy" if race.window.times_out() => move_proxy(&race, &user, slot).await,
        _ => revoke_access(&race, &user, slot, stream).await,
    }
    Some(())
}

fn read(slot: u8, serializable: bool) -> AccessAction {
    AccessAction::Range { from: slot, to: slot, serializable }
}

fn deny(slot: u8) -> AccessAction {
    AccessAction::Permit { slot, read: false, write: false }
}

/// Performs the actions concurrently. Each records its own result.
async fn perform_all(user: &Actor, actions: &[AccessAction]) {
    join_all(actions.iter().map(|action| {
        let mut user = user.beside();
        async move { Box::pin(perform(&mut user, *action)).await }
    }))
    .await;
}

/// Changes the policy, and then writes a key that the user must not see.
async fn change_and_write(
    race: &Race<'_>,
    user: &Actor,
    slot: u8,
    change: AccessAction,
) -> Option<()> {
    let mut root = user.root();
    root.member = race.other;
    root.change(user.user, change).await.ok()?;
    (!root.is_over()).then_some(())?;
    root.send(Request::Put(root.put(&key(slot, "w"), 0))).await.ok().map(drop)
}

/// Holds a user's requests, and meanwhile revokes what allowed them.
async fn revoke_access(race: &Race<'_>, user: &Actor, slot: u8, mut stream: Stream) {
    let held = [
        read(slot, true),
        read(slot, false),
        AccessAction::Put { slot, prev_kv: true },
        AccessAction::Watch { from: slot, to: slot, ms: 500 },
        AccessAction::Login(0),
    ];
    let changes = [
        AccessAction::ChangePassword,
        AccessAction::ReplaceUser,
        AccessAction::ReplaceRole,
        deny(slot),
        deny(slot),
    ];
    let count = if race.window.name == "after_password_check" { 2 } else { changes.len() };
    let change = changes[stream.below(count as u64) as usize];
    race.run(perform_all(user, &held), change_and_write(race, user, slot, change)).await;
    // A login that was held has left its token.
    if !user.is_over() {
        perform_all(user, &[read(slot, false)]).await;
    }
}

/// Holds contenders and an observer, while one contender's lease is revoked and the others finish their turns.
async fn end_turn(race: &Race<'_>, user: &Actor, mut stream: Stream) {
    let (campaign, gather_ms) = (stream.below(2) == 0, (race.gather_ns() / MILLISECOND) as u16);
    let turn = |revoke_ms| AccessAction::Lock { campaign, hold_ms: 0, revoke_ms };
    let held =
        [turn(None), turn(Some(3 * gather_ms)), turn(None), AccessAction::Observe { ms: 500 }];
    race.run(perform_all(user, &held), user.client.pause(6 * race.gather_ns())).await;
}

/// Lets the target fall behind a revocation, and makes the proxy send its requests to each member in turn. A timeout
/// moves those, while its watch stays.
async fn move_proxy(race: &Race<'_>, user: &Actor, slot: u8) {
    let run = &user.run;
    let lag = async {
        let _stall = run.observer.stall_next("applier", vec![race.member]);
        run.sleep_until(race.until_ns).await;
    };
    let requests = async {
        change_and_write(race, user, slot, deny(slot)).await?;
        for _ in run.model().endpoints() {
            (run.now_ns() < race.until_ns).then_some(())?;
            let mut user = user.beside();
            race.run(user.grant(user.serial(), 1), async {}).await;
            perform_all(&user, &[read(slot, true)]).await;
        }
        Some(())
    };
    join(lag, requests).await;
}
