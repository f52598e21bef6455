//! Checks that serializable reads have bounded staleness in steady windows and in quiet periods.

use super::latency::steady;
use super::windows::Window;
use super::{Run, STALE, ServiceCheck, ServiceFinding};
use crate::display;
use crate::history::{Outcome, Record, Request, Response, is_local, makes_revision};
use crate::model::Span;

/// A write that was acknowledged.
#[derive(Clone, Copy)]
struct AcknowledgedWrite<'a> {
    at_ns: u64,
    revision: i64,
    writer: &'a Record,
}

/// Checks that a serializable read includes every write acknowledged more than the latency limit before its call.
pub(super) fn check(run: &Run<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(STALE);
    let mut made: Vec<AcknowledgedWrite<'_>> = run
        .records
        .iter()
        .filter(|record| makes_revision(record))
        .filter_map(|record| {
            let (at_ns, revision) = (record.return_ns?, revision(record)?);
            Some(AcknowledgedWrite { at_ns, revision, writer: record })
        })
        .collect();
    made.sort_by_key(|one| (one.at_ns, one.revision));
    let mut highest: Vec<usize> = Vec::with_capacity(made.len());
    for place in 0..made.len() {
        let before = place.checked_sub(1).map(|before| highest[before]);
        let best = before.filter(|best| made[*best].revision > made[place].revision);
        highest.push(best.unwrap_or(place));
    }
    let newest = |read: &Record, heard_ns: u64| {
        let before = made.partition_point(|one| one.at_ns < heard_ns);
        if read.member == 0 {
            return made[..before].iter().rfind(|it| puts_into(it.writer, read)).copied();
        }
        before.checked_sub(1).map(|last| made[highest[last]])
    };
    for (record, window) in steady(run, windows).filter(|(record, _)| is_answered(record)) {
        let heard_ns = record.call_ns.saturating_sub(run.settings.latency_ns);
        let told = || window.told(record.call_ns);
        check.look(newest(record, heard_ns).and_then(|newest| older(record, newest, told)));
    }
    for quiet in run.records.iter().filter(|one| matches!(one.request, Request::Quiesced(_))) {
        let from_ns = quiet.call_ns.saturating_add(run.settings.latency_ns);
        let inside =
            |record: &&Record| record.call_ns >= from_ns && Some(record.call_ns) <= quiet.return_ns;
        for record in run.records.iter().filter(inside).filter(|record| is_answered(record)) {
            let after = display::duration(record.call_ns - quiet.call_ns);
            let told = || format!("{after} after the quiet period began");
            check
                .look(newest(record, quiet.call_ns).and_then(|newest| older(record, newest, told)));
        }
    }
    check
}

/// Returns whether `write` puts a key that `read` covers. The revision of a cache need not follow any other key.
fn puts_into(write: &Record, read: &Record) -> bool {
    let (Request::Put(put), Request::Range(range)) = (&write.request, &read.request) else {
        return false;
    };
    Span::new(&range.key, &range.range_end).contains(&put.key)
}

/// Returns whether the record is a successful serializable read.
fn is_answered(record: &Record) -> bool {
    is_local(&record.request) && record.outcome == Outcome::Ok
}

/// Returns a violation if the read is older than the write `newest`. `told` describes the timing for the message.
fn older(
    record: &Record,
    newest: AcknowledgedWrite<'_>,
    told: impl Fn() -> String,
) -> Option<ServiceFinding> {
    let AcknowledgedWrite { at_ns, revision: newest, writer } = newest;
    let shown = revision(record).filter(|shown| *shown < newest)?;
    let reason = format!(
        "{} on m{}, called at {}, returned stale revision {shown}, {} after {} was acknowledged \
         at revision {newest}, {}",
        display::describe(record),
        record.member,
        display::time(record.call_ns),
        display::duration(record.call_ns - at_ns),
        display::describe(writer),
        told()
    );
    let evidence = vec![record.id, writer.id];
    Some(ServiceFinding { reason, evidence, at_ns: record.call_ns })
}

fn revision(record: &Record) -> Option<i64> {
    Some(record.response.as_ref().and_then(Response::header)?.revision)
}
