//! Ends a program that fills a file system in memory. That takes no simulated time, so nothing else would stop it soon.

use super::mount::DISK;
use crate::kernel::time::SECOND;
use crate::kernel::{Outcome, Sys, escape, now_ns};

/// The most that a host may add within a simulated second.
const BYTES_MAX: u64 = 1 << 30;
const FILES_MAX: u64 = 50_000;

/// What a host has added during one second.
#[derive(Default)]
pub(super) struct Growth {
    second: u64,
    bytes: u64,
    files: u64,
}

impl Sys<'_> {
    pub(super) fn count_growth(&mut self, mount: usize, bytes: u64, files: u64) -> Outcome<()> {
        if mount == DISK {
            return Ok(());
        }
        let second = now_ns() / SECOND;
        let growth = &mut self.machine().files.growth;
        if growth.second != second {
            *growth = Growth { second, ..Growth::default() };
        }
        growth.bytes += bytes;
        growth.files += files;
        let excess = if bytes > 0 && growth.bytes > BYTES_MAX {
            format!("written more than {} GiB", BYTES_MAX >> 30)
        } else if files > 0 && growth.files > FILES_MAX {
            format!("created more than {FILES_MAX} files")
        } else {
            return Ok(());
        };
        let point = self.layout().points.get(mount).map_or("its root", String::as_str);
        escape(format!("it has {excess} in {point} within a simulated second, which is the limit"))
    }
}
