//! Reads small files in full and replaces them atomically.

use std::io;

use crate::platform::{Disk, Open};

/// Reads the whole file.
pub async fn read(disk: &dyn Disk, name: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(name, Open::Existing).await?;
    let len = usize::try_from(file.len().await?).map_err(io::Error::other)?;
    file.read_at(0, len).await
}

/// Atomically and durably replaces the file with `bytes`, by writing and renaming `NAME.new`.
pub async fn write(disk: &dyn Disk, name: &str, bytes: Vec<u8>) -> io::Result<()> {
    let new = format!("{name}.new");
    let file = disk.open(&new, Open::Truncate).await?;
    file.write_at(0, bytes.into()).await?;
    file.sync_data().await?;
    disk.rename(&new, name).await?;
    disk.sync_dir("").await
}
