//! Drafts the entry for the failure of a report.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use mettle_excuses::Release;
use mettle_reports::verdict::{Finding, Status, Verdict};
use mettle_scenarios::{checks, fault, file};
use serde_json::Value;

use crate::Circumstances;

/// The maximum number of words in a drafted message.
const WORDS_MAX: usize = 24;

/// The words that a key follows in a message.
const BEFORE_KEY: [&str; 6] = ["put", "get", "delete", "range", "watch", "key"];

/// Returns an entry in TOML, with a signature for `finding`. With `with_others`, the run's other failed checks get one
/// too. The entry is refused until its link or diagnosis is filled in.
pub fn draft(report: &Path, verdict: &Verdict, finding: &Finding, with_others: bool) -> String {
    let system = verdict.system.as_deref().unwrap_or("mettle");
    let releases = system.split(' ').filter_map(Release::parse).map(|first| format!("{first}.."));
    let releases: Vec<String> =
        releases.chain((system == "mettle").then(|| "mettled".to_owned())).collect();
    let mut text = format!(
        "[[failure]]\nname = \"{}\"\nlink = \"\"\ndiagnosis = \"\"\n",
        checks::id(&finding.checker).replace(['.', '_'], "-")
    );
    if !releases.is_empty() {
        let _ = writeln!(text, "releases = {releases:?}");
    }
    if system == "mettle" {
        text += "# The shrunk scenario, copied to scenarios/open/.\nscenario = \"\"\n";
    }
    let others = verdict.findings.iter().filter(|it| with_others && it.verdict != Status::Unknown);
    let mut drafted = BTreeSet::new();
    let each_check = [finding].into_iter().chain(others).filter(|it| drafted.insert(&it.checker));
    text.extend(each_check.map(|it| signature(report, verdict, it)));
    text
}

fn signature(report: &Path, verdict: &Verdict, finding: &Finding) -> String {
    let Circumstances { request, mut actions } = Circumstances::of(report, verdict, finding);
    let plan = file::read_text(&report.join("plan.json")).ok().and_then(|it| it.parse().ok());
    let plan = plan.unwrap_or_default();
    // A signature matches only the faults that fired before the violation.
    let at_ns = finding.at_ns.unwrap_or(u64::MAX);
    actions.retain(|it| {
        fault::named(it).is_some() && first_planned_ns(&plan, it).is_none_or(|ns| ns <= at_ns)
    });
    let (check, message) = (checks::id(&finding.checker), toml::Value::from(pattern(finding)));
    let mut text = format!("\n[[failure.signature]]\ncheck = \"{check}\"\nmessage = {message}\n");
    if !request.is_empty() {
        let _ = writeln!(text, "request = {request:?}");
    }
    let condition = |kind: &String| {
        // With several faults of a kind, the one that had the effect may follow the violation.
        let mut own = verdict.faults.iter().filter(|count| count.name == *kind);
        let has_effect = own.all(|count| count.effect == count.fired);
        format!("{{ kind = {kind:?}{} }}", if has_effect { ", effect = true" } else { "" })
    };
    if !actions.is_empty() {
        let conditions: Vec<String> = actions.iter().map(condition).collect();
        let _ = writeln!(text, "faults = [{}]", conditions.join(", "));
    }
    text
}

/// Returns the earliest time at which a plan lets a fault of this kind start (ns).
fn first_planned_ns(plan: &Value, kind: &str) -> Option<u64> {
    let of_kind = plan["faults"].as_array()?.iter().filter(|it| it["fault"]["kind"] == kind);
    of_kind.filter_map(|it| it["at_ns"].as_u64()).min()
}

/// Returns the first line of a finding's message, with `*` for what varies between runs.
pub(super) fn pattern(finding: &Finding) -> String {
    let detail = finding.detail();
    let mut pattern = finding.reason[..finding.reason.len() - detail.len()].to_owned();
    let line = detail.lines().next().unwrap_or_default();
    // A description of an operation ends with its client, and has keys that look like words.
    let is_client = |it: &str| {
        it.strip_prefix('c').is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit()))
    };
    let clause = line.split("; ").next().unwrap_or_default();
    let words: Vec<&str> = clause.split(' ').collect();
    let skipped = words.iter().position(|it| is_client(it)).unwrap_or(0);
    let is_fixed = |word: &str| {
        let word = word.trim_end_matches([',', ':']);
        word.len() > 2 && word.chars().all(|it| it.is_ascii_alphabetic() || it == '_')
    };
    let (mut follows_word, mut previous) = (false, "");
    for word in words.into_iter().skip(skipped).take(WORDS_MAX) {
        let is_key = BEFORE_KEY.contains(&std::mem::replace(&mut previous, word));
        let is_kept = is_fixed(word) && !is_key;
        if is_kept {
            pattern.extend([if follows_word { " " } else { "" }, word]);
        } else if !pattern.ends_with('*') {
            pattern.push('*');
        }
        follows_word = is_kept;
    }
    if pattern.ends_with('*') { pattern } else { pattern + "*" }
}
