//! The simulated disk: one file system per member, with a page cache that is lost on power loss.
//!
//! [`Volume`] is a plain state machine. Every method takes the simulated time and returns the operation's completion
//! time ([`Completion`]); nothing awaits. [`StateFile`] provides synchronous I/O for storage jobs such as redb's, and
//! `adapter` provides the server's asynchronous I/O.
//!
//! **Model.** A file has two versions: the bytes that reads see (`cached`) and the bytes on disk (`durable`).
//! Applying the unsynced operations in order to the durable bytes yields the cached bytes. The directory tree works
//! the same way: a create, rename or remove is durable only after its directory is synced, which is all that POSIX
//! guarantees.
//!
//! **Linux.** Mettle's server names files by path. The simulated kernel resolves paths itself, and uses [`FileId`] and
//! [`Name`]. Its disks ([`Volume::for_linux`]) also have sparse files, timestamps and a [`LossReport`].
//!
//! **Sync.** A sync records a barrier that takes effect at its completion time. A power loss before then behaves as
//! if the sync had never been called.
//!
//! **Power loss** keeps none, all, a prefix or any subset of the unsynced 512-byte sectors, depending on the policy.
//! It may also tear sectors or fill them with garbage. Garbage covers the device's whole write unit (512 bytes or
//! 4 KiB), including synced bytes in that unit, but no other synced bytes. Killing a process loses nothing, because
//! the page cache belongs to the kernel.
//!
//! **I/O modes.** Asynchronous I/O waits for each operation. Synchronous I/O never waits: within a storage job, device
//! time runs ahead of simulated time ([`Volume::begin_job`]). If the process or machine dies before simulated time
//! catches up, the operations that are still ahead are undone.
//!
//! **Incarnations.** After a kill or power loss, every handle of the dead process fails with EIO and changes nothing,
//! however late its destructors run.

#[cfg(madsim)]
mod adapter;
mod contents;
mod crash_point;
mod data;
mod directory;
mod durable_view;
#[cfg(unix)]
mod export;
mod fault;
mod file;
mod file_io;
mod handle;
mod image;
mod injection;
mod inode;
mod invariants;
mod journal;
mod layer;
mod loss_report;
mod metadata;
mod mirror;
mod name;
mod name_log;
mod namespace;
mod notes;
mod operation;
mod page_io;
mod power;
mod preview;
mod space;
mod sparse;
mod speed;
#[cfg(feature = "platform")]
mod state_file;
mod status;
mod sync_audit;
#[cfg(test)]
mod tests;
mod tree;
mod volume;

#[cfg(madsim)]
pub use adapter::SimDisk;
pub use directory::Entry;
#[cfg(not(feature = "platform"))]
pub use directory::Open;
pub use durable_view::DurableView;
pub use fault::{DiskEffect, DiskFault, FailedSync, Writeback};
pub use file::{FileClass, FileId};
pub use handle::DiskHandle;
pub use image::Image;
pub use inode::{Access, Metadata, Times};
pub use journal::Profile;
pub use loss_report::LossReport;
#[cfg(feature = "platform")]
pub use mettle_platform::Open;
pub use mirror::Mirror;
pub use name::Name;
pub use namespace::{Listed, NewFile};
pub use operation::{Caller, Completion, DiskConfig, IoMode, Wait};
pub use page_io::Fallocate;
pub use power::{Keep, PowerLoss, PowerLossEffect};
pub use space::Allocation;
pub use speed::Due;
#[cfg(feature = "platform")]
pub use state_file::StateFile;
pub use status::DiskStatus;
pub use volume::Volume;

/// Sector size in bytes: the unit in which unsynced writes survive or are lost.
pub const SECTOR: u64 = 512;
/// Page size in bytes: the unit in which files have holes and take space.
pub const PAGE: u64 = 4096;
/// Where a simulated Linux machine mounts its disk.
pub const MOUNT_POINT: &str = "/data";
