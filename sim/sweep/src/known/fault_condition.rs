//! What a signature requires of one fault, so that the fault is the violation's cause and not a bystander.

use mettle_checker::history::Outcome;
use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::Finding;
use mettle_scenarios::{fault, time};
use serde::{Deserialize, Deserializer};

use super::Run;

/// The conditions that one activation of a fault must all meet.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FaultCondition {
    /// `KIND`, `KIND.KEY=VALUE` or `KIND.before_service`. `a|b` stands for either.
    kind: String,
    /// Whether it must have had an effect.
    #[serde(default)]
    effect: bool,
    /// Whether it must have struck a member that the violation concerns. With `effect`, the effect must be on that one.
    #[serde(default)]
    same_member: bool,
    /// How long before the violation it may have ended (ns).
    #[serde(default, rename = "within", deserialize_with = "duration")]
    within_ns: Option<u64>,
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let text = String::deserialize(deserializer)?;
    time::parse_ns(&text).map(Some).map_err(serde::de::Error::custom)
}

impl FaultCondition {
    /// Returns the condition that a fault of this kind has fired.
    pub(super) fn fired(kind: &str) -> FaultCondition {
        FaultCondition { kind: kind.to_owned(), ..FaultCondition::default() }
    }

    pub(super) fn validate(&self) -> Result<(), String> {
        let mut kinds = self.kind.split('|').map(|tag| tag.split('.').next().unwrap_or_default());
        match kinds.find(|kind| fault::named(kind).is_none()) {
            Some(kind) => Err(format!("there is no kind of fault {kind:?}")),
            None => Ok(()),
        }
    }

    pub(super) fn holds(&self, span: &FaultSpan, run: Run<'_>, finding: &Finding) -> bool {
        let is_recent = |within_ns: u64| {
            let at_ns = finding.at_ns.unwrap_or_else(|| run.requests.end_ns());
            // A single error ends its fault early, and the system may take the rest of that time to react.
            let planned =
                run.plan.faults.iter().find(|it| it.id == span.id && it.fault.happens_once());
            let end_ns = planned.map(|it| span.start_ns + it.duration_ns).or(span.end_ns);
            at_ns <= end_ns.unwrap_or(span.start_ns).saturating_add(within_ns)
        };
        let affected = run.effects.get(&span.id);
        let is_on_concerned_member = || {
            let struck = match affected {
                Some(members) if self.effect => members.clone(),
                _ => span.members.iter().copied().collect(),
            };
            finding.nodes.iter().any(|node| struck.contains(node))
        };
        self.kind.split('|').any(|tag| has_tag(span, run, tag))
            && (!self.effect || affected.is_some())
            && self.within_ns.is_none_or(is_recent)
            && (!self.same_member || is_on_concerned_member())
    }
}

fn has_tag(span: &FaultSpan, run: Run<'_>, tag: &str) -> bool {
    let Some((kind, qualifier)) = tag.split_once('.') else { return tag == span.name };
    if kind != span.name {
        return false;
    }
    let Some((key, wanted)) = qualifier.split_once('=') else {
        let has_served = run.requests.until(span.start_ns).any(|record| {
            record.outcome == Outcome::Ok
                && record.return_ns <= Some(span.start_ns)
                && record.request.op().is_operation()
        });
        return qualifier == "before_service" && !has_served;
    };
    let planned = run.plan.faults.iter().find(|planned| planned.id == span.id);
    let fields = serde_json::json!(planned.map(|planned| &planned.fault));
    fields.get(key).is_some_and(|value| {
        value.as_str().map_or_else(|| value.to_string(), str::to_owned) == wanted
    })
}
