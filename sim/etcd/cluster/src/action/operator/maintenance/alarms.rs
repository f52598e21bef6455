//! Alarms are replicated state, so an action that discards entries can bring back one that the operator has disarmed.

use std::collections::BTreeSet;
use std::sync::Mutex;

use mettle_api::etcdserverpb::AlarmType;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use crate::client::Client;
use crate::context::RunContext;

/// The type and member id of each alarm that the operator has raised and then disarmed.
#[derive(Default)]
struct Disarmed(Mutex<BTreeSet<(AlarmType, u64)>>);

pub(in crate::action::operator) fn note_disarmed(run: &RunContext, kind: AlarmType, id: u64) {
    run.model().shared(Disarmed::default).0.lock().expect("no holder panics").insert((kind, id));
}

/// Disarms the operator's earlier alarms again, if one of them may be why `at` rejected a write with `error`.
pub(super) async fn disarm_again(run: &RunContext, client: &Client, at: Member, error: &str) {
    // An epoch opens with a write and loses no entry, so an alarm that returns within it is a bug.
    if run.model().open_epoch().is_some() && !run.model().is_outside(at) {
        return;
    }
    let alarms = run.model().shared(Disarmed::default).0.lock().expect("no holder panics").clone();
    for (kind, id) in alarms {
        let refusal = if kind == AlarmType::Corrupt { "corrupt cluster" } else { "space exceeded" };
        if error.contains(refusal)
            && client.alarm(at, AlarmAction::Deactivate, kind, id, SECOND).await.is_ok()
        {
            run.note(
                Kind::Fault,
                format_args!("the alarm for {id:016x} is disarmed again on {at}"),
            );
        }
    }
}
