//! Example-based tests of power loss, process kill and each disk fault.

mod durability;
mod faults;

use super::*;

fn errno(result: std::io::Result<()>) -> Option<i32> {
    result.unwrap_err().raw_os_error()
}
