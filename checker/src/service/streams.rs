//! Checks that, once the cluster has recovered, a watch stream to a healthy member closes only by client request.

use std::collections::BTreeMap;

use super::windows::Window;
use super::{Run, STREAM, ServiceCheck, ServiceFinding};
use crate::display;
use crate::history::{Request, Response};

/// Checks every stream closure. A closure without a recorded error was initiated by the client.
pub(super) fn check(run: &Run<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(STREAM);
    let unanswered = unanswered(run);
    for record in run.records {
        let Request::WatchEnd(end) = &record.request else { continue };
        // A stream without any response has failed to open. As for a call, what counts is when that began.
        let from_ns = unanswered.get(&end.stream).copied().unwrap_or(record.call_ns);
        let at = windows.partition_point(|window| window.to_ns < record.call_ns);
        let Some(window) = windows.get(at) else { continue };
        // Skip closures just before the window ends: they may be caused by the fault that ends it.
        let heard_ns = record.call_ns.saturating_add(run.settings.latency_ns);
        // Skip closures early in any window but the first: the client may just have noticed an earlier fault.
        let after_ns = record.call_ns.saturating_sub(window.from_ns);
        let is_late = window.from_ns > 0 && after_ns < run.settings.silence_ns;
        if !window.serves(run, record.member, from_ns, heard_ns)
            || run.affects_stream(record.member, record.call_ns, record.call_ns)
            || is_late
        {
            continue;
        }
        check.look(match &record.response {
            Some(Response::Error(error)) => Some(ServiceFinding {
                reason: format!(
                    "the watch stream of {} on m{} closed at {} with \"{}\" ({}), {}: no injected \
                     fault explains this",
                    display::who(record.process),
                    record.member,
                    display::time(record.call_ns),
                    error.message,
                    error.code,
                    window.told(record.call_ns)
                ),
                evidence: vec![record.id],
                at_ns: record.call_ns,
            }),
            _ => None,
        });
    }
    check
}

/// Returns when each stream that received no response sent its first request (ns).
fn unanswered(run: &Run<'_>) -> BTreeMap<u64, u64> {
    let mut streams = BTreeMap::new();
    for record in run.records {
        if let Request::WatchCreate(create) = &record.request {
            let first_ns = streams.entry(create.stream).or_insert(record.call_ns);
            *first_ns = record.call_ns.min(*first_ns);
        }
    }
    for record in run.records {
        if let Request::WatchResponse(response) = &record.request {
            streams.remove(&response.stream);
        }
    }
    streams
}
