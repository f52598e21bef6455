//! Importer for Mettle's newline-delimited JSON history format; see [`mettle_checker::history`].

use mettle_checker::history::ReadError;

use super::format::{About, Head, Importer, Opened};
use super::{Recording, read};

pub(super) struct V1;

impl Importer for V1 {
    fn about(&self) -> About {
        About {
            name: "v1",
            help: "Newline-delimited JSON, as in docs/checker.md",
            what: "Mettle's NDJSON format, or a report directory of `cargo sim` (`history.ndjson`)",
            judged_as: "etcd's key space, watches and leases",
        }
    }

    fn detects(&self, head: &Head<'_>) -> bool {
        // Also match a file without its header line, so that the reader can report that specific error.
        let is_ours = |rest: &str| rest.contains("\"version\"") || rest.contains("\"call_ns\"");
        head.object().is_some_and(is_ours)
    }

    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError> {
        read::own(Opened { stream: from.stream.with_line_feeds(), ..from })
    }

    fn files(&self) -> &'static [&'static str] {
        &["history.ndjson"]
    }
}
