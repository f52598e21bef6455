//! Renders what a sweep has reached, and what it has not.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use mettle_checker::display::xml;
use mettle_debugger::{CodeMap, MappedFunction};
use mettle_reports::sweep::page::{details, list};

use super::text::percent;
use super::{CodeFile, First, MappedFile, Reach};

/// The most entries in one list.
const LISTED_MAX: usize = 2000;
/// The most points of the curve.
const POINTS_MAX: usize = 500;

type Filter<'a> = &'a dyn Fn(&First) -> bool;

impl Reach {
    /// Returns nothing if nothing was reached.
    pub(crate) fn section(&self, files: &[MappedFile<'_>]) -> String {
        if self.firsts().next().is_none() {
            return String::new();
        }
        let mut html = format!("<section><h2>What the runs reached</h2>{}", self.chart());
        for MappedFile(file, map) in files {
            let (name, reached) = (xml(&file.name), file.reached.len());
            let share = percent(reached, file.blocks as usize);
            let _ = write!(
                html,
                "<h3>{name}: {share}</h3><p>{reached} of {} basic blocks ran.</p>",
                file.blocks
            );
            html += &map.as_ref().map_or_else(
                || format!("<p class=\"quiet\">To name its functions, Mettle needs the same build at {}.</p>", xml(&file.path.to_string_lossy())),
                |map| self.functions(file, map) + &sources(file, map),
            );
        }
        for (title, all) in
            [("Kinds of log line", &self.lines), ("Assertions that held", &self.assertions)]
        {
            if !all.is_empty() {
                let names = |is_wanted: Filter<'_>| {
                    all.iter()
                        .filter(|(_, first)| is_wanted(first))
                        .map(|(name, _)| name.clone())
                        .collect()
                };
                let _ = write!(html, "<h3>{title}</h3>{}", self.lists("Seen", &names));
                html += &limited("All", names(&|_| true));
            }
        }
        html + "</section>\n"
    }

    /// Lists what only faults have led to, and what only feedback has.
    fn lists(&self, what: &str, names: &dyn Fn(Filter<'_>) -> Vec<String>) -> String {
        // Without the control, a fault may only have come first.
        let of_faults = names(&|first| first.needed_fault && self.has_control);
        limited(&format!("{what} only after a fault"), of_faults)
            + &limited(
                &format!("{what} first through feedback"),
                names(&|first| first.needed_feedback),
            )
    }

    fn functions(&self, file: &CodeFile, map: &CodeMap) -> String {
        let firsts =
            |it: &MappedFunction| file.reached.range(it.blocks.clone()).map(|(_, first)| first);
        let mut named: Vec<(&str, &MappedFunction)> =
            map.functions.iter().filter_map(|it| Some((it.name.as_deref()?, it))).collect();
        named.sort_by_key(|(name, it)| (std::cmp::Reverse(it.blocks.len()), *name));
        let has_run = |it: &MappedFunction| firsts(it).next().is_some();
        let names = |is_wanted: &dyn Fn(&MappedFunction) -> bool| {
            let wanted = named.iter().filter(|(_, it)| is_wanted(it));
            wanted.map(|(name, _)| (*name).to_owned()).collect()
        };
        let unnamed = match map.functions.len() - named.len() {
            0 => String::new(),
            number => format!(" The lists leave out {number} that have no name."),
        };
        format!(
            "<p>{} of {} functions ran. One that the compiler has inlined may have run all the same.{unnamed}</p>{}{}{}",
            map.functions.iter().filter(|it| has_run(it)).count(),
            map.functions.len(),
            modules(file, &named),
            limited("Functions that never ran, the largest first", names(&|it| !has_run(it))),
            self.lists("Functions that ran", &|is_wanted| names(
                &|it| has_run(it) && firsts(it).all(is_wanted)
            )),
        )
    }

    /// Draws what has been added since the first seed, which reaches most of all.
    fn chart(&self) -> String {
        let curve = self.curve();
        let Some((start, later @ [_, ..])) = curve.split_first() else { return String::new() };
        let seeds = curve.len();
        let added: u64 = later.iter().sum();
        let (mut points, mut sum, mut x) = (String::new(), 0, 0);
        for chunk in later.chunks(later.len().div_ceil(POINTS_MAX)) {
            let mut point = |x: usize, sum: u64| {
                let _ =
                    write!(points, " {x},{:.1}", 98.0 - 96.0 * sum as f64 / added.max(1) as f64);
            };
            point(x, sum);
            sum += chunk.iter().sum::<u64>();
            point(x, sum);
            x += chunk.len();
            point(x, sum);
        }
        format!(
            "<p>The first seed reached {start} blocks and events. The others added {added}:</p>\
             <svg class=\"curve\" viewBox=\"0 0 {x} 100\" preserveAspectRatio=\"none\" role=\"img\" \
             aria-label=\"new blocks and events over the seeds\"><polyline points=\"{points}\"/></svg>\
             <div class=\"axis\"><span>1 seed</span><span>{seeds} seeds</span></div>"
        )
    }
}

fn limited(title: &str, mut items: Vec<String>) -> String {
    let all = items.len();
    items.truncate(LISTED_MAX);
    if all > LISTED_MAX {
        list(&format!("{title}: {all}; shown"), &items)
    } else {
        list(title, &items)
    }
}

/// Returns the package of a Go function, or the crate or namespace of one in Rust or C++.
fn module_of(function: &str) -> Option<&str> {
    let path = function.trim_start_matches(['<', '&']);
    let path = path.split(['<', '>', '[', '(', ' ']).next()?;
    if let Some((module, _)) = path.split_once("::") {
        return Some(module);
    }
    // The parts of a C function have names such as `main.cold`, and so no slash.
    let last = path.rfind('/')?;
    Some(&path[..last + path[last..].find('.')?])
}

/// Shows the share of each module, since most of a program in Go or Rust is its dependencies.
fn modules(file: &CodeFile, functions: &[(&str, &MappedFunction)]) -> String {
    let mut modules = BTreeMap::<_, (usize, usize)>::new();
    for (module, function) in functions.iter().filter_map(|(name, it)| Some((module_of(name)?, it)))
    {
        let (reached, all) = modules.entry(module).or_default();
        *reached += file.reached.range(function.blocks.clone()).count();
        *all += function.blocks.len();
    }
    if modules.is_empty() {
        return String::new();
    }
    let mut table =
        "<div class=\"matrix\"><table><tr><th>module</th><th>blocks</th><th>ran</th></tr>"
            .to_owned();
    for (name, (reached, all)) in modules.iter().take(LISTED_MAX) {
        let _ = write!(
            table,
            "<tr><th>{}</th><td>{all}</td><td>{}</td></tr>",
            xml(name),
            percent(*reached, *all)
        );
    }
    details(
        &format!("Packages, crates and namespaces: {}", modules.len()),
        &(table + "</table></div>"),
    )
}

fn sources(file: &CodeFile, map: &CodeMap) -> String {
    if map.sources.is_empty() {
        return "<p class=\"quiet\">It has no debug information, which would name its source files.</p>".to_owned();
    }
    let idle = map
        .sources
        .iter()
        .filter(|(_, lines)| !lines.values().flatten().any(|it| file.reached.contains_key(it)));
    limited("Source files that never ran", idle.map(|(name, _)| name.clone()).collect())
}

#[cfg(test)]
mod tests {
    use super::module_of;

    #[test]
    fn a_function_is_counted_under_its_package_or_crate() {
        assert_eq!(module_of("go.etcd.io/raft/v3.(*raft).Step"), Some("go.etcd.io/raft/v3"));
        assert_eq!(module_of("<redb::Table<K> as core::ops::Drop>::drop"), Some("redb"));
        assert_eq!(module_of("rewriteAppendOnlyFile.cold"), None);
    }
}
