//! Checks that the manual's Rust is compiled and called by some test, and that its TOML loads.
//!
//! A Rust block is not compiled here. A source file has a copy, among the stubs that it needs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use mettle_scenarios::Loader;
use mettle_scenarios::system::{Image, Meanings, Openers, Program, Role, Stack, SystemFile};
use mettle_sweep::known::Known;
use mettle_testing::transcript;

use super::Page;
use crate::tidy::{self, Source};

/// The directories with the methods that a test's author calls.
const BUILDERS: [&str; 2] = ["sim/mettle/src/", "sim/etcd/src/simulation/"];

/// Returns one line for each example of `pages` that is untested or does not load.
pub(super) fn problems(root: &Path, pages: &[Page]) -> Vec<String> {
    let sources = tidy::sources(root);
    let is_test = |it: &&Source| it.path.contains("/tests/") || it.path.starts_with("examples/");
    let tests: Vec<String> = sources.iter().filter(is_test).map(|it| squeeze(&it.text)).collect();
    let builders = sources.iter().filter(|it| BUILDERS.iter().any(|dir| it.path.starts_with(dir)));
    let methods: BTreeSet<&str> =
        builders.flat_map(|it| it.text.split("    pub fn ").skip(1).map(first_word)).collect();
    let is_called = |name: &str| {
        let calls = [format!(".{name}("), format!("::{name}("), format!("{name}::<")];
        tests.iter().any(|test| calls.iter().any(|call| test.contains(call)))
    };
    let mut problems = Vec::new();
    for Page { path, text } in pages {
        let mut found = |what: String| problems.push(format!("{}: {what}", path.display()));
        for (info, lines) in transcript::blocks(text) {
            let problem = match info.split(' ').next() {
                Some("rust") if !tests.iter().any(|test| has_block(test, &lines)) => {
                    Some("no test compiles it; see sim/mettle/tests/api/manual.rs".to_owned())
                }
                Some("toml") => load(root, &lines.join("\n")).err(),
                _ => None,
            };
            if let Some(problem) = problem {
                found(format!("the block `{}`: {problem}", lines[0]));
            }
        }
        let code = text.split('`').skip(1).step_by(2);
        let names = code.flat_map(|it| {
            let calls = it.split('.').filter(|it| it[first_word(it).len()..].starts_with('('));
            calls.chain(it.split("::").skip(1)).map(first_word)
        });
        let shown: BTreeSet<_> = names.collect();
        for name in shown.intersection(&methods).filter(|name| !is_called(name)) {
            found(format!("no test calls `{name}`"));
        }
    }
    problems
}

fn first_word(text: &str) -> &str {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').next().unwrap_or_default()
}

fn squeeze(code: &str) -> String {
    code.split_whitespace().collect()
}

/// Returns whether a squeezed source file has the block. A comment or an attribute on a line of its own may stand for
/// any code.
fn has_block(source: &str, lines: &[&str]) -> bool {
    let mut pieces = lines.split(|line| ["//", "#["].iter().any(|it| line.trim().starts_with(it)));
    pieces.try_fold(source, |rest, it| Some(rest.split_once(&squeeze(&it.concat()))?.1)).is_some()
}

/// Loads a list of known failures, a system file or a scenario. A fragment first gets the keys that it lacks.
fn load(root: &Path, block: &str) -> Result<(), String> {
    let has = |key: &str| block.lines().any(|line| line.starts_with(key));
    let unless = |key, text| if has(key) { "" } else { text };
    if has("check =") {
        let head = "[[failure]]\nname = 'n'\ndiagnosis = 'd'\n[[failure.signature]]\n";
        return Known::parse(&[unless("[[failure]]", head), block].concat(), |_| true).map(drop);
    }
    let head = unless("title", "title = 't'\nwhy = 'w'\n");
    let probes: Vec<&str> = block.split("probe:").filter_map(|it| it.split('"').next()).collect();
    let mut loader = Loader::new(&probes[1..], 7);
    let is_system = ["[[role]]", "[clients]", "[[action]]", "[[script]]"].into_iter().any(has);
    let rest = if is_system {
        loader = loader.for_system_file("[cluster]\nmembers = 3");
        unless("[[role]]", "[[role]]\ncommand = ['server']")
    } else {
        unless("[cluster]", unless("extends", "[cluster]\nmembers = 3"))
    };
    // Only the `mettle` crate declares the kind of a system's own action.
    let text = format!("{head}{block}\n{rest}").replace("kind = \"remove\"", "kind = 'kill'");
    // `extends` finds the shipped scenarios from here.
    let file = root.join("scenarios/example.toml");
    loader.parse(&file.to_string_lossy(), "example", &text).map_err(|error| error.to_string())?;
    if is_system { load_system(&text) } else { Ok(()) }
}

fn load_system(text: &str) -> Result<(), String> {
    let project = tempfile::tempdir().map_err(|error| error.to_string())?;
    for line in text.lines().filter(|line| line.starts_with("mount.")) {
        let directory = line.rsplit('"').nth(1).unwrap_or_default();
        std::fs::create_dir(project.path().join(directory)).map_err(|error| error.to_string())?;
    }
    for program in text.split("[\"./").skip(1).map(first_word) {
        std::fs::write(project.path().join(program), "").map_err(|error| error.to_string())?;
    }
    let open_image = |_: &Path, _: &str| {
        Ok(Image { entry_point: vec!["server".to_owned()], ..Image::default() })
    };
    let file = project.path().join("system.toml");
    // The blocks name services that only the reader's Compose file has.
    let stack = |_: &Path, _: &[String], _: &[String]| {
        let role = |name: &str| Role {
            name: name.to_owned(),
            nodes: 3,
            joins_after_ns: 0,
            after: Vec::new(),
            program: Program::default().with_image(Image::default()),
            ready: None,
            leader: None,
            stop_signal: None,
            service: None,
        };
        Ok(Stack { roles: ["db", "proxy"].map(role).into(), ..Stack::default() })
    };
    let openers = Openers { image: open_image, stack };
    SystemFile::parse_with(&file, text, &BTreeMap::new(), openers, &Meanings::new())
        .map(drop)
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workspace_root;

    #[test]
    fn every_example_of_the_manual_is_tested_and_a_wrong_one_is_found() {
        let root = workspace_root();
        let mut pages = super::super::pages(&root).unwrap();
        let text = "```rust\nSim::gone();\n```\n```toml\n[[fault]]\nkind = 'gone'\n```\n\
                    ```toml\n[clients]\ncommand = ['c']\nmodle = 'map'\n```\n";
        pages.push(Page { path: "wrong.md".into(), text: text.to_owned() });
        let (wrong, real): (Vec<_>, Vec<_>) =
            problems(&root, &pages).into_iter().partition(|it| it.starts_with("wrong.md"));
        assert!(real.is_empty(), "{}", real.join("\n"));
        assert_eq!(wrong.len(), 3, "{wrong:#?}");
    }
}
