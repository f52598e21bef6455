//! Exports histories in the report format of etcd's robustness tests, so that etcd's own checker can check them too.
//!
//! The format cannot represent every record. If such a record may have changed a key, the export **fails**, because
//! dropping it would change the history's meaning. The following records are **omitted**:
//!
//! - reads that are serializable, sorted, count-only or have revision filters, and transactions of such reads;
//! - lease keep-alives and lease queries;
//! - watchers with filters or with non-prefix ranges;
//! - operations that definitely failed, except compactions;
//! - quiescent periods.
//!
//! Some fields are lost: cluster ids, member ids and terms; create revisions, leases of keys, `more`, and previous
//! values of puts and deletes; TTLs (the export fails if a lease may have expired); and watcher creation and
//! cancellation. Values of 20 bytes or more, and values that are not UTF-8, become 32-bit hashes.

mod assumptions;
mod etcd;
mod watch;

use std::collections::BTreeMap;
use std::fmt;

pub use etcd::etcd;

use mettle_checker::history::Blob;

/// The number of omitted records of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftOut(BTreeMap<&'static str, u64>);

impl LeftOut {
    fn count(&mut self, what: &'static str) {
        *self.0.entry(what).or_default() += 1;
    }

    /// Returns whether no record was omitted.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, (what, count)) in self.0.iter().enumerate() {
            let comma = if place > 0 { ", " } else { "" };
            write!(f, "{comma}{count} {what}")?;
        }
        Ok(())
    }
}

/// Why a history cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The format cannot express an operation that may have changed keys.
    #[error("record {id} ({what}): etcd's report format cannot represent {cause}")]
    Words {
        /// The record's id.
        id: u64,
        /// A description of the request.
        what: String,
        /// The unsupported feature.
        cause: &'static str,
    },
    /// The format cannot represent the history as a whole.
    #[error("{0}")]
    History(&'static str),
    /// A file cannot be written.
    #[error("{0}: cannot be written: {1}; check the path")]
    File(String, std::io::Error),
}

/// Converts a key to a string. The report format supports only UTF-8 keys.
fn text(blob: &Blob) -> Result<String, &'static str> {
    let text = std::str::from_utf8(blob).map_err(|_| "operations on non-UTF-8 keys")?;
    Ok(text.to_owned())
}
