//! Charts the recent nights, so that a quiet night that checked less is visible.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use mettle_checker::display::{count, xml as escaped};

use super::Night;

/// The number of nights in the charts.
pub(super) const TREND_LENGTH: usize = 30;

pub(super) fn trends(nights: &[Night]) -> String {
    let mut charts = trend("runs", nights, |it| it.sweep.runs as f64);
    for (at, (name, ..)) in Night::default().sweep.rates().into_iter().enumerate() {
        charts += &trend(&format!("{name} in 1,000 runs"), nights, |it| it.sweep.rates()[at].2);
    }
    // Only the harness for etcd's API counts the checked operations.
    if nights.iter().any(|night| night.sweep.checked_operations > 0) {
        charts += &trend("% of operations checked", nights, |night| night.sweep.checked_percent());
    }
    charts += &trend("runs per core-hour", nights, |night| night.sweep.runs_per_core_hour());
    for name in nights.iter().flat_map(|night| night.measures.keys()).collect::<BTreeSet<_>>() {
        let measured = nights.iter().filter(|night| night.measures.contains_key(name));
        let measured: Vec<Night> = measured.cloned().collect();
        charts += &trend(&escaped(name), &measured, |night| night.measures[name]);
    }
    format!(
        "<section><h2>Trend <span class=\"quiet\">over {}; failed ones are red, unfinished ones amber</span></h2>\
         <div class=\"trends\">{charts}</div>{}</section>\n",
        count(nights.len(), "night"),
        excuses(nights)
    )
}

fn excuses(nights: &[Night]) -> String {
    let names: BTreeSet<&str> =
        nights.iter().flat_map(|it| it.coverage.excuses()).map(|it| it.0).collect();
    let chart = |name: &&str| {
        trend(&escaped(name), nights, |night| {
            let uses = night.coverage.excuses().find(|it| it.0 == *name);
            night.sweep.per_thousand(uses.map_or(0, |it| it.1))
        })
    };
    if names.is_empty() {
        return String::new();
    }
    let charts: String = names.iter().map(chart).collect();
    format!("<h3>Uses of each excuse in 1,000 runs</h3><div class=\"trends\">{charts}</div>")
}

/// Renders a bar chart with one bar per night, the latest on the right.
fn trend(name: &str, nights: &[Night], value: impl Fn(&Night) -> f64) -> String {
    let most = nights.iter().map(&value).fold(1.0, f64::max);
    let last = nights.last().map_or(0.0, &value);
    let mut bars = String::new();
    for (place, night) in (TREND_LENGTH.saturating_sub(nights.len())..).zip(nights) {
        let (x, height) = (place * 8, (value(night) / most * 46.0).max(1.0));
        let (y, verdict) = (48.0 - height, escaped(&night.verdict));
        let tooltip = format!("{}: {:.0}", escaped(&night.date), value(night));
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
