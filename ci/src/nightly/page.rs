//! A night as one self-contained page: its verdict, the trend, failures, canaries, what was not reached.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use mettle_checker::words::xml as escaped;

use super::groups::Group;
use super::record::{Night, Outcome, Part};

/// The trend shows so many nights.
const NIGHTS: usize = 30;

/// The nights that the folder keeps, the oldest first.
pub(super) fn kept(folder: &Path) -> Vec<Night> {
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|file| file.path());
    let files = files.filter(|path| path.extension().is_some_and(|ending| ending == "json"));
    let read = |path| serde_json::from_str::<Night>(&std::fs::read_to_string(path).ok()?).ok();
    let mut nights: Vec<Night> = files.filter_map(read).collect();
    nights.sort_by(|a, b| a.date.cmp(&b.date));
    nights.split_off(nights.len().saturating_sub(NIGHTS))
}

/// The page of a night; `nights` are those of the trend, this one included.
pub(super) fn text(night: &Night, nights: &[Night]) -> String {
    let Night { verdict, date, .. } = night;
    let sections = [
        head(night),
        trends(nights),
        failures(night),
        unreached(night),
        canaries(night),
        parts(night),
        speed(night),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{verdict}: night {date}</title>\n<style>\n{}</style></head><body>\n{}</body></html>\n",
        include_str!("page.css"),
        sections.concat(),
    )
}

fn head(night: &Night) -> String {
    let Night { verdict, date, sweep, .. } = night;
    let why = night.cut_short();
    let why = why.map_or(String::new(), |why| format!("<p class=\"bad\">{}</p>", escaped(&why)));
    format!(
        "<header><span class=\"verdict {verdict}\">{verdict}</span><div><h1>Night {date}</h1>\
         <p class=\"quiet\">{:.0} minutes; {} runs, {} failed, {} undecided</p>{why}</div></header>\n",
        night.seconds / 60.0,
        sweep.runs,
        sweep.failed,
        sweep.undecided,
    )
}

fn speed(night: &Night) -> String {
    let sweep = &night.sweep;
    let title = night.title();
    let (seeds, again) = title.split_once("\n  again: ").unwrap_or((&title, ""));
    format!(
        "<section><h2>Speed</h2><p>{:.0} runs a core-hour, {:.0} simulated seconds a CPU-second, \
         {:.0} MB at most, {} acknowledged operations, {} runs made twice with the same result.</p>\
         <p class=\"quiet\">{}. The same night again:</p><pre><code>{}</code></pre></section>\n",
        sweep.runs_per_core_hour(),
        sweep.sim_seconds / sweep.core_seconds.max(0.001),
        sweep.peak_mb,
        sweep.ok_operations,
        sweep.repeated,
        escaped(seeds),
        escaped(again),
    )
}

fn trends(nights: &[Night]) -> String {
    let runs = trend("runs", nights, |night| night.sweep.runs as f64);
    let failures = trend("failures", nights, |night| night.sweep.failed as f64);
    let speed = trend("runs a core-hour", nights, |night| night.sweep.runs_per_core_hour());
    let count = nights.len();
    let nights = if count == 1 { "1 night".to_owned() } else { format!("{count} nights") };
    format!(
        "<section><h2>Trend <span class=\"quiet\">over {nights}; red nights are red, \
         unfinished ones amber</span></h2>\
         <div class=\"trends\">{runs}{failures}{speed}</div></section>\n"
    )
}

/// A bar for each night, the last one at the right.
fn trend(name: &str, nights: &[Night], value: impl Fn(&Night) -> f64) -> String {
    let most = nights.iter().map(&value).fold(1.0, f64::max);
    let last = nights.last().map_or(0.0, &value);
    let mut bars = String::new();
    for (place, night) in (NIGHTS.saturating_sub(nights.len())..).zip(nights) {
        let (x, height) = (place * 8, (value(night) / most * 46.0).max(1.0));
        let (y, verdict) = (48.0 - height, &night.verdict);
        let said = format!("{}: {:.0}", escaped(&night.date), value(night));
        let _ = write!(
            bars,
            "<rect class=\"{verdict}\" x=\"{x}\" y=\"{y:.1}\" width=\"6\" height=\"{height:.1}\">\
             <title>{said}</title></rect>"
        );
    }
    let width = NIGHTS * 8;
    format!(
        "<div><b>{last:.0}</b> <span class=\"quiet\">{name}</span><svg viewBox=\"0 0 {width} 48\" \
         preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{name}\">{bars}</svg></div>"
    )
}

fn failures(night: &Night) -> String {
    let mut groups: Vec<&Group> = night.groups.iter().collect();
    groups.sort_by_key(|group| (group.is_undecided(), std::cmp::Reverse(group.count)));
    let articles: String = groups.into_iter().map(article).collect();
    let none = if articles.is_empty() { "<p class=\"good\">None.</p>" } else { "" };
    format!("<section><h2>Failures of fresh seeds</h2>{none}{articles}</section>\n")
}

fn article(group: &Group) -> String {
    let (class, word) = if group.is_undecided() {
        ("doubt", "undecided".to_owned())
    } else {
        ("bad", group.verdict.replace('_', " "))
    };
    let report = group.report.as_ref().map_or(String::new(), |report| {
        format!("; <a href=\"{0}/index.html\">its report</a>", escaped(report))
    });
    let small = group.small.as_ref().map_or(String::new(), |small| {
        let (words, folder, repro) = (small.words(), escaped(&small.report), escaped(&small.repro));
        format!(
            "<p>Made small: <a href=\"{folder}/index.html\">{words}</a></p>\
             <pre><code>{repro}</code></pre>"
        )
    });
    format!(
        "<article><p><b class=\"{class}\">{} × {}</b> <span class=\"quiet\">{word}</span></p>\
         <p>{}</p>{small}<p class=\"quiet\">first seed {}{report}</p><pre><code>{}</code></pre>\
         <details><summary>What the first one said</summary><p>{}</p></details></article>",
        group.count,
        escaped(&group.checker),
        escaped(&group.sentence),
        group.first_seed,
        escaped(&group.repro),
        escaped(&group.reason),
    )
}

fn canaries(night: &Night) -> String {
    let mut rows = String::new();
    for canary in &night.canaries {
        let (class, answer) = match &canary.checker {
            Some(checker) if canary.caught => ("good", checker.as_str()),
            _ => ("bad", "MISSED"),
        };
        let complaint = canary.complaint.as_ref().map_or(String::new(), |it| {
            format!("<pre>{}\n{}</pre>", escaped(it), escaped(&canary.repro))
        });
        let _ = write!(
            rows,
            "<tr><td><b>{}</b></td><td>{}<br><code class=\"{class}\">{}</code>{complaint}</td>\
             <td class=\"number\">{}</td></tr>",
            escaped(&canary.bug),
            escaped(&canary.wrong),
            escaped(answer),
            canary.seeds,
        );
    }
    format!(
        "<section><h2>Canaries <span class=\"quiet\">planted bugs that must be caught</span></h2>\
         <table><tr><th>bug</th><th>what is done wrong, and who caught it</th>\
         <th class=\"number\">seeds</th></tr>{rows}</table></section>\n"
    )
}

fn parts(night: &Night) -> String {
    let passed = night.plans.iter().filter(|part| part.outcome == Outcome::Pass).count();
    let failed = night.plans.iter().chain([&night.processes]).chain(&night.slow_tier);
    let mut text = String::new();
    for Part { name, note, repro, .. } in failed.filter(|part| part.outcome == Outcome::Fail) {
        let (name, note, repro) = (escaped(name), escaped(note), escaped(repro));
        let _ = write!(
            text,
            "<article><b class=\"bad\">{name}</b><pre>{note}\n{repro}</pre></article>"
        );
    }
    let (outcome, note) = (night.processes.outcome, &night.processes.note);
    let processes = match outcome {
        Outcome::Pass => format!("Real processes pass: {note}"),
        Outcome::Fail => "Real processes fail.".to_owned(),
        Outcome::Skipped => format!("Real processes were skipped: {note}"),
    };
    format!(
        "<section><h2>Kept plans and real processes</h2><p>{passed} of {} kept plans pass.</p>\
         <p>{}</p>{text}</section>\n",
        night.plans.len(),
        escaped(&processes),
    )
}

fn unreached(night: &Night) -> String {
    let unreached = &night.sweep.unreached;
    let lists = [
        ("Faults without any effect", &unreached.faults_without_effect),
        ("Faults that never struck", &unreached.faults),
        ("Probes that no member passed", &unreached.probes),
        ("Methods that nobody called", &unreached.methods),
        ("Guarantees that had nothing to look at", &unreached.guarantees),
        ("Rules without a case", &unreached.rules),
        ("Answers that no client met", &unreached.answers),
    ];
    let lists: String = lists.into_iter().map(|(title, names)| list(title, names)).collect();
    let gap = |gap: &String| format!("<p class=\"bad\">Too little: {}.</p>", escaped(gap));
    let gaps = night.sweep.gaps().iter().map(gap).collect::<String>();
    format!("<section><h2>Never reached this night</h2>{gaps}{lists}</section>\n")
}

fn list(title: &str, names: &BTreeSet<String>) -> String {
    if names.is_empty() {
        return String::new();
    }
    let names: Vec<String> = names.iter().map(|name| escaped(name)).collect();
    let (count, items) = (names.len(), names.join("</li><li>"));
    format!("<details><summary>{title}: {count}</summary><ul><li>{items}</li></ul></details>")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nightly::groups::Small;
    use crate::nightly::record::Canary;

    fn night(date: &str, verdict: &str) -> Night {
        Night { date: date.into(), verdict: verdict.into(), ..Night::default() }
    }

    #[test]
    fn a_page_has_verdict_trend_failures_and_canaries() {
        let mut today = night("2026-12-18", "red");
        today.groups.push(Group {
            verdict: "broken".into(),
            checker: "header".into(),
            sentence: "revision N < N".into(),
            count: 3,
            repro: "cargo sim run x --seed 7".into(),
            small: Some(Small { report: "reports/x-7-small".into(), ..Small::default() }),
            ..Group::default()
        });
        today.canaries.push(Canary { bug: "R2".into(), ..Canary::default() });
        let page = text(&today, &[night("2026-12-17", "green"), today.clone()]);
        for wanted in [
            "<span class=\"verdict red\">red</span>",
            "over 2 nights",
            "3 × header",
            "revision N &lt; N",
            "cargo sim run x --seed 7",
            "<a href=\"reports/x-7-small/index.html\">0 faults, 0 operations",
            "MISSED",
        ] {
            assert!(page.contains(wanted), "{wanted} is not in {page}");
        }
        assert_eq!(page.matches("<rect").count(), 6);
        assert!(!page.contains("http"), "the page needs nothing from elsewhere");
    }
}
