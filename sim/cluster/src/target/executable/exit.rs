//! Finds out from a process's output why it has exited.

use mettle_exec::ExitStatus;
use mettle_world::disk::FileClass;

use crate::target::{Cause, Ended};

const REASON_CHARS_MAX: usize = 400;

/// What etcd prints when it is not, or not yet, in its cluster's member list.
const NOT_A_MEMBER: [&str; 5] = [
    "removed from the cluster",
    "permanently removed",
    "failed to find local ID",
    "cannot fetch cluster info",
    "error validating peerURLs",
];

/// The lines that matter for an exit.
#[derive(Default)]
pub(super) struct Output {
    first_fatal: Option<String>,
    last: String,
    is_not_a_member: bool,
}

impl Output {
    pub(super) fn add(&mut self, line: &str) {
        let starts = [
            "panic: ",
            "fatal error: ",
            "error: ",
            "flag provided but not defined",
            r#"{"level":"fatal""#,
            r#"{"level":"panic""#,
        ];
        if starts.iter().any(|it| line.starts_with(it)) {
            self.first_fatal.get_or_insert_with(|| line.to_owned());
        }
        self.is_not_a_member |= NOT_A_MEMBER.iter().any(|it| line.contains(it));
        line.clone_into(&mut self.last);
    }

    fn reason(&self) -> String {
        summary(self.first_fatal.as_ref().unwrap_or(&self.last))
    }

    pub(super) fn is_io_error(&self) -> bool {
        let reason = self.reason().to_lowercase();
        ["input/output error", "no space left"].iter().any(|it| reason.contains(it))
    }

    /// `may_be_damaged` means that the plan lets faults damage the member's files.
    pub(super) fn explain(&self, status: ExitStatus, may_be_damaged: bool) -> Ended {
        let line = self.reason();

        let (cause, for_good) = if self.is_not_a_member && !self.is_io_error() {
            (Cause::Lost(FileClass::Wal), false)
        } else if may_be_damaged && !self.is_io_error() {
            (Cause::Lost(FileClass::Any), true)
        } else {
            // This explains the exit only if this very process has received an injected error.
            (Cause::Error(FileClass::Any), false)
        };
        let status = match status {
            ExitStatus::Signal(signal) => format!("signal {signal}"),
            ExitStatus::Code(code) => format!("exit code {code}"),
            _ => "exit".to_owned(),
        };
        let line: String = printable(&line).chars().take(REASON_CHARS_MAX).collect();
        Ended {
            reason: if line.is_empty() { status } else { format!("{status}: {line}") },
            cause,
            for_good,
        }
    }
}

/// Returns the message and the error of a JSON log line, or else the whole line.
fn summary(line: &str) -> String {
    let json = serde_json::from_str::<serde_json::Value>(line).unwrap_or_default();
    let fields: Vec<_> = ["msg", "error"].iter().filter_map(|key| json[key].as_str()).collect();
    if fields.is_empty() { line.to_owned() } else { fields.join(": ") }
}

pub(super) fn printable(line: &str) -> String {
    line.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_the_first_fatal_line() {
        let mut output = Output::default();
        let fatal = r#"{"level":"panic","msg":"failed to open","error":"bad\u001bpage"}"#;
        for line in ["starting", fatal, "panic: failed to open", "goroutine 1"] {
            output.add(line);
        }
        let ended = output.explain(ExitStatus::Code(2), false);
        assert_eq!(ended.reason, "exit code 2: failed to open: bad page");
        assert_eq!(ended.cause, Cause::Error(FileClass::Any));
    }
}
