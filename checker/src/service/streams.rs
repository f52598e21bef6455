//! Checks that, once the cluster has recovered, a watch stream to a healthy member closes only by client request.

use super::windows::Window;
use super::{Run, STREAM, ServiceCheck, ServiceFinding};
use crate::display;
use crate::history::{Request, Response};

/// Checks every stream closure. A closure without a recorded error was initiated by the client.
pub(super) fn check(run: &Run<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(STREAM);
    for record in run.records {
        let Request::WatchEnd(_) = &record.request else { continue };
        let at = windows.partition_point(|window| window.to_ns < record.call_ns);
        let Some(window) = windows.get(at) else { continue };
        // Skip closures just before the window ends: they may be caused by the fault that ends it.
        let heard_ns = record.call_ns.saturating_add(run.settings.latency_ns);
        // Skip closures early in any window but the first: the client may just have noticed an earlier fault.
        let after_ns = record.call_ns.saturating_sub(window.from_ns);
        let is_late = window.from_ns > 0 && after_ns < run.settings.silence_ns;
        if !window.serves(run, record.member, record.call_ns, heard_ns)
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
