//! Collects the members' log lines, prefixed with the simulated time and the member.
//!
//! The lines use the columns of the event listing: ` 30.963548 m1  log   INFO  node::event_loop elected`.

use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, io};

use madsim::time::TimeHandle;
use mettle_world::member::Member;
use mettle_world::trace::{Columns, Topic, Window};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{
    FmtContext, FormatEvent, FormatFields, FormattedFields, MakeWriter, layer,
};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer};

/// The host name shown for events outside any simulated host.
const NO_HOST: &str = "-";

/// The log filter for reports.
const REPORT_FILTER: &str = "mettle_server=info,mettle_core=info";
/// The log in a report ends with the line that passes this size.
const REPORT_BYTES_MAX: usize = 1 << 20;
const TRUNCATED: &str = "the log is truncated at 1 MiB; `replay --only log` prints all of it";

/// Installs the log subscriber. It prints the lines that match `shown` and `window` to standard error, and also
/// captures the log if `has_report` is set.
pub fn install(shown: Option<&str>, has_report: bool, window: Window) -> CapturedLog {
    let kept = CapturedLog::default();
    let shown = shown.map(|filter| lines(io::stderr, filter, window));
    let reported = has_report.then(|| {
        let to = kept.clone();
        lines(move || to.clone(), REPORT_FILTER, Window::whole(vec![Topic::Log]))
    });
    if shown.is_some() || reported.is_some() {
        // If a subscriber is already installed, keep it.
        drop(tracing_subscriber::registry().with(shown).with(reported).try_init());
    }
    kept
}

fn lines<S, W>(to: W, filter: &str, window: Window) -> impl Layer<S> + use<S, W>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    // Enable madsim's spans, which carry the host names.
    let filter = EnvFilter::new(format!("madsim=error,{filter}"));
    layer().with_writer(to).with_ansi(false).event_format(Line(window)).with_filter(filter)
}

/// The log captured for a report.
#[derive(Clone, Default)]
pub struct CapturedLog(Arc<Mutex<Vec<u8>>>);

impl CapturedLog {
    /// Takes the lines captured so far.
    pub fn take(&self) -> String {
        let lines = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        String::from_utf8_lossy(&lines).into_owned()
    }
}

impl io::Write for CapturedLog {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() <= REPORT_BYTES_MAX {
            lines.extend_from_slice(line);
            if lines.len() > REPORT_BYTES_MAX {
                let columns = Columns { at_ns: now_ns(), place: NO_HOST, topic: Topic::Log };
                writeln!(lines, "{columns}WARN  report {TRUNCATED}")?;
            }
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn now_ns() -> u64 {
    TimeHandle::try_current().map_or(0, |time| time.elapsed().as_nanos() as u64)
}

struct Line(Window);

impl<S, N> FormatEvent<S, N> for Line
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut to: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let at_ns = now_ns();
        let host = host(context).unwrap_or_else(|| NO_HOST.to_owned());
        let member = host.strip_prefix('m').and_then(|number| number.parse().ok());
        if !self.0.shows(at_ns, member.map(Member::new), Topic::Log) {
            return Ok(());
        }
        let about = event.metadata();
        let module = about
            .target()
            .trim_start_matches("mettle_server::")
            .trim_start_matches("mettle_core::");
        let columns = Columns { at_ns, place: &host, topic: Topic::Log };
        write!(to, "{columns}{:<5} {module} ", about.level())?;
        context.field_format().format_fields(to.by_ref(), event)?;
        writeln!(to)
    }
}

/// Returns the name of the host that emitted the event, from madsim's `node` span.
fn host<S, N>(context: &FmtContext<'_, S, N>) -> Option<String>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    let span = context.event_scope()?.from_root().find(|span| span.name() == "node")?;
    let extensions = span.extensions();
    let fields = extensions.get::<FormattedFields<N>>()?;
    let (_, name) = fields.split_once("name=\"")?;
    // A client's process has the number of its node after a dot.
    Some(name.split(['"', '.']).next()?.to_owned())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_truncated_log_ends_with_one_warning() {
        let (mut log, line) = (CapturedLog::default(), "x".repeat(1023) + "\n");
        for _ in 0..2000 {
            log.write_all(line.as_bytes()).unwrap();
        }
        let text = log.take();
        let rest: Vec<_> = text.lines().skip(1025).collect();
        assert!(matches!(rest[..], [last] if last.ends_with(TRUNCATED)), "{rest:?}");
    }
}
