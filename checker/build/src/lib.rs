//! Embeds the git commit and the compiler version in a binary.
//!
//! This is a macro rather than a build script, because a macro runs again exactly when its caller is recompiled, that
//! is, after a change to any dependency. Only top-level crates call it, so a commit does not rebuild the server.

use std::path::{Path, PathBuf};
use std::process::Command;

use proc_macro::TokenStream;

/// Expands to the `mettle_checker::build::Build` of the calling crate.
#[proc_macro]
pub fn this_build(_: TokenStream) -> TokenStream {
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    let source = packaged(&package).or_else(|| checked_out(&package)).unwrap_or_default();
    let Source { commit, dirty, tracked } = source;
    // Including a file makes Cargo recompile the caller when the file changes.
    let tracking = tracked.map(|path| format!("const _: &[u8] = include_bytes!({path:?});"));
    let code = format!(
        "{{ {} ::mettle_checker::build::Build::new({:?}, {commit:?}, {dirty}, {:?}) }}",
        tracking.unwrap_or_default(),
        env!("CARGO_PKG_VERSION"),
        env!("METTLE_COMPILER"),
    );
    code.parse().expect("the template is Rust")
}

/// The state of the source tree.
#[derive(Debug, Default, PartialEq, Eq)]
struct Source {
    /// The commit hash, or empty if unknown.
    commit: String,
    dirty: bool,
    /// The path of a git file that changes with each commit and checkout.
    tracked: Option<String>,
}

/// Reads the commit from `.cargo_vcs_info.json`, which `cargo package` adds to a package.
fn packaged(package: &Path) -> Option<Source> {
    let text = std::fs::read_to_string(package.join(".cargo_vcs_info.json")).ok()?;
    let commit = text.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned();
    Some(Source { commit, dirty: text.contains("\"dirty\": true"), tracked: None })
}

fn checked_out(package: &Path) -> Option<Source> {
    let git = |args: &[&str]| {
        let mut git = Command::new("git");
        let output =
            git.arg("--no-optional-locks").args(args).current_dir(package).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // An unpacked archive may be inside an unrelated git repository, so check that git tracks this manifest.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
    let tracked = ["logs/HEAD", "HEAD"].into_iter().find_map(|name| {
        let path = package.join(git(&["rev-parse", "--git-path", name])?);
        Some(path.canonicalize().ok()?.to_str()?.to_owned())
    });
    let dirty = !git(&["status", "--porcelain", "--untracked-files=no"])?.is_empty();
    Some(Source { commit: git(&["rev-parse", "HEAD"])?, dirty, tracked })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_names_its_commit_and_a_bare_directory_names_none() {
        let scratch = tempfile::tempdir().unwrap();
        let package = scratch.path();
        assert_eq!((packaged(package), checked_out(package)), (None, None));
        let info = "{\n  \"git\": {\n    \"sha1\": \"abc\",\n    \"dirty\": true\n  }\n}";
        std::fs::write(package.join(".cargo_vcs_info.json"), info).unwrap();
        let expected = Source { commit: "abc".to_owned(), dirty: true, tracked: None };
        assert_eq!(packaged(package), Some(expected));
    }
}
