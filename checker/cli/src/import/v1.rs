//! Our own format, newline-delimited JSON: [`mettle_checker::history`].

use mettle_checker::history::ReadError;

use super::format::{About, Folder, Format, Head, Importer, Opened};
use super::{Input, etcd, read};

/// The history in a report folder of the simulator.
const IN_A_REPORT: &str = "history.ndjson";

pub(super) struct V1;

impl Importer for V1 {
    fn about(&self) -> About {
        About {
            name: "v1",
            help: "Newline-delimited JSON, as in checker/README.md",
            what: "our own NDJSON, below, or a report folder of `cargo sim` (`history.ndjson`)",
            judged_as: "etcd's key space and watches",
        }
    }

    fn shows(&self, head: &Head<'_>) -> bool {
        head.object().is_some_and(|rest| rest.starts_with('"')) && !etcd::Etcd.shows(head)
    }

    fn read(&self, from: Opened<'_>) -> Result<Input, ReadError> {
        read::own(from)
    }

    fn read_folder(&self, folder: &Folder<'_>) -> Option<Result<Input, ReadError>> {
        let file = folder.path.join(IN_A_REPORT);
        file.is_file().then(|| read::read(&file, Some(Format(&V1)), folder.limits))
    }
}
