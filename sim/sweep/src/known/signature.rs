//! One way in which a known bug shows, and the rules that keep it narrow.

use std::collections::BTreeSet;

use mettle_checker::anomaly;
use mettle_checker::history::{Outcome, Record};
use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::Finding;
use mettle_scenarios::{checks, fault};
use serde::Deserialize;

use super::Run;
use crate::requests::{all_tags, is_option};

/// A `message` needs this many letters besides the name of its anomaly.
const LETTERS_MIN: usize = 10;

/// The conditions that a finding must all meet. `a|b` stands for either, and `*` for any text.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Signature {
    check: String,
    message: Option<String>,
    /// The tags of one request in the evidence.
    #[serde(default)]
    request: Vec<String>,
    /// The tags of one earlier request.
    #[serde(default)]
    after: Vec<String>,
    /// The faults that have fired, each as `KIND`, `KIND.KEY=VALUE` or `KIND.before_service`.
    #[serde(default)]
    actions: Vec<String>,
    /// The faults that are still active.
    #[serde(default)]
    during: Vec<String>,
    /// The number of members with which the run begins.
    members: Option<u32>,
    /// Whether another signature of the entry must have matched earlier. `actions` must then fire after that match.
    #[serde(default)]
    follows: bool,
}

impl Signature {
    pub(super) fn validate(&self, is_check: fn(&str) -> bool) -> Result<(), String> {
        if let Some(check) = self.check.split('|').find(|it| !it.contains('*') && !is_check(it)) {
            return Err(format!("there is no check {check:?}"));
        }
        let mut tags = self.request.iter().chain(&self.after).flat_map(|it| it.split('|'));
        if let Some(tag) = tags.find(|tag| all_tags().all(|it| it != *tag)) {
            let all: Vec<&str> = all_tags().collect();
            return Err(format!("there is no tag {tag:?}; the tags are {}", all.join(", ")));
        }
        let actions = self.actions.iter().chain(&self.during).flat_map(|it| it.split('|'));
        let mut kinds = actions.map(|it| it.split_once('.').map_or(it, |(kind, _)| kind));
        if let Some(kind) = kinds.find(|it| fault::named(it).is_none()) {
            return Err(format!("there is no kind of fault {kind:?}"));
        }
        let detail = anomaly::split(self.message.as_deref().unwrap_or_default()).1;
        let is_specific = detail.chars().filter(char::is_ascii_alphabetic).count() >= LETTERS_MIN;
        let is_rare = self.request.iter().filter(|it| it.split('|').all(is_option)).count() >= 2;
        let problem = match self.after.len() {
            0 if is_rare || self.follows => return Ok(()),
            0 if self.check.contains(['|', '*']) => {
                "several checks need `after`, `follows`, or a `request` with two options"
            }
            0 if !is_specific => "`message` must quote more than the name of the anomaly",
            1 => "`after` needs at least two tags",
            _ => return Ok(()),
        };
        Err(format!(
            "the signature for `{}` is too wide, and could hide another bug: {problem}",
            self.check
        ))
    }

    /// Returns whether the bug has corrupted the store by the time that it shows in this way.
    pub(super) fn is_consequence(&self) -> bool {
        self.follows || !self.after.is_empty()
    }

    /// `first_ns` is the time of the entry's first match in the run, if it has one.
    pub(super) fn matches(&self, run: Run<'_>, finding: &Finding, first_ns: Option<u64>) -> bool {
        let at_ns = finding.at_ns.unwrap_or(u64::MAX);
        let fired_in = match first_ns {
            _ if !self.follows => 0..=at_ns,
            // A check may blame a response from before the fault that destroyed its write.
            Some(first_ns) if first_ns <= at_ns => first_ns..=u64::MAX,
            _ => return false,
        };
        let has = |wanted: &[String], record: &Record| has_all(wanted, &run.requests.tags(record));
        let fired = run.faults.iter().filter(|it| fired_in.contains(&it.start_ns));
        let is_active = |it: &&FaultSpan| it.start_ns <= at_ns && Some(at_ns) <= it.end_ns;
        let active = run.faults.iter().filter(is_active);
        self.check.split('|').any(|it| fits(it, checks::id(&finding.checker)))
            && self.message.as_ref().is_none_or(|it| fits(it, &finding.reason))
            && self.members.is_none_or(|it| it == run.plan.members)
            && has_all(&self.actions, &fired.flat_map(|it| action_tags(it, run)).collect())
            && has_all(&self.during, &active.flat_map(|it| action_tags(it, run)).collect())
            && (self.request.is_empty()
                || run.requests.evidence(finding).any(|it| has(&self.request, it)))
            && (self.after.is_empty() || run.requests.until(at_ns).any(|it| has(&self.after, it)))
    }
}

fn has_all(wanted: &[String], tags: &BTreeSet<String>) -> bool {
    wanted.iter().all(|either| either.split('|').any(|it| tags.contains(it)))
}

fn action_tags(span: &FaultSpan, run: Run<'_>) -> Vec<String> {
    let planned = run.plan.faults.iter().find(|it| it.id == span.id);
    let fields = serde_json::json!(planned.map(|it| &it.fault));
    let parameters = fields.as_object().into_iter().flatten().map(|(key, value)| {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        format!("{}.{key}={value}", span.name)
    });
    let has_served = run.requests.until(span.start_ns).any(|it| {
        it.outcome == Outcome::Ok
            && it.return_ns <= Some(span.start_ns)
            && it.request.op().is_operation()
    });
    let early = (!has_served).then(|| format!("{}.before_service", span.name));
    parameters.chain(early).chain([span.name.clone()]).collect()
}

/// Returns whether `text` is `pattern`, with any text for each `*`.
pub(super) fn fits(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(first).and_then(|it| it.strip_suffix(last));
    inner
        .and_then(|it| middle.split('*').try_fold(it, |left, part| Some(left.split_once(part)?.1)))
        .is_some()
}
