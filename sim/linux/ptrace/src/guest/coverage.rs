//! Watches which basic blocks of a guest's files run.

use std::ops::Range;
use std::sync::Arc;

use super::Guest;
use crate::error::Result;
use crate::tracee::Blocks;

impl Guest {
    /// Watches the blocks of the guest's own program.
    pub fn watch_program(&self, blocks: &Arc<Blocks>) -> Result<()> {
        let mappings = self.tracee.mappings()?;
        let Some(own) = mappings.iter().find(|it| it.range.contains(&self.entry())) else {
            return Ok(());
        };
        let mut code = mappings.iter().filter(|it| it.name == own.name && it.is_file_code());
        code.try_for_each(|it| self.watch_library(blocks, it.range.clone(), it.offset))
    }

    /// Watches the blocks in a private mapping that begins at `offset` in their file.
    pub fn watch_library(&self, blocks: &Arc<Blocks>, at: Range<u64>, offset: u64) -> Result<()> {
        self.tracee.watch_blocks(blocks.clone(), at, offset)
    }

    /// Sets the simulated time at which the next blocks are recorded (ns).
    pub fn set_time(&mut self, now_ns: u64) {
        self.tracee.now_ns = now_ns;
    }

    /// Marks the watched files as those of a server.
    pub fn record_listening(&self) {
        self.tracee.record_listening();
    }
}
