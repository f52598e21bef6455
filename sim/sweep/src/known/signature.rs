//! One way in which a known bug shows, and the rules that keep it narrow.

use std::collections::BTreeSet;

use mettle_checker::anomaly;
use mettle_checker::history::Record;

use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::Finding;
use mettle_scenarios::checks;
use serde::Deserialize;

use super::Run;
use super::fault_condition::FaultCondition;
use crate::requests::{all_tags, is_option};
use crate::watch_responses;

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
    /// The tags of one watch response in the evidence.
    #[serde(default)]
    response: Vec<String>,
    /// The tags of one earlier request.
    #[serde(default)]
    after: Vec<String>,
    /// The faults that have fired, each as `KIND`, `KIND.KEY=VALUE` or `KIND.before_service`.
    #[serde(default)]
    actions: Vec<String>,
    /// The faults that are still active.
    #[serde(default)]
    during: Vec<String>,
    /// Like `actions`, with further conditions on each fault.
    #[serde(default)]
    faults: Vec<FaultCondition>,
    /// The number of members with which the run begins.
    members: Option<u32>,
    /// The fewest members that the run may have.
    #[serde(default)]
    min_members: u32,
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
        let mut tags = self.response.iter().flat_map(|either| either.split('|'));
        if let Some(tag) = tags.find(|tag| !watch_responses::TAGS.contains(tag)) {
            let all = watch_responses::TAGS.join(", ");
            return Err(format!("a response has no tag {tag:?}; the tags are {all}"));
        }
        let during = self.during.iter().map(|kind| FaultCondition::fired(kind));
        self.earlier_faults().chain(during).try_for_each(|condition| condition.validate())?;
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

    fn earlier_faults(&self) -> impl Iterator<Item = FaultCondition> {
        let actions = self.actions.iter().map(|kind| FaultCondition::fired(kind));
        actions.chain(self.faults.iter().cloned())
    }

    /// Returns how a finding meets the signature, if it does. `first_ns` is the time of the entry's first match.
    pub(super) fn matches(
        &self,
        run: Run<'_>,
        finding: &Finding,
        first_ns: Option<u64>,
    ) -> Option<Extent> {
        let at_ns = finding.at_ns.unwrap_or(u64::MAX);
        let first_ns = first_ns.filter(|first_ns| self.follows && *first_ns <= at_ns);
        // A check may blame a response from before the fault that destroyed its write.
        let fired_in = if self.follows { first_ns?..=u64::MAX } else { 0..=at_ns };
        let has = |wanted: &[String], record: &Record| has_all(wanted, &run.requests.tags(record));
        let has_fired = |condition: FaultCondition| {
            let mut fired = run.faults.iter().filter(|span| fired_in.contains(&span.start_ns));
            fired.any(|span| condition.holds(span, run, finding))
        };
        let is_active = |kind: &String| {
            let lasts = |span: &&FaultSpan| span.start_ns <= at_ns && Some(at_ns) <= span.end_ns;
            let condition = FaultCondition::fired(kind);
            run.faults.iter().filter(lasts).any(|span| condition.holds(span, run, finding))
        };
        let is_met = self.check.split('|').any(|check| fits(check, checks::id(&finding.checker)))
            && self.message.as_ref().is_none_or(|message| fits_reason(message, finding))
            && self.members.is_none_or(|members| members == run.plan.members)
            && self.min_members <= run.plan.members
            && self.earlier_faults().all(has_fired)
            && self.during.iter().all(is_active)
            && (self.request.is_empty()
                || run.requests.evidence(finding).any(|record| has(&self.request, record)))
            && (self.response.is_empty()
                || watch_responses::tags(run.requests, finding)
                    .iter()
                    .any(|tags| has_all(&self.response, tags)));
        if !is_met {
            return None;
        }
        if self.after.is_empty() {
            return Some(first_ns.map_or(Extent::Violation, |since_ns| Extent::Store { since_ns }));
        }
        let causes = run.requests.until(at_ns).filter(|record| has(&self.after, record));
        causes.map(|record| Extent::Store { since_ns: record.call_ns }).next()
    }
}

/// What a known bug has made wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Only what the violation cites.
    Violation,
    /// The store, so that any response may be wrong from this time on (ns).
    Store { since_ns: u64 },
}

/// Returns the clause in which a finding's message quotes a fatal message that it does not otherwise show.
pub fn fatal_clause(message: &str) -> String {
    format!("; its fatal message: \"{message}\"")
}

/// A pattern need not allow for that clause, which the findings of release 906a7ad3 did not have.
fn fits_reason(pattern: &str, finding: &Finding) -> bool {
    let without = |message: &String| finding.reason.replace(&fatal_clause(message), "");
    fits(pattern, &finding.reason)
        || finding.fatal_message.as_ref().is_some_and(|it| fits(pattern, &without(it)))
}

fn has_all(wanted: &[String], tags: &BTreeSet<String>) -> bool {
    wanted.iter().all(|either| either.split('|').any(|it| tags.contains(it)))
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
