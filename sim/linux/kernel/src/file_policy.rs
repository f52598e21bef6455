//! What a harness decides about the real files that its programs see.

use std::path::Path;

/// How a system call uses a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathUse {
    /// It asks for the metadata.
    Stat,
    /// It opens or executes a file that must exist.
    Open,
    /// It creates the file if that is missing, or renames another to it.
    Create,
    /// Like `Create`, in order to append.
    Append,
}

/// The backend of traced programs asks this.
pub trait FilePolicy: Sync {
    /// Returns whether a real file or directory is left out of the mount in which it lies.
    fn hides(&self, real: &Path) -> bool;

    /// Returns whether a real file of Python's bytecode belongs to its source, whatever their times say.
    fn is_valid_bytecode(&self, real: &Path) -> bool;

    /// Returns whether to call [`FilePolicy::allows`].
    fn watches_paths(&self) -> bool;

    /// Sees a path as a program has written it. The run ends unless this returns true.
    fn allows(&self, path: &[u8], usage: PathUse) -> bool;
}
