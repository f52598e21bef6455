//! Finds out from a process's output why it has exited.

use std::collections::VecDeque;

use mettle_excuses::table::EXIT_DAMAGE;
use mettle_exec::ExitStatus;
use mettle_plans::exits::{self, Ending, FatalMessage, mentions, reported_disk_error};
use mettle_world::disk::FileClass;

use super::mettled_exit;
use super::stack::Stack;
use crate::target::{Cause, Ended};

const REASON_CHARS_MAX: usize = 400;
/// How many lines are kept for a run that stops.
const LAST_LINES: usize = 8;

/// What etcd logs when it learns of its removal. It then shuts down, usually without a fatal line.
const REMOVED: [&str; 2] = ["removed from the cluster", "permanently removed"];

/// The fatal line of an etcd that shuts down before it has begun to serve clients.
const STOPPING: &str = "listener failed: server is stopping";

/// How long that shutdown may take, even with the longest pause that a swarm draws (ns).
const SHUTDOWN_NS: u64 = 30_000_000_000;

/// The fatal messages of a member that is not yet, or no longer, in its cluster's member list.
const NOT_A_MEMBER: [&str; 3] =
    ["failed to find local ID", "cannot fetch cluster info", "error validating peerURLs"];

/// How etcd reports damaged or lost files, beyond the usual words.
const DAMAGE: [&str; 11] = [
    "already been bootstrapped",
    "failed to find database snapshot file",
    "failed to read WAL",
    "invalid database",
    "max entry size limit exceeded",
    "wal: slice bounds out of range",
    "snapshot not found",
    "snapshot mismatch",
    "proto: ",
    "unexpected block type",
    "conflicting metadata",
];

/// The lines that matter for an exit.
#[derive(Default)]
pub(super) struct Output {
    lines: exits::Output,
    pub(super) stack: Stack,
    last: VecDeque<String>,
    /// When it first logged its removal (ns).
    removed_ns: Option<u64>,
}

impl Output {
    pub(super) fn add(&mut self, now_ns: u64, line: &str) {
        self.removed_ns =
            self.removed_ns.or(REMOVED.iter().any(|it| line.contains(it)).then_some(now_ns));
        self.lines.add_line(now_ns, line);
        self.stack.add(line);
        self.last.truncate(LAST_LINES - 1);
        self.last.push_front(line.to_owned());
    }

    /// Returns the latest lines, oldest first.
    pub(super) fn last_lines(&self) -> Vec<String> {
        self.last.iter().rev().map(|line| mettle_reports::excerpt::condense(line)).collect()
    }

    /// `may_be_damaged` means that the plan lets faults damage the member's files.
    pub(super) fn explain(
        &mut self,
        now_ns: u64,
        status: ExitStatus,
        may_be_damaged: bool,
    ) -> Ended {
        let (status, code) = match status {
            ExitStatus::Signal(signal) => (format!("signal {signal}"), None),
            ExitStatus::Code(code) => (format!("exit code {code}"), Some(code)),
            _ => ("exit".to_owned(), None),
        };
        let message = self.lines.fatal_message(now_ns, code);
        let cause = match code.map(|_| self.cause(now_ns, &message)) {
            Some(Cause::Lost(FileClass::Any)) if !may_be_damaged => Cause::Own,
            cause => cause.unwrap_or(Cause::Own),
        };
        let line: String = printable(&message.text).chars().take(REASON_CHARS_MAX).collect();
        Ended {
            reason: if line.is_empty() { status } else { format!("{status}: {line}") },
            cause,
            for_good: cause == Cause::Lost(FileClass::Any),
        }
    }

    /// Like [`Output::explain`], for `mettled`, whose messages name the damaged file.
    pub(super) fn explain_mettled(&mut self, now_ns: u64, status: ExitStatus) -> Ended {
        let unexplained =
            Ended { cause: Cause::Own, for_good: false, ..self.explain(now_ns, status, false) };
        let ExitStatus::Code(code) = status else { return unexplained };
        let message = self.lines.fatal_message(now_ns, Some(code));
        let is_panic = matches!(message.ending, Ending::Panic);
        mettled_exit(&printable(&message.text)).filter(|_| !is_panic).unwrap_or(unexplained)
    }

    fn cause(&self, now_ns: u64, FatalMessage { text, ending }: &FatalMessage) -> Cause {
        let is_stopping = matches!(ending, Ending::Exit) || text.ends_with(STOPPING);
        match ending {
            Ending::Panic => Cause::Own,
            _ if reported_disk_error(text).is_some() => Cause::Error(FileClass::Any),
            _ if is_stopping && self.removed_ns.is_some_and(|ns| now_ns <= ns + SHUTDOWN_NS) => {
                Cause::Lost(FileClass::Wal)
            }
            _ if mentions(text, &NOT_A_MEMBER) || mentions(text, &REMOVED) => {
                Cause::Lost(FileClass::Wal)
            }
            _ if mentions(text, EXIT_DAMAGE.errors) || mentions(text, &DAMAGE) => {
                Cause::Lost(FileClass::Any)
            }
            _ => Cause::Own,
        }
    }
}

pub(super) fn printable(line: &str) -> String {
    line.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const STACK: &str = "goroutine 1 [running]:";

    fn ended(lines: &[&str], may_be_damaged: bool) -> Ended {
        let mut output = Output::default();
        for line in lines {
            output.add(0, line);
        }
        output.explain(0, ExitStatus::Code(2), may_be_damaged)
    }

    #[test]
    fn a_logged_panic_reports_its_error() {
        let logged =
            r#"{"level":"panic","msg":"failed to open","error":"db:\u001binput/output error"}"#;
        let ended = ended(&["starting", logged, "panic: failed to open", STACK], false);
        assert_eq!(ended.reason, "exit code 2: failed to open: db: input/output error");
        assert_eq!(ended.cause, Cause::Error(FileClass::Any));
    }

    /// Since 3.6, etcd's scheduler of apply jobs does this.
    #[test]
    fn a_panic_that_is_logged_again_keeps_its_error() {
        let first = r#"{"level":"panic","msg":"failed to save","error":"no space left on device"}"#;
        let again = r#"{"level":"panic","msg":"execute job failed","panic":"failed to save"}"#;
        let report = |panic| [first, again, panic, "\tpanic: execute job failed", STACK];
        let logged = ended(&report("panic: failed to save [recovered]"), false);
        assert_eq!(logged.reason, "exit code 2: failed to save: no space left on device");
        assert_eq!(logged.cause, Cause::Error(FileClass::Any));
        assert_eq!(ended(&report("panic: tx closed [recovered]"), false).cause, Cause::Own);
    }

    #[test]
    fn an_earlier_line_does_not_explain_a_crash() {
        let warning = r#"{"level":"warn","msg":"failed to defragment","error":"no space left"}"#;
        let fatal = r#"{"level":"fatal","msg":"range failed to find revision pair"}"#;
        for earlier in [warning, "the member has been permanently removed from the cluster"] {
            for crash in [&[fatal][..], &["panic: runtime error: slice bounds out of range", STACK]]
            {
                assert_eq!(ended(&[&[earlier][..], crash].concat(), true).cause, Cause::Own);
            }
        }
    }

    #[test]
    fn only_a_plan_with_damage_expects_a_report_of_it() {
        let wal = r#"{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch"}"#;
        assert_eq!(ended(&[wal], true).cause, Cause::Lost(FileClass::Any));
        assert_eq!(ended(&[wal], false).cause, Cause::Own);
        assert_eq!(ended(&["panic: invalid page type: 4: 0", STACK], true).cause, Cause::Own);
    }

    #[test]
    fn a_removed_member_shuts_down() {
        let lines =
            ["the member has been permanently removed from the cluster", "a", "b", "c", "d"];
        assert_eq!(ended(&lines, false).cause, Cause::Lost(FileClass::Wal));
        let fatal = r#"{"level":"fatal","msg":"listener failed","error":"server is stopping"}"#;
        assert_eq!(ended(&[lines[0], fatal], false).cause, Cause::Lost(FileClass::Wal));
        assert_eq!(ended(&[fatal], false).cause, Cause::Own);
    }
}
