//! Exempts a watch stream that a fault broke, but whose client noticed that only after the fault's own exemption.

use std::ops::Range;

use mettle_checker::history::{Record, Request, Response};
use mettle_checker::service::{Exemption, Scope, ServiceSettings};
use mettle_observe::model::{Impairment, Model};
use mettle_world::member::Member;

/// Exempts the streams that are found broken just after the clients' clocks were wrong, if there was another fault
/// meanwhile. A slow clock delays the keepalive that detects a silent connection.
pub(super) fn noticed_slowly(
    exemptions: &[Exemption],
    records: &[Record],
    settings: &ServiceSettings,
) -> Vec<Exemption> {
    let is_of_clock = |it: &&Exemption| it.cause.what.starts_with("clock_of_client ");
    let mut late = Vec::new();
    for Exemption { interval: slow, .. } in exemptions.iter().filter(is_of_clock) {
        let noticed = slow.end..slow.end.saturating_add(settings.silence_ns);
        let Some(cause) = exemptions.iter().filter(|it| !is_of_clock(it)).find(|it| {
            it.interval.start < slow.end
                && slow.start < it.interval.end.saturating_add(settings.silence_ns)
        }) else {
            continue;
        };
        let ends =
            records.iter().filter(|it| noticed.contains(&it.call_ns) && is_broken_stream(it));
        late.extend(ends.map(|it| Exemption {
            scope: Scope::Streams(vec![it.member]),
            interval: it.call_ns..it.call_ns,
            ..cause.clone()
        }));
    }
    late
}

fn is_broken_stream(record: &Record) -> bool {
    matches!((&record.request, &record.response), (Request::WatchEnd(_), Some(Response::Error(_))))
}

/// Exempts a stream that is found broken when its client resumes reading, if there was a fault meanwhile.
pub(super) fn noticed_late(
    exemptions: &[Exemption],
    records: &[Record],
    model: &Model,
    settings: &ServiceSettings,
) -> Vec<Exemption> {
    let margin_ns = settings.silence_ns.max(settings.recovery_ns);
    let late = |(member, unread): (Member, Range<u64>)| {
        let noticed = unread.end..unread.end + settings.latency_ns;
        // The records of a client of the proxy have member 0.
        let members = [u64::from(member), 0];
        let broken = records.iter().find(|it| {
            is_broken_stream(it) && noticed.contains(&it.call_ns) && members.contains(&it.member)
        })?;
        let cause = exemptions.iter().find(|Exemption { interval, .. }| {
            interval.start < unread.end && unread.start < interval.end.saturating_add(margin_ns)
        })?;
        Some(Exemption {
            scope: Scope::Streams(vec![broken.member]),
            interval: unread.end..unread.end,
            ..cause.clone()
        })
    };
    model.periods(Impairment::Unread).into_iter().filter_map(late).collect()
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{OnStream, RpcError};
    use mettle_checker::service::Impact;

    use super::*;
    use crate::context::ledger::of_member;

    #[test]
    fn a_client_that_stops_reading_may_notice_a_fault_late() {
        let settings = ServiceSettings {
            latency_ns: 5,
            usual_ns: 0,
            mib_ns: 0,
            recovery_ns: 0,
            silence_ns: 0,
            pending_ns: 0,
            changes_per_fault: 0,
            change_every_ns: 0,
            has_waiting_room: false,
        };
        let (model, reader) = (Model::default(), Member::new(1));
        model.impair(reader, Impairment::Unread, 10);
        model.restore(reader, Impairment::Unread, 50);
        let scopes = |member, fault: Range<u64>| -> Vec<Scope> {
            let on = OnStream { id: 0, process: 1, member, at_ns: 50, stream: 0 };
            let error = RpcError { code: "Unavailable".to_owned(), message: String::new() };
            let records = [Record::watch_end(on, Some(error))];
            let faults = [of_member(reader, fault, "stop", Impact::Outage)];
            let late = noticed_late(&faults, &records, &model, &settings);
            late.into_iter().map(|it| it.scope).collect()
        };
        assert_eq!(scopes(1, 20..30), [Scope::Streams(vec![1])]);
        assert_eq!(scopes(0, 20..30), [Scope::Streams(vec![0])], "a client of the proxy");
        assert_eq!(scopes(2, 20..30), [], "another member's stream");
        assert_eq!(scopes(0, 1..5), [], "no fault during the pause");
    }
}
