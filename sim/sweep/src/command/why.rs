//! Adds the result of `why` to the verdict of the run that it explains.

use mettle_page::verdict::VerdictView;
use mettle_plans::why::Cause;
use mettle_reports::commands::Commands;
use mettle_reports::verdict::Verdict;

/// Extends the view of a report. `events` are those before and after the moment at which the failure became inevitable.
pub fn explain(
    view: &mut VerdictView,
    verdict: &Verdict,
    cause: &Cause,
    events: &[Vec<String>; 2],
    commands: &Commands,
) {
    let (at_ns, check) =
        view.findings.first().map_or((None, ""), |first| (first.at_ns, &first.checker));
    let moment = if cause.certain_ns > Some(0) {
        "the moment at which it became inevitable"
    } else {
        "the violation"
    };
    let [before, after] = events.clone();
    view.details.push(format!("events around {moment}"));
    let lines = before.into_iter().chain([cause.divider().to_owned()]).chain(after);
    view.details.extend(lines.map(|line| format!("  {line}")));

    let mut faults: Vec<String> =
        cause.faults.iter().map(|it| verdict.with_names(it.to_string().trim(), None)).collect();
    if cause.not_asked > 0 {
        faults.push(format!(
            "{} more not analyzed: raise --max-seconds, or run `shrink` first",
            cause.not_asked
        ));
    } else if cause.is_cut_short && cause.faults.iter().any(|it| it.decided.is_none()) {
        faults.push("time ran out before all were decided: raise --max-seconds".to_owned());
    } else if faults.is_empty() {
        faults.push("none up to that time".to_owned());
    }
    let rows = faults.into_iter().map(|text| ("faults", text));
    view.rows.splice(..0, [("why", cause.describe(at_ns))].into_iter().chain(rows));
    view.next = Some(match at_ns {
        Some(_) => format!("{} --before-violation --check {check}", commands.replay),
        None => commands.verify.clone(),
    });
}
