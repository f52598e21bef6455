//! Describes the root of a host that has a writable one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use mettle_world::member::Member;

use super::mount::{DATA_DIR, within};

/// A writable root. A node with an image is a *container*: its whole root is on its disk. Any other host keeps the
/// changes in memory, until its next start.
#[derive(Clone, Debug, Default)]
pub struct Root {
    /// The real directory with its files, in which links lead to its own paths. It replaces the real machine's libraries.
    pub image: Option<PathBuf>,
    /// The mode, the user and the group of those files of the image whose real ones differ, by their paths.
    pub access: Arc<BTreeMap<String, [u32; 3]>>,
    /// The directories that are copied to the disk at the first start. Each is stored there under its own path.
    pub on_disk: Vec<String>,
    /// The directories of a container that are in memory, and empty at each start.
    pub in_memory: Vec<String>,
    /// The directories that lack what the image has in them.
    pub empty: Vec<String>,
    /// The directories on the disk that other nodes have filled, in that order.
    pub prepared: Vec<Prepared>,
    /// The first working directory, if it is not the usual one.
    pub directory: Option<String>,
    /// The name of a node, if it is not the usual one.
    pub host_name: Option<String>,
    /// The further names of nodes in `/etc/hosts`, by their numbers.
    pub node_names: BTreeMap<u32, String>,
    /// The further lines of `/etc/hosts`.
    pub extra_hosts: String,
    /// Whether the first process of an image has a parent, and so is not process 1.
    pub has_init: bool,
}

/// A directory that begins as a copy of one on the disk of another node.
#[derive(Clone, Debug)]
pub struct Prepared {
    pub by: Member,
    pub from: String,
    pub to: String,
}

impl Root {
    /// Returns the directories on the disk that are in no other. Without an image, `/data` is the disk itself.
    pub fn volumes(&self) -> BTreeSet<&str> {
        let is_inside = |path: &str| {
            self.image.is_none() && within(path, DATA_DIR).is_some()
                || self
                    .on_disk
                    .iter()
                    .any(|other| within(path, other).is_some_and(|rest| !rest.is_empty()))
        };
        self.on_disk.iter().map(String::as_str).filter(|path| !is_inside(path)).collect()
    }
}
