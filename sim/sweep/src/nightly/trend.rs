//! Lists and charts the recent nights, so that a quiet night that checked less is visible.

use std::fmt::Write as _;

use mettle_checker::display::{count, xml};

use super::{Night, sightings};

/// The number of nights in the trend.
pub(super) const TREND_LENGTH: usize = 30;

pub(super) fn trends(nights: &[Night]) -> String {
    let charts = [
        chart("runs", nights, |it| it.sweep.runs as f64),
        chart("runs that did not pass", nights, |it| (it.sweep.failed + it.sweep.undecided) as f64),
        chart("runs per core-hour", nights, |it| it.sweep.runs_per_core_hour()),
        chart("excuses used per run", nights, |it| {
            excuses(it) as f64 / it.sweep.runs.max(1) as f64
        }),
    ];
    let columns = [
        "date",
        "result",
        "commit",
        "runs",
        "new",
        "seen before",
        "known",
        "no verdict",
        "CPU-minutes",
        "",
    ];
    let head = columns.map(|name| format!("<th>{name}</th>")).concat();
    let rows: String = nights.iter().rev().map(row).collect();
    // One bar shows no trend.
    let charts = if nights.len() > 1 { charts.concat() } else { String::new() };
    format!(
        "<section><h2>Trend <span class=\"quiet\">over {}</span></h2><div class=\"trends\">{charts}</div>\
         <div class=\"nights\"><table><tr>{head}</tr>{rows}</table></div></section>\n",
        count(nights.len(), "night"),
    )
}

fn excuses(night: &Night) -> u64 {
    night.coverage.excuses().map(|(_, uses)| uses).sum()
}

fn row(night: &Night) -> String {
    let (new, seen) = sightings::groups(night);
    let (result, class) = match &*night.verdict {
        "green" => ("pass", "good"),
        "red" => ("failed", "bad"),
        other => (other, "doubt"),
    };
    let Night { sweep, .. } = night;
    let numbers = [
        sweep.runs,
        new.len() as u64,
        seen.len() as u64,
        night.known.runs(),
        sweep.errors + sweep.undecided,
    ];
    let checked = (sweep.checked_operations > 0)
        .then(|| ("% of operations checked".to_owned(), sweep.checked_percent()));
    let measures = checked.into_iter().chain(night.measures.clone());
    let measures: Vec<String> =
        measures.map(|(name, value)| format!("{value:.0} {name}")).collect();
    format!(
        "<tr><td>{}</td><td class=\"{class}\">{}</td><td>{}</td>{}<td>{:.1}</td><td class=\"quiet\">{}</td></tr>",
        xml(&night.date),
        xml(result),
        xml(night.commit.as_deref().unwrap_or_default()),
        numbers.map(|number| format!("<td>{number}</td>")).concat(),
        sweep.core_seconds / 60.0,
        xml(&measures.join(", ")),
    )
}

/// Renders a bar chart with one bar per night, from the first date to the last.
fn chart(name: &str, nights: &[Night], value: impl Fn(&Night) -> f64) -> String {
    let most = nights.iter().map(&value).fold(0.0, f64::max);
    let mut bars = String::new();
    for (place, night) in nights.iter().enumerate() {
        let height = (value(night) / most.max(f64::MIN_POSITIVE) * 46.0).max(1.0);
        let (x, y, verdict, date) =
            (place * 8, 48.0 - height, xml(&night.verdict), xml(&night.date));
        let _ = write!(
            bars,
            "<rect class=\"{verdict}\" x=\"{x}\" y=\"{y:.1}\" width=\"7\" height=\"{height:.1}\"><title>{date}: {:.0}</title></rect>",
            value(night)
        );
    }
    let [first, last] =
        [nights.first(), nights.last()].map(|night| xml(night.map_or("", |it| &it.date)));
    format!(
        "<div>{name} <span class=\"quiet\">(at most {most:.0})</span><svg viewBox=\"0 0 {} 48\" preserveAspectRatio=\"none\" \
         role=\"img\" aria-label=\"{name}\">{bars}</svg><div class=\"axis\"><span>{first}</span><span>{last}</span></div></div>",
        nights.len() * 8
    )
}
