//! Splits the output of a host's processes into lines of bounded length.

use mettle_kernel::Sink;

/// The incomplete line of each sink.
#[derive(Default)]
pub(crate) struct Lines([Vec<u8>; 3]);

impl Lines {
    pub(crate) fn push(&mut self, sink: Sink, bytes: &[u8], mut receive: impl FnMut(&str)) {
        let partial = &mut self.0[sink as usize];
        for &byte in bytes {
            if byte == b'\n' || partial.len() == sink.line_limit() {
                receive(&String::from_utf8_lossy(partial));
                partial.clear();
            }
            if byte != b'\n' {
                partial.push(byte);
            }
        }
    }

    /// Passes on a last line of the log that has no newline. In another sink, a kill has cut such a line short.
    pub(crate) fn flush(&mut self, receive: impl FnMut(&str)) {
        if !self.0[Sink::Log as usize].is_empty() {
            self.push(Sink::Log, b"\n", receive);
        }
    }
}
