//! The one-line edits. They are found by content, so that they apply to commits with other layouts.

use std::path::{Path, PathBuf};

/// Changes a function's machine code at every optimisation level, but not its behaviour.
const STATEMENT: &str = "std::hint::black_box(0x5eed_u32);\n";

pub(super) struct Edit {
    name: &'static str,
    directory: &'static str,
    /// Text of the function to edit. Only one file in the directory has it.
    anchor: &'static str,
}

pub(super) const EDITS: [Edit; 2] = [
    Edit { name: "server edit", directory: "server", anchor: "fn advance_commit(" },
    // The name of a random stream of the key-value workload. It cannot change, because seeds must keep their draws.
    Edit { name: "workload edit", directory: "sim", anchor: "\"traffic-move\"" },
];

/// A file, with its text after an edit.
pub(super) struct Site {
    pub(super) name: &'static str,
    path: PathBuf,
    edited: String,
}

impl Edit {
    pub(super) fn locate(&self, tree: &Path) -> Result<Site, String> {
        let Edit { name, directory, anchor } = *self;
        let site = |file: PathBuf| {
            let path = tree.join(directory).join(file);
            let edited = with_statement(&std::fs::read_to_string(&path).ok()?, anchor)?;
            Some(Site { name, path, edited })
        };
        let sites = crate::tidy::files(&tree.join(directory), "rs").into_iter().filter_map(site);
        let [site] = <[Site; 1]>::try_from(sites.collect::<Vec<_>>()).map_err(|all| {
            format!("{} files in {directory}/ have `{anchor}`: update {}", all.len(), file!())
        })?;
        Ok(site)
    }
}

impl Site {
    pub(super) fn apply(&self) -> Result<(), String> {
        std::fs::write(&self.path, &self.edited)
            .map_err(|cause| format!("cannot write {}: {cause}", self.path.display()))
    }
}

/// Inserts [`STATEMENT`] as the first line of the function that contains `anchor`.
fn with_statement(text: &str, anchor: &str) -> Option<String> {
    let function = text[..text.find(anchor)? + anchor.len()].rfind("fn ")?;
    let (head, body) = text.split_at(function + text[function..].find("{\n")? + "{\n".len());
    Some([head, STATEMENT, body].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_statement_begins_the_function_with_the_anchor() {
        let (head, body) =
            ("fn a() {\n}\nfn b(\n    x: u8,\n) {\n", "    if x {\n        c(\"d\");\n    }\n}\n");
        for anchor in ["fn b(", "\"d\""] {
            let edited = with_statement(&[head, body].concat(), anchor);
            assert_eq!(edited, Some([head, STATEMENT, body].concat()));
        }
        assert_eq!(with_statement(head, "fn c("), None);
    }

    #[test]
    fn each_edit_has_one_site_in_the_workspace() {
        let root = crate::workspace_root();
        for (edit, module) in EDITS.iter().zip(["/consensus/", "/workload"]) {
            let site = edit.locate(&root).unwrap();
            assert!(site.path.to_string_lossy().contains(module), "{}", site.path.display());
            syn::parse_file(&site.edited).unwrap();
        }
        let ambiguous = Edit { name: "", directory: "ci/src", anchor: "fn run(" };
        assert!(ambiguous.locate(&root).is_err());
    }
}
