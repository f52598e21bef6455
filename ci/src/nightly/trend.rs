//! Charts the recent nightly runs, so that a quiet night that checked less is visible.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use mettle_checker::display::{count, xml as escaped};

use super::record::NightlyRun;

/// The number of nightly runs in the charts.
pub(super) const TREND_LENGTH: usize = 30;

pub(super) fn trends(nightlies: &[NightlyRun]) -> String {
    let mut charts = trend("runs", nightlies, |it| it.sweep.runs as f64);
    for (at, (name, ..)) in NightlyRun::default().sweep.rates().into_iter().enumerate() {
        charts += &trend(&format!("{name} in 1,000 runs"), nightlies, |it| it.sweep.rates()[at].2);
    }
    charts += &trend("% of operations checked", nightlies, |it| it.sweep.checked_percent());
    charts += &trend("runs per core-hour", nightlies, |it| it.sweep.runs_per_core_hour());
    let is_scored =
        |nightly: &&NightlyRun| nightly.mutants.as_ref().is_some_and(|it| it.tested > 0);
    let scored: Vec<_> = nightlies.iter().filter(is_scored).cloned().collect();
    let harmful =
        |nightly: &NightlyRun| nightly.mutants.as_ref().map_or(0, |it| it.harmful.len()) as f64;
    charts.extend((!scored.is_empty()).then(|| trend("harmful mutants missed", &scored, harmful)));
    format!(
        "<section><h2>Trend <span class=\"quiet\">over {}; failed ones are red, unfinished ones amber</span></h2>\
         <div class=\"trends\">{charts}</div>{}</section>\n",
        count(nightlies.len(), "nightly run"),
        excuses(nightlies)
    )
}

fn excuses(nightlies: &[NightlyRun]) -> String {
    let names: BTreeSet<&str> =
        nightlies.iter().flat_map(|it| it.coverage.excuses()).map(|it| it.0).collect();
    let chart = |name: &&str| {
        trend(&escaped(name), nightlies, |nightly| {
            let uses = nightly.coverage.excuses().find(|it| it.0 == *name);
            nightly.sweep.per_thousand(uses.map_or(0, |it| it.1))
        })
    };
    if names.is_empty() {
        return String::new();
    }
    let charts: String = names.iter().map(chart).collect();
    format!("<h3>Uses of each excuse in 1,000 runs</h3><div class=\"trends\">{charts}</div>")
}

/// Renders a bar chart with one bar per nightly run, the latest on the right.
fn trend(name: &str, nightlies: &[NightlyRun], value: impl Fn(&NightlyRun) -> f64) -> String {
    let most = nightlies.iter().map(&value).fold(1.0, f64::max);
    let last = nightlies.last().map_or(0.0, &value);
    let mut bars = String::new();
    for (place, nightly) in (TREND_LENGTH.saturating_sub(nightlies.len())..).zip(nightlies) {
        let (x, height) = (place * 8, (value(nightly) / most * 46.0).max(1.0));
        let (y, verdict) = (48.0 - height, &nightly.verdict);
        let tooltip = format!("{}: {:.0}", escaped(&nightly.date), value(nightly));
        let _ = write!(
            bars,
            "<rect class=\"{verdict}\" x=\"{x}\" y=\"{y:.1}\" width=\"6\" height=\"{height:.1}\">\
             <title>{tooltip}</title></rect>"
        );
    }
    let width = TREND_LENGTH * 8;
    format!(
        "<div><b>{last:.0}</b> <span class=\"quiet\">{name}</span><svg viewBox=\"0 0 {width} 48\" \
         preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{name}\">{bars}</svg></div>"
    )
}
