//! Recognizes what the runtimes of Rust, Go, Java, Python and Node.js print for a panic or an uncaught exception.
//!
//! A program may log the same stack for an error that it handles. So only the runtime's own headings count.

use super::output::RECENT_NS;

const TRACEBACK: &str = "Traceback (most recent call last):";

/// A report whose heading has been printed, and whose message is still to come.
enum Unfinished {
    /// Rust's heading, which has the location.
    Rust(String),
    /// Python's stack. An uncaught exception has unwound a thread, or the main module.
    Python { of_thread: bool, of_module: Option<bool> },
}

#[derive(Default)]
pub(super) struct Panics {
    /// The first panic, which may have ended only one thread.
    pub(super) first: Option<String>,
    unfinished: Option<Unfinished>,
    /// When it was printed (ns), and a line that begins a panic of Go if a goroutine's stack follows.
    go_heading: Option<(u64, String)>,
    /// The same for an exception that has reached Python's main module. It was uncaught if the process exits with 1.
    python_exception: Option<(u64, String)>,
    /// The latest line that Node.js could have printed for an exception.
    node_exception: Option<(u64, String)>,
    /// When Node.js printed its version (ns), as it does after an uncaught exception.
    node_footer_ns: Option<u64>,
}

fn recent(line: Option<&(u64, String)>, now_ns: u64) -> Option<&String> {
    line.filter(|(at_ns, _)| now_ns <= at_ns + RECENT_NS).map(|(_, text)| text)
}

fn is_go_heading(line: &str) -> bool {
    let is_signal = line.starts_with("SIG") && line.contains(": ");
    is_signal || line.starts_with("panic: ") || line.starts_with("fatal error: ")
}

/// Returns whether a line begins like `TypeError: …` or `Error [CODE]: …`.
fn names_exception(line: &str) -> bool {
    line.split([':', ' ']).next().is_some_and(|name| name.ends_with("Error"))
}

impl Panics {
    pub(super) fn add(&mut self, now_ns: u64, line: &str) {
        match self.unfinished.take() {
            Some(Unfinished::Rust(heading)) => self.found(format!("{heading} {line}")),
            Some(Unfinished::Python { of_thread, of_module }) => {
                self.continue_python(now_ns, line, of_thread, of_module);
            }
            None => self.begin(now_ns, line),
        }
    }

    fn found(&mut self, message: String) {
        self.first.get_or_insert(message);
    }

    fn begin(&mut self, now_ns: u64, line: &str) {
        let stamped = || Some((now_ns, line.trim().to_owned()));
        // A panic hook that prints its argument omits the thread.
        if line.starts_with("thread '") && line.contains(" panicked at ")
            || line.starts_with("panicked at ")
        {
            // Since Rust 1.73, the message has a line of its own.
            if line.ends_with(':') {
                self.unfinished = Some(Unfinished::Rust(line.to_owned()));
            } else {
                self.found(line.to_owned());
            }
        } else if line.starts_with("Exception in thread \"") {
            self.found(line.to_owned());
        } else if line.starts_with("Exception in thread ") && line.ends_with(':') {
            self.unfinished = Some(Unfinished::Python { of_thread: true, of_module: None });
        } else if line.ends_with(TRACEBACK) {
            self.unfinished = Some(Unfinished::Python { of_thread: false, of_module: None });
        } else if is_go_heading(line) || line.starts_with("\tpanic: runtime error") {
            self.go_heading = stamped();
        } else if line.starts_with("goroutine ") && line.ends_with("]:") || line == "runtime stack:"
        {
            if let Some(heading) = recent(self.go_heading.as_ref(), now_ns).cloned() {
                self.found(heading);
            }
        } else if names_exception(line) {
            self.node_exception = stamped();
        } else if line.strip_prefix("Node.js v").is_some_and(|it| !it.contains(' ')) {
            self.node_footer_ns = Some(now_ns);
        }
    }

    fn continue_python(
        &mut self,
        now_ns: u64,
        line: &str,
        of_thread: bool,
        of_module: Option<bool>,
    ) {
        // An exception group draws a margin.
        let line = line.strip_prefix("  | ").unwrap_or(line);
        if line.starts_with(' ') || line == TRACEBACK {
            let is_outermost =
                ["in <module>", "in _run_module_as_main"].iter().any(|it| line.ends_with(it));
            let of_module = of_module.or(line.starts_with("  File ").then_some(is_outermost));
            self.unfinished = Some(Unfinished::Python { of_thread, of_module });
        } else if of_thread {
            self.found(format!("an uncaught exception in a thread: {line}"));
        } else if of_module == Some(true) {
            self.python_exception = Some((now_ns, format!("an uncaught exception: {line}")));
        }
    }

    /// Returns the panic of a process that has just exited, with its exit code if it has one.
    pub(super) fn at_exit(&self, now_ns: u64, code: Option<i32>) -> Option<String> {
        // With `GOTRACEBACK=none`, no stack follows the heading.
        let go = recent(self.go_heading.as_ref(), now_ns)
            .filter(|it| code == Some(2) && it.starts_with("panic: "));
        let python = recent(self.python_exception.as_ref(), now_ns).filter(|_| code == Some(1));
        let has_footer = self.node_footer_ns.is_some_and(|at_ns| now_ns <= at_ns + RECENT_NS);
        let node = (has_footer && code != Some(0)).then(|| {
            let exception = recent(self.node_exception.as_ref(), now_ns);
            format!("an uncaught exception: {}", exception.map_or("it is no `Error`", |it| it))
        });
        self.first.as_ref().or(go).or(python).cloned().or(node)
    }
}
