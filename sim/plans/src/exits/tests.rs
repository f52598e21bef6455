//! Tests of the fatal message, on the output of each runtime.

use super::{Ending, FatalMessage, Output};

const SECOND: u64 = 1_000_000_000;

fn printed(text: &str) -> Output {
    let mut output = Output::default();
    output.write(0, text);
    output
}

#[track_caller]
fn ends(text: &str, code: i32, ending: Ending, message: &str) {
    let expected = FatalMessage { text: message.to_owned(), ending };
    assert_eq!(printed(text).fatal_message(0, Some(code)), expected);
}

#[test]
fn a_panic_is_one_even_if_it_names_a_disk_error() {
    let rust = "thread 'main' (7) panicked at a.rs:1:2:";
    ends(&format!("\n{rust}\nEIO\nnote: run with\n"), 101, Ending::Panic, &format!("{rust} EIO"));
    ends("panicked at a.rs:1:2:\nEIO\n", 1, Ending::Panic, "panicked at a.rs:1:2: EIO");
    for go in ["panic: write: EIO", "fatal error: concurrent map writes", "SIGBUS: bus error"] {
        ends(&format!("{go}\n\ngoroutine 1 [running]:\nmain.main()\n"), 2, Ending::Panic, go);
    }
    ends("panic: without a stack\n", 2, Ending::Panic, "panic: without a stack");
    let java = "Exception in thread \"main\" java.io.IOException: EIO";
    ends(&format!("{java}\n\tat A.main(A.java:3)\n"), 1, Ending::Panic, java);
    let python = "Traceback (most recent call last):\n  File \"a.py\", line 9, in <module>\n    main()\n  \
                  File \"a.py\", line 3, in main\nOSError: EIO\n";
    ends(python, 1, Ending::Panic, "an uncaught exception: OSError: EIO");
    let node =
        "/a.js:1\n^\n\nError: EIO\n    at f (/a.js:1:7) {\n  errno: -5\n}\n\nNode.js v20.1.0\n";
    ends(node, 1, Ending::Panic, "an uncaught exception: Error: EIO");
}

#[test]
fn an_exception_that_ends_only_its_thread_is_a_panic() {
    let mut java = printed("Exception in thread \"Thread-0\" ");
    java.write(0, "java.lang.AssertionError\n");
    assert_eq!(java.panic(), Some("Exception in thread \"Thread-0\" java.lang.AssertionError"));
    let python = "Exception in thread Thread-1 (run):\nTraceback (most recent call last):\n  \
                  File \"threading.py\", line 1, in _bootstrap_inner\nKeyError: 3\n";
    assert_eq!(printed(python).panic(), Some("an uncaught exception in a thread: KeyError: 3"));
}

#[test]
fn a_handled_error_is_no_panic() {
    let python =
        "Traceback (most recent call last):\n  File \"a.py\", line 3, in save\nOSError: EIO\n";
    ends(python, 1, Ending::Exit, "Traceback (most recent call last): | OSError: EIO");
    let java = "FATAL cannot log\njava.io.IOException: EIO\n\tat A.f(A.java:3)\nclosing\n";
    ends(java, 1, Ending::Fatal, "FATAL cannot log | java.io.IOException: EIO");
    ends("Error: EIO\n    at f (/a.js:1:7)\n", 1, Ending::Exit, "Error: EIO");
    ends("fatal error: write: EIO\n", 2, Ending::Fatal, "fatal error: write: EIO");
    assert_eq!(printed("goroutine 1 [running]:\nmain.dump()\n").panic(), None);
}

#[test]
fn a_usage_text_does_not_replace_the_error_before_it() {
    let usage = "Usage:\n  demo [flags]\n\nFlags:\n  -a\n  -b\n  -c\n";
    ends(&format!("Error: open: EIO\n{usage}"), 1, Ending::Exit, "Error: open: EIO");
    ends(
        &format!("Error: open: EIO\n{usage}Error: no peers\n"),
        1,
        Ending::Exit,
        "Error: no peers",
    );
}

#[test]
fn a_logger_may_stop_a_process_with_a_panic() {
    let logged = r#"{"level":"panic","msg":"cannot open","error":"EIO"}"#;
    let after = |panic| format!("{logged}\n{panic}\n\ngoroutine 1 [running]:\n");
    ends(&after("panic: cannot open"), 2, Ending::LoggedPanic, "cannot open: EIO");
    assert_eq!(printed(&after("panic: cannot open")).panic(), None);
    ends(&after("panic: tx closed"), 2, Ending::Panic, "panic: tx closed");
    let nested = "panic: cannot open\n\tpanic: runtime error: index out of range";
    ends(&after(nested), 2, Ending::Panic, "panic: runtime error: index out of range");
}

#[test]
fn an_error_that_the_process_survived_is_not_its_fatal_message() {
    let message = |text, printed_ns, exit_ns| {
        let mut output = printed("write: EIO\n");
        output.write(printed_ns, text);
        output.fatal_message(exit_ns, Some(1)).text
    };
    assert_eq!(message("exiting", 0, 0), "write: EIO | exiting");
    assert_eq!(message("lease lost\n", SECOND / 2, SECOND / 2), "lease lost");
    assert_eq!(message("", 0, 2 * SECOND), "");
    assert_eq!(message("error: lease lost\n", 0, 0), "error: lease lost");
    let fatal = "{\"level\":\"fatal\",\"msg\":\"no revision\"}\nsync: EIO\n";
    assert_eq!(message(fatal, 0, 0), "no revision");
}

#[test]
fn a_warning_is_the_fatal_message_only_if_the_exit_follows_at_once() {
    let warning = "WARN write: EIO";
    ends(warning, 1, Ending::Exit, warning);
    ends(&format!("{warning}\nlease lost\n"), 1, Ending::Exit, "lease lost");
    assert_eq!(printed(&format!("{warning}\n")).fatal_message(SECOND / 2, Some(1)).text, "");
}

#[test]
fn an_orderly_shutdown_does_not_replace_its_cause() {
    let message = |last, exit_ns| {
        let mut output = printed(&format!("[ERROR] write: EIO\n{}", "[Note] closing\n".repeat(20)));
        output.write(exit_ns, last);
        output.fatal_message(exit_ns, Some(1)).text
    };
    assert_eq!(message("[System] end\n", SECOND / 2), "[ERROR] write: EIO | [System] end");
    assert_eq!(message("[System] end\n", 2 * SECOND), "[System] end");
    assert_eq!(message("[ERROR] no peers\n", SECOND / 2), "[ERROR] no peers");
}

#[test]
fn an_abort_has_a_message_only_after_a_fatal_line() {
    let line = |severity, rest| format!("{{\"t\":{{}},\"s\":\"{severity}\",{rest}}}\n");
    let error = line("E", r#""msg":"write","attr":{"error":"EIO"}"#);
    let fatal = line("F", r#""msg":"stopping""#);
    let stack = line("I", r#""msg":"frame""#).repeat(40);
    let message = |text: &str, abort_ns| Some(printed(text).announced_abort(abort_ns)?.text);
    let announced = format!("{error}{fatal}{stack}");
    assert_eq!(message(&announced, 0).unwrap(), r#"write: {"error":"EIO"} | stopping"#);
    assert_eq!(message(&announced, 2 * SECOND), None);
    assert_eq!(message(&format!("{error}a.c:1: Assertion `n > 0' failed.\n"), 0), None);
}

#[test]
fn a_long_report_does_not_replace_the_error_just_before_it() {
    let has_error = |report_ns| {
        let mut output = printed("[ERROR] write: EIO\n");
        output.write(report_ns, &"#1 0x55 <unknown>\n".repeat(40));
        output.fatal_message(report_ns, Some(2)).text.contains("EIO")
    };
    assert!(has_error(0) && !has_error(SECOND / 2));
}

#[test]
fn erlang_gives_its_cause_before_its_crash_dump() {
    let cause = "Kernel pid terminated (application_controller) ({badmatch,{error,eio}})";
    let mut output = printed(&format!("{cause}\n"));
    output.write(SECOND / 10, "Crash dump is being written to: erl_crash.dump...done\n");
    assert_eq!(output.fatal_message(SECOND / 10, Some(1)).text, cause);
    assert!(super::reported_disk_error(cause).is_some());
}

#[test]
fn a_line_has_a_limit() {
    assert_eq!(printed(&"€".repeat(9000)).fatal_message(0, None).text.len(), 16_383);
}
