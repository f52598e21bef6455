//! Identifies the build (version, commit, compiler) in results. A seed reproduces a run only with the same build.

use std::fmt;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

/// Number of hex digits shown of a commit hash.
const COMMIT_DIGITS: usize = 12;

static CURRENT: OnceLock<Build> = OnceLock::new();

/// Identifies a build.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// The package version.
    pub version: String,
    /// The git commit; `None` if the source was neither a checkout nor a package.
    pub commit: Option<String>,
    /// Whether tracked files had uncommitted changes.
    pub dirty: bool,
    /// The compiler and its version.
    pub compiler: String,
}

impl Build {
    /// Creates a build identifier. An empty `commit` means that the commit is unknown.
    pub fn new(version: &str, commit: &str, dirty: bool, compiler: &str) -> Build {
        let commit = (!commit.is_empty()).then(|| commit.to_owned());
        Build { version: version.to_owned(), commit, dirty, compiler: compiler.to_owned() }
    }

    /// Makes this the build of the running program. Only the first call has an effect.
    pub fn set_current(self) {
        let _ = CURRENT.set(self);
    }

    /// The build of the running program; its commit and compiler are unknown unless the program set them.
    pub fn current() -> Build {
        let unknown = || Build::new(env!("CARGO_PKG_VERSION"), "", false, "unknown compiler");
        CURRENT.get().cloned().unwrap_or_else(unknown)
    }

    /// Returns the abbreviated commit hash.
    pub fn short_commit(&self) -> Option<&str> {
        self.commit.as_deref().map(|commit| commit.get(..COMMIT_DIGITS).unwrap_or(commit))
    }

    /// The text of `--version`, after the program's name.
    pub fn long(&self) -> String {
        format!("{} ({self})", self.version)
    }

    /// Returns the shell command with a trailing comment that names this build.
    pub fn annotate(&self, command: &str) -> String {
        format!("{command}  # build {self}")
    }
}

/// Formats the commit and the compiler: `6da75a9b1c2d-dirty, rustc 1.95.0`.
impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dirty = if self.dirty { "-dirty" } else { "" };
        write!(f, "{}{dirty}, {}", self.short_commit().unwrap_or("unknown commit"), self.compiler)
    }
}
