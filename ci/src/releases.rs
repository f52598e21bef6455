//! The releases with which the current code must stay compatible.

use std::path::Path;
use std::process::Command;

use crate::tools::succeeds;

/// The commits whose stored data must open, and from which a cluster can upgrade. The newest comes last.
pub(crate) const RELEASES: &[&str] = &[
    "85b08c603ab4c8af470c88c822f82ae2f55e9057",
    "bbcb27395dfa0c50a15a4c0f479a421b9de8e3fb",
    "906a7ad37c8e7d433307e0a4e19944f03b2cd311",
    "3426741079075012674f7e86b60f44229ba0a4ed",
];

/// The release before authentication. A cluster can upgrade from it too.
pub(crate) const WITHOUT_AUTH: &str = "4ad87ed31cf1449e145b433794cd5e4e963f9a1a";

/// Unpacks a tree of the repository into `into`.
pub(crate) fn export(root: &Path, tree: &str, into: &Path) -> bool {
    let archive = into.join("source.tar");
    let mut export = Command::new("git");
    export.current_dir(root).args(["archive", "--output"]).arg(&archive).arg(tree);
    let mut unpack = Command::new("tar");
    // With the commit's timestamps, Cargo could take the build of another release for a build of these files.
    unpack.arg("-xmf").arg(&archive).arg("-C").arg(into);
    std::fs::create_dir_all(into).is_ok() && succeeds(&mut export) && succeeds(&mut unpack)
}
