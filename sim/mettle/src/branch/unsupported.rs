//! Stands in for snapshots on an architecture that has none.

use crate::job::{JobResult, answer};

pub(super) fn serve() {
    answer(JobResult::NoSnapshot("that needs x86-64".to_owned()));
    mettle_libc::exit_now(0);
}
