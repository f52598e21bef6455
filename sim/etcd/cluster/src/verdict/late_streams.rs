//! Excuses the end of a watch stream that a fault broke, if its client could notice that only after the fault's own
//! exemption.

use std::borrow::Cow;
use std::ops::Range;

use mettle_checker::history::{Record, Request, Response};
use mettle_checker::service::{Exemption, STREAM, Scope, ServiceSettings};
use mettle_excuses::table;
use mettle_observe::model::Model;

use crate::client::{Pause, with_pauses};

/// Returns `records` without the stream ends that are excused, and counts those.
pub(super) fn without_excused<'a>(
    records: &'a [Record],
    exemptions: &[Exemption],
    model: &Model,
    settings: &ServiceSettings,
) -> Cow<'a, [Record]> {
    let pauses = with_pauses(model, |all| all.clone());
    let is_excused = |record: &&Record| {
        let (Request::WatchEnd(end), Some(Response::Error(_))) =
            (&record.request, &record.response)
        else {
            return false;
        };
        let mut own_pauses = pauses.iter().filter(|it| it.stream == end.stream);
        (own_pauses.any(|pause| follows_pause(record, pause, exemptions, settings))
            || follows_slow_clock(record, exemptions, settings))
            && model.excuses_now(&table::LATE_NOTICE, [record.member], record.member, STREAM)
    };
    let excused: Vec<u64> = records.iter().filter(is_excused).map(|it| it.id).collect();
    if excused.is_empty() {
        return Cow::Borrowed(records);
    }
    records.iter().filter(|it| !excused.contains(&it.id)).cloned().collect()
}

/// Returns whether a stream was found broken when its client resumed reading, after a fault during the pause.
fn follows_pause(
    end: &Record,
    Pause { time, .. }: &Pause,
    exemptions: &[Exemption],
    settings: &ServiceSettings,
) -> bool {
    let margin_ns = settings.silence_ns.max(settings.recovery_ns);
    (time.end..time.end + settings.latency_ns).contains(&end.call_ns)
        && exemptions.iter().any(|fault| may_break(fault, end.member, time, margin_ns))
}

/// Returns whether a stream was found broken just after the clients' clocks were wrong, with another fault meanwhile.
/// A slow clock delays the keepalive that detects a silent connection.
fn follows_slow_clock(end: &Record, exemptions: &[Exemption], settings: &ServiceSettings) -> bool {
    let is_of_clock = |it: &&Exemption| it.cause.what.starts_with("clock_of_client ");
    exemptions.iter().filter(is_of_clock).any(|Exemption { interval: slow, .. }| {
        let mut others = exemptions.iter().filter(|it| !is_of_clock(it));
        (slow.end..slow.end.saturating_add(settings.silence_ns)).contains(&end.call_ns)
            && others.any(|fault| may_break(fault, end.member, slow, settings.silence_ns))
    })
}

/// Returns whether `fault`, extended by `margin_ns`, may have broken a stream to `member` during `time`.
fn may_break(fault: &Exemption, member: u64, time: &Range<u64>, margin_ns: u64) -> bool {
    // Member 0 is a proxy or a library, which carries calls and streams on one connection, to any member.
    let reaches = member == 0
        || match &fault.scope {
            // The loss of the leader ends streams on other members too.
            Scope::Members(_) | Scope::Links { .. } => true,
            Scope::Streams(members) | Scope::Clients(members) => members.contains(&member),
            Scope::Calls(_) => false,
        };
    reaches
        && fault.interval.start < time.end
        && time.start < fault.interval.end.saturating_add(margin_ns)
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{OnStream, RpcError};
    use mettle_checker::service::Impact;

    use super::*;

    const SETTINGS: ServiceSettings = ServiceSettings {
        latency_ns: 5,
        usual_ns: 0,
        mib_ns: 0,
        recovery_ns: 0,
        silence_ns: 3,
        pending_ns: 0,
        changes_per_fault: 0,
        change_every_ns: 0,
        has_waiting_room: false,
    };

    fn fault(what: &str, scope: Scope, interval: Range<u64>) -> Exemption {
        let what = what.to_owned();
        Exemption { scope, ..Exemption::of_members(Vec::new(), interval, what, Impact::Outage) }
    }

    /// Returns whether the end of `stream` is excused, in a run in which stream 7 is not read from 10 to 50.
    fn is_excused(stream: u64, member: u64, at_ns: u64, faults: &[Exemption]) -> bool {
        let model = Model::default();
        with_pauses(&model, |all| all.push(Pause { stream: 7, time: 10..50 }));
        let error = RpcError { code: "Unavailable".to_owned(), message: String::new() };
        let on = OnStream { id: 0, process: 1, member, at_ns, stream };
        let records = [Record::watch_end(on, Some(error))];
        let is_excused = without_excused(&records, faults, &model, &SETTINGS).is_empty();
        assert_eq!(model.excuses().of(&table::LATE_NOTICE), u64::from(is_excused));
        is_excused
    }

    #[test]
    fn only_the_stream_that_was_not_read_may_end_late() {
        let stop = |time| [fault("stop", Scope::Members(vec![1]), time)];
        for member in [0, 1] {
            assert!(is_excused(7, member, 50, &stop(20..30)));
            assert!(!is_excused(8, member, 50, &stop(20..30)), "late_notice of another stream");
            assert!(!is_excused(7, member, 55, &stop(20..30)), "too long after the pause");
            assert!(!is_excused(7, member, 50, &stop(1..5)), "no fault during the pause");
        }
        let reset = [fault("reset", Scope::Clients(vec![2]), 20..30)];
        assert_eq!([0, 1, 2].map(|member| is_excused(7, member, 50, &reset)), [true, false, true]);
    }

    #[test]
    fn a_slow_clock_excuses_only_together_with_another_fault() {
        let faults = [
            fault("clock_of_client 1", Scope::Clients(vec![1]), 60..90),
            fault("kill", Scope::Members(vec![1]), 70..75),
        ];
        assert!(is_excused(8, 1, 92, &faults));
        assert!(!is_excused(8, 1, 93, &faults), "the keepalive was due");
        assert!(!is_excused(8, 1, 92, &faults[..1]));
    }
}
