//! Words for a call that the simulated kernel has refused.

use std::io;

use mettle_kernel::Failure;

pub(crate) fn describe(failure: Failure) -> String {
    match failure {
        Failure::Errno(code) => io::Error::from_raw_os_error(code).to_string(),
        Failure::Escape(reason) => reason,
        Failure::Restart => "the call must be restarted".to_owned(),
    }
}
