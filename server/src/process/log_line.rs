//! Formats log lines as etcd does: a JSON object with the level, time, caller and message, followed by the fields.
//!
//! # Source
//! zap's encoder as etcd 3.5 configures it (`client/pkg/logutil/zap.go`): the first four keys, and the time in UTC.

use std::fmt::{self, Write as _};

use serde::Serializer as _;
use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// A `tracing` event formatter for etcd's JSON log format.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogLine;

impl<S, N> FormatEvent<S, N> for LogLine
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut now = String::new();
        SystemTime.format_time(&mut Writer::new(&mut now))?;
        writeln!(writer, "{}", line(event, now)?)
    }
}

fn line(event: &Event<'_>, now: String) -> Result<String, fmt::Error> {
    let mut recorded = EventFields::default();
    event.record(&mut recorded);
    let level = match *event.metadata().level() {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        Level::DEBUG | Level::TRACE => "debug",
    };
    let head = [
        ("level", level.into()),
        ("ts", now.into()),
        ("caller", caller(event.metadata()).into()),
        ("msg", recorded.message.into()),
    ];
    let mut json = Vec::new();
    let all = head.into_iter().chain(recorded.fields);
    serde_json::Serializer::new(&mut json).collect_map(all).map_err(|_| fmt::Error)?;
    String::from_utf8(json).map_err(|_| fmt::Error)
}

/// Returns the event's source location as directory, file and line, such as `server/startup.rs:42`.
fn caller(event: &Metadata<'_>) -> String {
    let (Some(file), Some(line)) = (event.file(), event.line()) else {
        return event.target().to_owned();
    };
    let from = file.rmatch_indices('/').nth(1).map_or(0, |(slash, _)| slash + 1);
    format!("{}:{line}", &file[from..])
}

/// The message and the fields of an event.
#[derive(Default)]
struct EventFields {
    message: String,
    fields: Vec<(&'static str, Value)>,
}

impl EventFields {
    fn take(&mut self, field: &Field, value: Value) {
        self.fields.push((field.name(), value));
    }
}

impl Visit for EventFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            let _ = write!(self.message, "{value:?}");
        } else {
            self.take(field, format!("{value:?}").into());
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.take(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.take(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.take(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.take(field, value.into());
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use super::*;

    #[derive(Clone, Default)]
    struct Written(Arc<Mutex<Vec<u8>>>);

    impl Write for Written {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_line_is_an_object_that_begins_as_etcds_do() {
        let written = Written::default();
        let writer = written.clone();
        let log = tracing_subscriber::fmt()
            .event_format(LogLine)
            .with_writer(move || writer.clone())
            .finish();
        tracing::subscriber::with_default(log, || {
            tracing::warn!(member = 7, name = "a\"b", sure = true, "one {}", "sentence");
        });
        let line = String::from_utf8(written.0.lock().unwrap().clone()).unwrap();
        let (head, rest) = line.split_once(r#""caller":"process/log_line.rs:"#).expect(&line);
        assert!(
            head.starts_with(r#"{"level":"warn","ts":"20"#) && head.ends_with(r#"Z","#),
            "{head}"
        );
        let rest = rest.split_once('"').expect("a quote follows the line number").1;
        let told = r#","msg":"one sentence","member":7,"name":"a\"b","sure":true}"#;
        assert_eq!(rest.trim_end(), told);
    }
}
