//! Checks that there are no import cycles among the top-level modules of a crate.

mod imports;
mod layout;

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, Source};

/// The file and line of an import.
type Location = (String, usize);

/// A crate's import graph: maps each (importer, imported) pair of top-level modules to its first occurrence.
type ImportGraph = BTreeMap<(String, String), Location>;

pub(super) fn check(sources: &[Source]) -> Vec<Finding> {
    let of_crate = |layout: layout::Crate<'_>| match import_graph(&layout) {
        Ok(graph) => cycles(&layout.name, &layout.top_modules(), &graph),
        Err(unparsed) => vec![unparsed],
    };
    layout::crates(sources).into_iter().flat_map(of_crate).collect()
}

/// Builds the graph of imports between a crate's top-level modules.
fn import_graph(layout: &layout::Crate<'_>) -> Result<ImportGraph, Finding> {
    let mut graph = ImportGraph::new();
    let reexports = imports::reexports(layout)?;
    for file in &layout.files {
        for import in imports::of(file, layout, &reexports)? {
            if import.top_module != file.top_module {
                let place = (file.path.to_owned(), import.line);
                graph.entry((file.top_module.clone(), import.top_module)).or_insert(place);
            }
        }
    }
    Ok(graph)
}

/// Returns a finding for each set of modules that import each other (a strongly connected component).
fn cycles(name: &str, top_modules: &BTreeSet<String>, graph: &ImportGraph) -> Vec<Finding> {
    let reached: BTreeMap<&str, BTreeSet<&str>> = top_modules
        .iter()
        .map(|top_module| (top_module.as_str(), reachable(top_module, graph)))
        .collect();
    let mut reported: BTreeSet<&str> = BTreeSet::new();
    let mut findings = Vec::new();
    for top_module in top_modules {
        let cycle: Vec<&str> = reached[top_module.as_str()]
            .iter()
            .copied()
            .filter(|other| {
                reached.get(other).is_some_and(|back| back.contains(top_module.as_str()))
            })
            .collect();
        if cycle.is_empty() || reported.contains(top_module.as_str()) {
            continue;
        }
        reported.extend(&cycle);
        let inside = |(from, to): &&(String, String)| {
            cycle.contains(&from.as_str()) && cycle.contains(&to.as_str())
        };
        let edges: Vec<String> = graph
            .keys()
            .filter(inside)
            .map(|key| format!("{} -> {} ({}:{})", key.0, key.1, graph[key].0, graph[key].1))
            .collect();
        findings.push(Finding {
            place: name.to_owned(),
            what: format!(
                "the modules {} import each other in a cycle: {}",
                cycle.join(", "),
                edges.join(", ")
            ),
        });
    }
    findings
}

/// Returns the modules that the given module imports, directly or transitively.
fn reachable<'a>(top_module: &str, graph: &'a ImportGraph) -> BTreeSet<&'a str> {
    let mut seen: BTreeSet<&str> = BTreeSet::new();
    let mut next: Vec<&str> = targets(top_module, graph).collect();
    while let Some(top_module) = next.pop() {
        if seen.insert(top_module) {
            next.extend(targets(top_module, graph));
        }
    }
    seen
}

fn targets<'a>(top_module: &str, graph: &'a ImportGraph) -> impl Iterator<Item = &'a str> {
    let top_module = top_module.to_owned();
    graph.keys().filter(move |(from, _)| *from == top_module).map(|(_, to)| to.as_str())
}

#[cfg(test)]
mod tests;
