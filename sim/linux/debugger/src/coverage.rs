//! What a sweep and its runs tell each other about the code that has run.
//!
//! They share a directory. The first run that loads a file stores its basic blocks there. The sweep adds the list of
//! those that have been reached, and later runs watch only the others.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write as _};
use std::ops::Range;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Asks a run for the basic blocks that it reaches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CoverageRequest {
    pub directory: PathBuf,
    /// The beginnings of the names of further files to watch: libraries, or the executables of runtimes.
    pub names: Vec<String>,
}

impl CoverageRequest {
    pub(crate) fn reached_path(&self, id: &str) -> PathBuf {
        self.directory.join(format!("{id}.reached"))
    }

    /// Tells later runs that these blocks of a file have been reached.
    pub fn publish(&self, id: &str, indexes: impl Iterator<Item = u32>) -> io::Result<()> {
        let bytes: Vec<u8> = indexes.flat_map(u32::to_le_bytes).collect();
        File::options().create(true).append(true).open(self.reached_path(id))?.write_all(&bytes)
    }
}

/// The blocks of one executable or library that a run has reached.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FileHits {
    /// A hash of its blocks, which is the same on every machine.
    pub id: String,
    /// Its file name, or the name by which it was started.
    pub name: String,
    pub path: PathBuf,
    /// The number of all its blocks.
    pub blocks: u32,
    /// Whether the user has named it, or it has listened on a socket. The others are helpers such as `mkdir`.
    pub is_subject: bool,
    /// The index of each block that was not known to run, and when it first did (ns).
    pub hits: Vec<(u32, u64)>,
}

/// What the blocks of a file stand for.
#[derive(Debug, Default)]
pub struct CodeMap {
    pub functions: Vec<MappedFunction>,
    /// By source file. It is empty without debug information.
    pub sources: BTreeMap<String, SourceLines>,
}

/// The blocks that have code of each line.
pub type SourceLines = BTreeMap<u32, Vec<u32>>;

#[derive(Debug)]
pub struct MappedFunction {
    /// `None` if the file is stripped of it.
    pub name: Option<String>,
    /// The indexes of its blocks.
    pub blocks: Range<u32>,
    /// The source file and the line at which it begins.
    pub source: Option<(String, u32)>,
}
