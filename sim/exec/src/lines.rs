//! Splits a process's output into lines of bounded length.

/// Maximum length of a line, in bytes. The rest becomes further lines.
const LINE_BYTES_MAX: usize = 16 << 10;

pub(crate) struct Lines {
    partial: Vec<u8>,
    receive: Box<dyn FnMut(&str)>,
}

impl Lines {
    pub(crate) fn new(receive: Box<dyn FnMut(&str)>) -> Lines {
        Lines { partial: Vec::new(), receive }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte == b'\n' || self.partial.len() == LINE_BYTES_MAX {
                self.end_line();
            }
            if byte != b'\n' {
                self.partial.push(byte);
            }
        }
    }

    /// Passes on a last line that has no newline.
    pub(crate) fn flush(&mut self) {
        if !self.partial.is_empty() {
            self.end_line();
        }
    }

    fn end_line(&mut self) {
        (self.receive)(&String::from_utf8_lossy(&self.partial));
        self.partial.clear();
    }
}
