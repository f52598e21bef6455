//! Records disk operations in the trace.

use std::fmt;
use std::time::Duration;

use twox_hash::XxHash3_128;

use super::file::FileId;
use super::volume::{Flavor, Volume};
use crate::trace::{Event, Kind, Topic};

fn detail(verb: &str, [_, first, second]: [u64; 3]) -> impl fmt::Display {
    fmt::from_fn(move |f| match verb {
        "sync" => write!(f, "takes {:.1?}", Duration::from_nanos(first)),
        "set_len" => write!(f, "{first} B"),
        _ => write!(f, "{second} B at {first}"),
    })
}

impl Volume {
    /// Records an operation on the file whose id is the first of `numbers`.
    pub(super) fn note(&self, now_ns: u64, verb: &'static str, numbers: [u64; 3], bytes: &[u8]) {
        let (file, detail) = (FileId(numbers[0] as u32), detail(verb, numbers));
        if self.flavor == Flavor::Server {
            self.trace.record_bytes(
                now_ns,
                Some(self.member),
                Kind::Disk,
                Event { verb, numbers },
                bytes,
            );
            if self.trace.is_listed() {
                let path = self.names.path(file).unwrap_or_else(|| "?".to_owned());
                self.trace.tell(
                    now_ns,
                    Some(self.member),
                    Topic::Disk,
                    format_args!("{verb} {path} {detail}"),
                );
            }
        } else if bytes.is_empty() {
            self.note_file(now_ns, verb, file, format_args!(": {detail}"));
        } else {
            let digest = XxHash3_128::oneshot(bytes) as u64;
            self.note_file(now_ns, verb, file, format_args!(": {detail} #{digest:016x}"));
        }
    }

    pub(super) fn note_file(
        &self,
        now_ns: u64,
        verb: &str,
        file: FileId,
        rest: fmt::Arguments<'_>,
    ) {
        let line = format_args!("{verb} {}{rest}", self.label(file));
        self.trace.record(now_ns, Some(self.member), Kind::Disk, line);
    }

    pub(super) fn note_name(&self, now_ns: u64, verb: &str, path: &str) {
        let line = format_args!("{verb} {path}");
        self.trace.record(now_ns, Some(self.member), Kind::Disk, line);
    }

    /// Returns what the trace calls `file`.
    pub(super) fn label(&self, file: FileId) -> impl fmt::Display {
        fmt::from_fn(move |f| match self.files.get(&file) {
            Some(contents) if self.flavor != Flavor::Server => f.write_str(&contents.label),
            _ => write!(f, "{}", file.0),
        })
    }
}
