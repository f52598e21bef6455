//! Formats the result of `why` as text, in the same layout as a run's summary.

use std::fmt::Write as _;
use std::path::Path;

use mettle_checker::display::{duration, fitted, folded, time};
use mettle_scenarios::checks;
use mettle_scenarios::time::MILLISECOND;

use super::super::report_dir::page_at;
use super::super::sweep::count;
use super::analysis::{Analysis, AnalyzedFault, Before};
use super::continuations::Futures;
use crate::console::width;

/// Bounds further apart than this are reported as an interval instead of a point in time (ns).
const WIDE_NS: u64 = 20 * MILLISECOND;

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
    sentence(&mut page, &certain(answer));
    page += "\n  events around that time\n";
    let [before, after] = &answer.events;
    let instant = answer.certain_ns.map(|_| "  ---------- failure inevitable from here".to_owned());
    for line in before.iter().chain(&instant).chain(after) {
        let _ = writeln!(page, "  {}", fitted(line, width() - 2));
    }
    page += "\n  faults up to that time\n";
    if answer.faults.is_empty() && answer.not_asked == 0 {
        page += "    none\n";
    }
    for fault in &answer.faults {
        let _ = writeln!(page, "  {}", describe(fault));
    }
    if answer.not_asked > 0 {
        let left = format!(
            "  {} more not analyzed: raise --max-seconds, or run `shrink` first",
            answer.not_asked
        );
        sentence(&mut page, &left);
    }
    if answer.certain_ns == Some(0) && !answer.others.is_empty() {
        page += "\n  other failed checks, which --check can select\n";
        let others: Vec<&str> = answer.others.iter().map(|name| checks::id(name)).collect();
        sentence(&mut page, &format!("  {}", others.join(", ")));
    }
    let took = futures.elapsed().as_secs_f64();
    let _ = writeln!(page, "\n  took       {took:.0} s, {}", count(futures.runs, "run"));
    let _ = writeln!(page, "  report     {}", page_at(Path::new(&answer.report), &answer.checker));
    page
}

fn sentence(page: &mut String, text: &str) {
    for line in text.lines().flat_map(|line| folded(line, width() - 2)) {
        let _ = writeln!(page, "  {line}");
    }
}

/// Describes when the failure became inevitable, and on how many continuations that is based.
fn certain(answer: &Analysis) -> String {
    let Analysis { certain_ns, before, futures, shown_ns, .. } = answer;
    let continuations = count(*futures, "reseeded continuation");
    match (certain_ns, before) {
        (Some(certain_ns), Some(Before { at_ns, .. })) if certain_ns - at_ns > WIDE_NS => format!(
            "became inevitable between {} and {}, when {futures} of {continuations} failed the same \
             way; raise --max-seconds for a more precise result",
            time(*at_ns),
            time(*certain_ns),
        ),
        (Some(certain_ns), Some(Before { at_ns, failing })) => {
            let early = shown_ns.map_or_else(String::new, |shown_ns| {
                format!(
                    ", {} before it was detected",
                    duration(shown_ns.saturating_sub(*certain_ns))
                )
            });
            let earlier = failing.map_or_else(String::new, |failing| {
                format!(
                    ", compared with {failing} of {futures} from {} earlier",
                    duration(certain_ns - at_ns)
                )
            });
            format!(
                "became inevitable at {}{early}: {futures} of {continuations} failed the same way{earlier}",
                time(*certain_ns),
            )
        }
        (Some(_), None) => {
            format!(
                "inevitable from the start: {futures} of {continuations} without faults failed the same way"
            )
        }
        (None, Some(Before { failing, .. })) => {
            let failing =
                failing.map_or_else(|| "not all".to_owned(), |failing| failing.to_string());
            format!(
                "not inevitable before it was detected: even then {failing} of {continuations} failed the same way"
            )
        }
        (None, None) => {
            "timed out before finding when the failure became inevitable; raise --max-seconds"
                .to_owned()
        }
    }
}

fn describe(fault: &AnalyzedFault) -> String {
    let AnalyzedFault { name, target, start_ns, decided, .. } = fault;
    let part = if *decided == Some(true) {
        "cause: removing it lets the run pass"
    } else {
        "not a cause: the run fails without it"
    };
    format!("{:>12}  {:<32} {part}", time(*start_ns), format!("{name} of {target}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_imprecise_result_is_not_shown_as_an_instant() {
        let describe = |certain_ms: Option<u64>, before_ms: Option<u64>| {
            let before = before_ms.map(|at| Before {
                at_ns: at * MILLISECOND,
                failing: Some(2).filter(|_| at > 1000),
            });
            certain(&Analysis {
                scenario: String::new(),
                seed: 1,
                plants: Vec::new(),
                report: String::new(),
                checker: String::new(),
                reason: String::new(),
                others: Vec::new(),
                shown_ns: Some(9000 * MILLISECOND),
                certain_ns: certain_ms.map(|at| at * MILLISECOND),
                futures: 8,
                before,
                faults: Vec::new(),
                not_asked: 0,
                events: [Vec::new(), Vec::new()],
            })
        };
        let near = "became inevitable at 5.000000 s, 4 s before it was detected: \
                    8 of 8 reseeded continuations failed the same way";
        assert_eq!(
            describe(Some(5000), Some(4999)),
            format!("{near}, compared with 2 of 8 from 1 ms earlier")
        );
        let wide = describe(Some(5000), Some(900));
        assert!(wide.starts_with("became inevitable between 0.900000 s and 5.000000 s"), "{wide}");
        assert!(
            describe(None, Some(5000))
                .starts_with("not inevitable before it was detected: even then 2 of 8")
        );
        assert!(describe(None, None).starts_with("timed out before finding"));
    }
}
