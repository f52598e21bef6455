//! Renders the sections of a sweep's page. The nightly run adds its own to them.

use mettle_page::verdict::Row;
use std::path::Path;

use crate::url_path;
use std::fmt::Write as _;

use mettle_checker::display::{count, xml};

use super::dimensions::{self, ANY, RUNS};
use super::{Coverage, Failure, Group, KnownRuns, groups};
use crate::checks::{general_meaning, meaning};

/// The style sheet of the page.
pub const STYLE: &str = include_str!("page.css");

/// Returns a self-contained page. `problems` are listed in its header. Only `sections` is HTML.
pub fn document(
    verdict: &str,
    title: &str,
    subtitle: &str,
    problems: &[String],
    sections: &str,
) -> String {
    let [verdict, title, subtitle] = [verdict, title, subtitle].map(xml);
    let problems = joined(problems.iter().map(|it| format!("<p class=\"bad\">{}</p>", xml(it))));
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{verdict}: {title}</title>\n<style>\n{STYLE}</style></head><body>\n\
         <header><span class=\"verdict {verdict}\">{verdict}</span><div><h1>{title}</h1>\
         <p class=\"quiet\">{subtitle}</p>{problems}</div></header>\n{sections}</body></html>\n"
    )
}

/// Renders the rows of a sweep's verdict.
pub fn rows_section<'a>(title: &str, rows: impl IntoIterator<Item = &'a Row>) -> String {
    let row =
        |(label, text): &Row| format!("<tr><th>{}</th><td>{}</td></tr>", xml(label), xml(text));
    let rows = joined(rows.into_iter().map(row));
    format!("<section><h2>{}</h2><table class=\"rows\">{rows}</table></section>\n", xml(title))
}

/// Renders the failures by group, and the [coverage](coverage_sections). Report paths must be relative to the page.
pub fn sections(failures: &[Failure], coverage: &Coverage) -> String {
    let groups = groups(failures).into_iter().map(|it| (it, String::new()));
    group_section("Failures", groups) + &coverage_sections(coverage)
}

/// Renders groups of failures, each with a remark in plain text.
pub fn group_section(title: &str, groups: impl Iterator<Item = (Group, String)>) -> String {
    let articles = joined(groups.map(|(group, remark)| article(&group, &remark)));
    let none = if articles.is_empty() { "<p class=\"good\">None.</p>" } else { "" };
    format!("<section><h2>{}</h2>{none}{articles}</section>\n", xml(title))
}

/// Renders the entries of a list of known failures, or nothing without a list.
pub fn known_section(known: &KnownRuns) -> String {
    let articles = joined(known.matched().map(|(name, it)| {
        format!("<article><p><b>{} × {}</b></p>{}</article>", it.count, xml(name), example(it))
    }));
    let warning =
        joined(known.warning().iter().map(|it| format!("<p class=\"doubt\">{}</p>", xml(it))));
    if articles.is_empty() && warning.is_empty() {
        return String::new();
    }
    format!(
        "<section><h2>Known failures <span class=\"quiet\">these do not fail their runs</span></h2>\
         {articles}{warning}</section>\n"
    )
}

/// Renders the matrix, and the tables of checks and faults.
pub fn coverage_sections(coverage: &Coverage) -> String {
    [checks(coverage, meaning), faults(coverage), matrix(coverage)].concat()
}

/// Renders the tables of checks and faults without the matrix, whose features are those of etcd.
pub fn table_sections(coverage: &Coverage) -> String {
    checks(coverage, general_meaning) + &faults(coverage)
}

/// Renders a collapsed list, or nothing if it is empty.
pub fn list<'a>(title: &str, items: impl IntoIterator<Item = &'a String>) -> String {
    let items: Vec<String> = items.into_iter().map(|it| format!("<li>{}</li>", xml(it))).collect();
    if items.is_empty() {
        return String::new();
    }
    details(&format!("{title}: {}", items.len()), &format!("<ul>{}</ul>", items.concat()))
}

/// Renders `body`, which is HTML, collapsed.
pub fn details(summary: &str, body: &str) -> String {
    format!("<details><summary>{}</summary>{body}</details>", xml(summary))
}

fn joined(parts: impl Iterator<Item = String>) -> String {
    parts.collect()
}

fn article(group: &Group, remark: &str) -> String {
    let (first, others) = (&group.messages[0], &group.messages[1..]);
    let class = if first.verdict == "unknown" { "doubt" } else { "bad" };
    let rule = first
        .rule
        .as_ref()
        .map_or_else(String::new, |it| format!("<p class=\"quiet\">The check: {}</p>", xml(it)));
    let seen =
        joined(first.seen.iter().map(|it| format!("<p><b>Clients saw:</b> {}</p>", xml(it))));
    let others = match others.len() {
        0 => String::new(),
        number => details(&count(number, "other message"), &joined(others.iter().map(example))),
    };
    format!(
        "<article><p><b class=\"{class}\">{} × {}</b> <span class=\"quiet\">{}</span></p>{seen}{rule}{}{others}</article>",
        group.count,
        xml(&group.title),
        xml(format!("{} {remark}", first.verdict.replace('_', " ")).trim_end()),
        example(first)
    )
}

fn example(failure: &Failure) -> String {
    let command = |text: &str| format!("<pre><code>{}</code></pre>", xml(text));
    let report = joined(failure.report.iter().map(|it| format!("; {}", link(it, "its report"))));
    let small = failure.small.iter().map(|it| {
        format!("<p>Shrunk to {}</p>{}", link(&it.report, &it.size_text()), command(&it.repro))
    });
    format!(
        "<p>{}</p><p class=\"quiet\">{} like this; seed {}{report}</p>{}{}",
        xml(&failure.reason),
        count(failure.count as usize, "run"),
        failure.first_seed,
        command(&failure.repro),
        joined(small)
    )
}

fn link(directory: &str, text: &str) -> String {
    format!("<a href=\"{}/index.html\">{text}</a>", url_path(Path::new(directory)))
}

fn matrix(coverage: &Coverage) -> String {
    let (features, faults, columns) =
        (coverage.feature_rows(), dimensions::fault_rows(), dimensions::columns());
    let faults: Vec<&str> = faults.iter().map(String::as_str).collect();
    let by_fault =
        |feature| table(coverage, &faults, &columns, |fault, check| [feature, fault, check]);
    let runs = |with| table(coverage, &features[1..], with, |feature, with| [feature, with, RUNS]);
    let used = features[1..].iter().filter(|it| coverage.cell([it, ANY, RUNS]) > 0);
    let needs = dimensions::NEEDS.map(|([one, other], why)| format!("{one} and {other}: {why}"));
    format!(
        "<section><h2>Matrix</h2><details><summary>Cases by feature and fault</summary><p class=\"quiet\">A cell counts the cases of a check family in the runs that had a \
         feature, or in which a fault fired. An empty cell is an exclusion (n/a) or a gap. \
         The list omits gaps inside a wider one.</p>{}{}\
         <h3>Cases by feature</h3>{}<h3>Cases by fault</h3>{}{}\
         <h3>Runs by feature and fault</h3>{}<h3>Runs with two features</h3>{}</details></section>\n",
        list("Gaps", &coverage.gaps()),
        list("Exclusions", &needs),
        table(coverage, &features, &columns, |feature, check| [feature, ANY, check]),
        by_fault(ANY),
        joined(used.map(|it| details(&format!("Only runs with {it}"), &by_fault(it)))),
        runs(&faults[1..]),
        runs(&features[1..]),
    )
}

fn table<'a>(
    coverage: &Coverage,
    rows: &[&'a str],
    columns: &[&'a str],
    key: impl Fn(&'a str, &'a str) -> [&'a str; 3],
) -> String {
    let head = |name: &&str| format!("<th>{}</th>", xml(&name.replace('_', " ")));
    let cell = |key| match (coverage.cell(key), dimensions::need(key)) {
        (0, Some(why)) => format!("<td class=\"quiet\" title=\"{}\">n/a</td>", xml(why)),
        (0, None) => "<td class=\"gap\">gap</td>".to_owned(),
        (cases, _) => format!("<td title=\"{cases}\">{}</td>", rounded(cases)),
    };
    let mut html = format!(
        "<div class=\"matrix\"><table><tr><th></th>{}</tr>",
        joined(columns.iter().map(head))
    );
    for row in rows {
        let cells = joined(columns.iter().map(|column| cell(key(row, column))));
        let _ = write!(html, "<tr>{}{cells}</tr>", head(row));
    }
    html + "</table></div>"
}

fn rounded(number: u64) -> String {
    match number {
        0..10_000 => number.to_string(),
        10_000..10_000_000 => format!("{}k", number / 1000),
        _ => format!("{}M", number / 1_000_000),
    }
}

fn checks(coverage: &Coverage, meaning: fn(&str) -> Option<&'static str>) -> String {
    let share = |part: u64, all: u64| format!("{part} ({} %)", part * 100 / all.max(1));
    let rows = coverage.checks.iter().map(|(id, totals)| {
        format!(
            "<tr><th title=\"{}\">{}</th><td>{}</td><td>{}</td><td>{}</td><td>{}</td></tr>",
            xml(meaning(id).unwrap_or_default()),
            xml(id),
            crate::checks::family(id),
            share(totals.runs, coverage.runs),
            share(totals.runs_with_several_members, coverage.runs_with_several_members),
            totals.cases
        )
    });
    let table = format!(
        "<div class=\"matrix\"><table><tr><th>check</th><th>family</th><th>runs with cases</th>\
         <th>of runs with several members</th><th>cases</th></tr>{}</table></div>",
        joined(rows)
    );
    let used = |(name, uses): (_, &u64)| format!("{name}: {}", count(*uses as usize, "use"));
    let excuses: Vec<String> = coverage.excuses.iter().map(used).collect();
    format!(
        "<section><h2>Checks</h2><p>{} and {} in {}, {} of them with several members. \
         {} had a part that was not checked.</p>{}{}</section>\n",
        count(coverage.checks.values().map(|it| it.cases as usize).sum(), "case"),
        count(coverage.operations as usize, "operation"),
        count(coverage.runs as usize, "run"),
        coverage.runs_with_several_members,
        count(coverage.runs_not_fully_checked as usize, "run"),
        details(&count(coverage.checks.len(), "check"), &table),
        list("Excuses", &excuses),
    )
}

fn faults(coverage: &Coverage) -> String {
    let Some(total) = coverage.faults_line() else { return String::new() };
    let rows = coverage.faults.iter().map(|(name, counts)| {
        let cells = joined(counts.iter().map(|it| format!("<td>{it}</td>")));
        format!("<tr><th>{}</th>{cells}</tr>", xml(name))
    });
    let table = format!(
        "<div class=\"matrix\"><table><tr><th>fault</th><th>armed</th><th>fired</th><th>effect</th>\
         <th>skipped</th></tr>{}</table></div>",
        joined(rows)
    );
    format!("<section><h2>Faults</h2>{}</section>\n", details(&total, &table))
}
