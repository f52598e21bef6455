//! Keeps the stack that a Go program prints as it crashes.

const LINES_MAX: usize = 60;
const LINE_CHARS_MAX: usize = 240;

#[derive(Default)]
pub(super) struct Stack {
    lines: Vec<String>,
    /// Whether the next line belongs to it.
    is_open: bool,
}

impl Stack {
    pub(super) fn add(&mut self, line: &str) {
        if line.starts_with("goroutine ") && line.ends_with("]:") && self.lines.is_empty() {
            // The runtime prints the goroutine that crashed first.
            self.is_open = true;
        } else if line.is_empty() || line.starts_with("goroutine ") {
            self.is_open = false;
        } else if line.starts_with(r#"{"level":"fatal""#) && self.lines.is_empty() {
            let json = serde_json::from_str::<serde_json::Value>(line).unwrap_or_default();
            json["stacktrace"].as_str().unwrap_or_default().lines().for_each(|it| self.push(it));
        }
        if self.is_open {
            self.push(line);
        }
    }

    fn push(&mut self, line: &str) {
        if self.lines.len() < LINES_MAX {
            let line = super::exit::printable(&line.replace('\t', "    "));
            self.lines.push(line.chars().take(LINE_CHARS_MAX).collect());
        }
    }

    pub(super) fn text(&self) -> Option<String> {
        (!self.lines.is_empty()).then(|| self.lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stack(output: &str) -> Option<String> {
        let mut stack = Stack::default();
        output.lines().for_each(|it| stack.add(it));
        stack.text()
    }

    #[test]
    fn only_the_stack_of_the_crash_is_kept() {
        let panic =
            "panic: x\n\ngoroutine 7 [running]:\nf()\n\tf.go:1\n\ngoroutine 1 [select]:\ng()";
        assert_eq!(stack(panic).unwrap(), "goroutine 7 [running]:\nf()\n    f.go:1");
        assert_eq!(
            stack(r#"{"level":"fatal","stacktrace":"f\n\tf.go:1"}"#).unwrap(),
            "f\n    f.go:1"
        );
        assert_eq!(stack(r#"{"level":"error","stacktrace":"f"}"#), None);
    }
}
