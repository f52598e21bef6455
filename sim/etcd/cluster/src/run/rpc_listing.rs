//! Adds the clients' requests and responses to the event listing of a replay.

use mettle_checker::display;
use mettle_checker::history::{Outcome, Request};
use mettle_world::member::Member;
use mettle_world::trace::{Topic, Trace};

use crate::client::recorder::{RecordUpdate, Recorder};

/// If the event listing is enabled, prints each history record to it from now on.
pub(super) fn install(recorder: &Recorder, trace: &Trace) {
    if !trace.is_listed() {
        return;
    }
    let (trace, names) = (trace.clone(), recorder.clone());
    recorder.listen(move |update| {
        let member = u8::try_from(update.record.member).ok().filter(|number| *number > 0);
        let member = member.map(Member::new);
        let line = line(update, &names.receiver(update.record));
        trace.tell(update.now_ns, member, Topic::Rpc, format_args!("{line}"));
    });
}

/// Formats a record as `c8→m1 #1221 put /a=v7` or `c8←m1 #1221 ok after 3 ms revision 27: done`.
fn line(update: RecordUpdate<'_>, receiver: &str) -> String {
    let RecordUpdate { now_ns, record, is_over } = update;
    let (who, id) = (display::who(record.process), record.id);
    if is_over {
        let outcome = match record.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Unknown => "unknown",
        };
        let took = display::duration(now_ns.saturating_sub(record.call_ns));
        return format!(
            "{who}←{receiver} #{id} {outcome} after {took} {}",
            display::answer(record)
        );
    }
    match record.request {
        Request::WatchResponse(_) | Request::WatchEnd(_) => {
            format!("{who}←{receiver} #{id} {}", display::answer(record))
        }
        _ => format!("{who}→{receiver} #{id} {}", display::request(&record.request)),
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{PutResponse, Record, Response};

    use super::*;

    #[test]
    fn a_request_and_its_response_are_a_line_each() {
        let put = Request::Put(crate::generator::build::put("/a".into(), "v7".into()));
        let called = Record::called(1221, 8, 1, 5_000_000, put);
        let listed = |record, is_over| {
            let receiver = Recorder::default().receiver(record);
            line(RecordUpdate { now_ns: 8_000_000, record, is_over }, &receiver)
        };
        assert_eq!(listed(&called, false), "c8→m1 #1221 put /a=v7");
        let over = called.clone().ok(8_000_000, Response::Put(PutResponse::default()));
        assert_eq!(listed(&over, true), "c8←m1 #1221 ok after 3 ms done");
        let indirect = Record { member: 0, ..called.clone() };
        assert_eq!(listed(&indirect, false), "c8→proxy #1221 put /a=v7");
    }
}
