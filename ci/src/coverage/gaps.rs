//! Sorts the functions that have unreached lines by what a bug there would cost.

use std::fmt::Write as _;
use std::ops::RangeInclusive;

use syn::spanned::Spanned as _;
use syn::visit::Visit;

use super::File;
use crate::measured::core_module;

/// The number of gaps that are printed for each cost.
const SHOWN: usize = 15;

/// The costs, from the highest, each with its core modules.
const COSTS: [(&str, &[&str]); 3] = [
    ("lost or wrong data", &["consensus", "wal", "mvcc", "apply", "start-up"]),
    ("access that was not granted", &["auth"]),
    ("a missed event, or a wrong lease", &["watch", "lease"]),
];

/// The name and the lines of each function, apart from those that only print.
struct Functions(Vec<(String, RangeInclusive<usize>)>);

impl Functions {
    fn add(&mut self, signature: &syn::Signature, body: &syn::Block) {
        if signature.ident != "fmt" {
            self.0.push((
                signature.ident.to_string(),
                signature.span().start().line..=body.span().end().line,
            ));
        }
    }
}

impl Visit<'_> for Functions {
    fn visit_item_fn(&mut self, it: &syn::ItemFn) {
        self.add(&it.sig, &it.block);
    }

    fn visit_impl_item_fn(&mut self, it: &syn::ImplItemFn) {
        self.add(&it.sig, &it.block);
    }
}

/// Returns the number of missed lines in each function that has any, and its place.
fn gaps(file: &File) -> Vec<(usize, String)> {
    let mut functions = Functions(Vec::new());
    if let Ok(parsed) = syn::parse_file(&file.text) {
        functions.visit_file(&parsed);
    }
    let gap = |(name, lines): (String, RangeInclusive<usize>)| {
        let missed: Vec<usize> =
            file.lines.range(lines).filter(|it| !it.1).map(|it| *it.0).collect();
        Some((missed.len(), format!("{}:{} in `{name}`", file.path, missed.first()?)))
    };
    functions.0.into_iter().filter_map(gap).collect()
}

pub(super) fn table(files: &[File]) -> String {
    let mut text = String::new();
    // The test bed of the Raft core is not part of the server.
    let files = files.iter().filter(|file| !file.path.contains("/testbed/"));
    for (cost, modules) in COSTS {
        let own = files
            .clone()
            .filter(|file| core_module(&file.path).is_some_and(|it| modules.contains(&it)));
        let mut gaps: Vec<_> = own.flat_map(gaps).collect();
        gaps.sort_by_key(|(missed, _)| std::cmp::Reverse(*missed));
        if !gaps.is_empty() {
            let _ = writeln!(
                text,
                "missed lines where a bug could cost {cost} (functions: {})",
                gaps.len()
            );
        }
        for (missed, place) in gaps.iter().take(SHOWN) {
            let _ = writeln!(text, "{missed:>5}  {place}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dearest_and_largest_gaps_come_first() {
        let file = |path: &str| File {
            path: path.to_owned(),
            text: "fn small() {\n}\nfn large() {\n}\nfn fmt() {\n}\n".to_owned(),
            lines: (1..=6).map(|line| (line, line == 1)).collect(),
        };
        expect_test::expect![[r"
            missed lines where a bug could cost lost or wrong data (functions: 2)
                2  wal/a.rs:3 in `large`
                1  wal/a.rs:2 in `small`
            missed lines where a bug could cost access that was not granted (functions: 2)
                2  auth/a.rs:3 in `large`
                1  auth/a.rs:2 in `small`
        "]]
        .assert_eq(&table(&[file("auth/a.rs"), file("metrics.rs"), file("wal/a.rs")]));
    }
}
