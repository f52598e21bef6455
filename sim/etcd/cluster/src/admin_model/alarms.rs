//! Checks that no client's write succeeds while an alarm forbids it.

use std::ops::RangeInclusive;

use mettle_api::etcdserverpb::{AlarmMember, AlarmType};
use mettle_checker::display;
use mettle_checker::history::{self, Outcome, Record, RequestOp, TxnRequest};
use mettle_excuses::table::NESTED_PUT;
use mettle_observe::model::Model;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::{Calls, Case, Done, Request};
use crate::excuse::deviation;

/// The ids of members are hashes. A lower one is the operator's own, so no server raises or disarms its alarm by itself.
const FIRST_MEMBER_ID: u64 = 1 << 32;

pub(super) fn check(calls: &Calls, records: &[Record], model: &Model) -> Vec<Case> {
    let epochs = model.epochs();
    let mut cases = Vec::new();
    for raise in calls.done() {
        let Request::Raise(alarm) = raise.request else { continue };
        if alarm.alarm() == AlarmType::None {
            continue;
        }
        let (time, epoch) = (certain_period(calls, &raise, alarm), &epochs[raise.epoch]);
        let is_corrupt = alarm.alarm() == AlarmType::Corrupt;
        let is_checked = |it: &&Record| {
            time.contains(&it.call_ns)
                && it.return_ns.is_some_and(|ns| {
                    ns <= *time.end() && epoch.ended_ns.is_none_or(|end| ns < end)
                })
                && epoch
                    .outsiders
                    .iter()
                    .all(|outsider| it.member > 0 && outsider.member != it.member)
                && is_forbidden(&it.request, is_corrupt, true)
        };
        let is_excused = |record: &Record| {
            !is_corrupt
                && !is_forbidden(&record.request, is_corrupt, false)
                && deviation(model, &NESTED_PUT, "nested put under NOSPACE")
        };
        cases.extend(records.iter().filter(is_checked).map(|record| Case {
            check: if is_corrupt { checks::CORRUPT } else { checks::NOSPACE },
            member: (record.member > 0).then(|| Member::of(record.member as u32)),
            at_ns: record.return_ns.unwrap_or_default(),
            failure: (record.outcome == Outcome::Ok && !is_excused(record)).then(|| {
                let (kind, request) =
                    (alarm.alarm().as_str_name(), display::request(&record.request));
                format!(
                    "a write was accepted while {:016x} had a {kind} alarm: #{} {request}",
                    alarm.member_id, record.id
                )
            }),
        }));
    }
    cases
}

/// Returns the time throughout which an alarm was raised, going by the calls after `raise`.
fn certain_period(calls: &Calls, raise: &Done<'_>, alarm: &AlarmMember) -> RangeInclusive<u64> {
    let count = |request: Request, until_ns| {
        calls.possible(raise.call_ns..=until_ns).filter(|it| **it == request).count()
    };
    let is_operators = alarm.member_id < FIRST_MEMBER_ID;
    let shows_it = |it: &Done<'_>| {
        *it.request == Request::ListAlarms
            && raise.precedes(it)
            && it.reply.alarms.contains(alarm)
            && count(Request::Raise(*alarm), it.return_ns) == 1
            // After a disarm, a member that runs out of space raises the same alarm without a call.
            && (is_operators || count(Request::Disarm(*alarm), it.return_ns) == 0)
    };
    let listed_ns = calls.done().rfind(shows_it).map_or(0, |it| it.call_ns);
    let disarm = calls.0.iter().find(|it| it.request == Request::Disarm(*alarm));
    let kept_ns = disarm.map_or(u64::MAX, |it| it.call_ns);
    raise.return_ns..=listed_ns.max(if is_operators { kept_ns } else { 0 })
}

/// NOSPACE forbids what may grow the store, and CORRUPT also deletes. With `nests`, a nested transaction counts too.
fn is_forbidden(request: &history::Request, is_corrupt: bool, nests: bool) -> bool {
    match request {
        history::Request::Put(_) | history::Request::LeaseGrant(_) => true,
        history::Request::DeleteRange(_) => is_corrupt,
        history::Request::Txn(txn) => has_forbidden(txn, is_corrupt, nests),
        _ => false,
    }
}

fn has_forbidden(txn: &TxnRequest, is_corrupt: bool, nests: bool) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        RequestOp::Put(_) => true,
        RequestOp::DeleteRange(_) => is_corrupt,
        RequestOp::Txn(inner) => nests && has_forbidden(inner, is_corrupt, nests),
        RequestOp::Range(_) => false,
    })
}
