//! Formats the result of `why` as text, in the same layout as a run's summary.

use std::fmt::Write as _;
use std::path::Path;

use mettle_checker::display::{fitted, folded, time};
use mettle_scenarios::checks;

use super::super::report_dir::page_at;
use super::super::sweep::count;
use super::analysis::Analysis;
use super::continuations::Futures;
use crate::console::width;

/// Returns the text, which ends with a newline.
pub(super) fn page(answer: &Analysis, futures: &Futures) -> String {
    let mut page = format!("WHY  {}  seed {}", answer.scenario, answer.seed);
    if !answer.plants.is_empty() {
        let _ = write!(page, "  planted {}", answer.plants.join(" "));
    }
    let at = answer.shown_ns.map_or_else(String::new, |at_ns| format!(" at {}", time(at_ns)));
    let _ = writeln!(page, "\n\n  {}{at}", checks::id(&answer.checker));
    sentence(&mut page, &answer.reason);
    page.push('\n');
    sentence(&mut page, &answer.cause.describe(answer.shown_ns));
    events(&mut page, answer);
    page += "\n  faults up to that time\n";
    if answer.cause.faults.is_empty() && answer.cause.not_asked == 0 {
        page += "    none\n";
    }
    for fault in &answer.cause.faults {
        let _ = writeln!(page, "  {fault}");
    }
    if answer.cause.not_asked > 0 {
        let left = format!(
            "  {} more not analyzed: raise --max-seconds, or run `shrink` first",
            answer.cause.not_asked
        );
        sentence(&mut page, &left);
    }
    if answer.cause.certain_ns == Some(0) && !answer.others.is_empty() {
        page += "\n  other failed checks, which --check can select\n";
        let others: Vec<&str> = answer.others.iter().map(|name| checks::id(name)).collect();
        sentence(&mut page, &format!("  {}", others.join(", ")));
    }
    let took = futures.elapsed().as_secs_f64();
    let _ = writeln!(page, "\n  took       {took:.0} s, {}", count(futures.runs, "run"));
    let _ = writeln!(page, "  report     {}", page_at(Path::new(&answer.report), &answer.checker));
    page
}

fn events(page: &mut String, answer: &Analysis) {
    if !answer.course.is_empty() {
        page.push_str("\n  before the violation\n");
    }
    for event in &answer.course {
        let line = format!("{:>12}  {}", time(event.at_ns), event.words);
        let _ = writeln!(page, "  {}", fitted(&line, width() - 2));
    }
    let heading = if answer.cause.certain_ns > Some(0) { "that time" } else { "the violation" };
    let divider = format!("  {}", answer.cause.divider());
    let _ = writeln!(page, "\n  events around {heading}");
    let [before, after] = answer.events.each_ref().map(|it| it.iter().map(String::as_str));
    for line in before.chain([&*divider]).chain(after) {
        let _ = writeln!(page, "  {}", fitted(line, width() - 2));
    }
}

fn sentence(page: &mut String, text: &str) {
    for line in text.lines().flat_map(|line| folded(line, width() - 2)) {
        let _ = writeln!(page, "  {line}");
    }
}
