//! Renders a report's `index.html`: the checker's history page ([`mettle_page`]), extended with simulator data.
//!
//! The `why` and `shrink` commands add their results to an existing page with [`learns`].

mod data;
mod messages;
#[cfg(test)]
mod tests;

use std::ops::Range;

use mettle_checker::display::row::Row;
use mettle_checker::history::History;
use mettle_page::scene::Scene;
use mettle_scenarios::time::MILLISECOND;
use mettle_scenarios::{Plan, fault};
use serde::Serialize;

use crate::commands::Commands;
use crate::excerpt::Excerpt;
use crate::timeline::{Annotation, Timeline, Topic};
use crate::verdict::Verdict;

/// A kind of result that a later command can add to an existing page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageAddition {
    /// The result of `why`: when the failure became inevitable, and which faults caused it.
    Why,
    /// The result of `shrink`: the smallest run with the same failure.
    Shrunk,
}

/// Renders the page as HTML, with events and periods that the history does not show.
pub fn page(
    plan: &Plan,
    history: &History,
    verdict: &Verdict,
    timeline: &Timeline,
    commands: &Commands,
    Details { annotations, excerpt, .. }: &Details,
) -> String {
    let mut page = data::collect(plan, history, verdict, timeline, commands, excerpt.clone());
    page.run["annotations"] = serde_json::json!(annotations);
    let after_history =
        annotations.iter().filter(|it| matches!(it.topic, Topic::Step | Topic::Call));
    // Only the verdict has the steps and calls that led to a finding after the history.
    if let (Some(first), Some(earliest)) = (verdict.lead(), page.view.story.first())
        && let Some(at_ns) = first.at_ns
        && after_history.map(|it| it.from_ns).any(|it| it == earliest.at_ns)
    {
        let margin_ns = at_ns.saturating_sub(earliest.at_ns) / 10 + MILLISECOND;
        let focus_ns = earliest.at_ns.saturating_sub(margin_ns)..at_ns + margin_ns;
        page.run["focus_ns"] = serde_json::json!(focus_ns);
    }
    page.render()
}

/// The optional parts of a page. [`page`] shows only the annotations and the excerpt.
#[derive(Clone, Debug, Default)]
pub struct Details {
    /// Events that the rows do not show.
    pub annotations: Vec<Annotation>,
    /// The period on which the page opens (ns), instead of the violation.
    pub focus_ns: Option<Range<u64>>,
    /// The command that exports a crashed disk.
    pub export: Option<String>,
    /// The edges of a cycle of transactions.
    pub cycle: serde_json::Value,
    /// The rows that the harness adds to the verdict.
    pub rows: Vec<mettle_page::verdict::Row>,
    /// What the verdict quotes.
    pub excerpt: Excerpt,
}

/// Renders the page of a system other than etcd, whose operations the caller has formatted as `rows`.
pub fn page_of_rows(
    plan: &Plan,
    rows: Vec<Row>,
    verdict: &Verdict,
    timeline: &Timeline,
    commands: &Commands,
    details: &Details,
) -> String {
    let mut page = data::collect(
        plan,
        &History::default(),
        verdict,
        timeline,
        commands,
        details.excerpt.clone(),
    );
    page.run["annotations"] = serde_json::json!(details.annotations);
    page.run["focus_ns"] = serde_json::json!(details.focus_ns);
    page.run["commands"]["export"] = serde_json::json!(details.export);
    for fault in page.faults.iter_mut().filter(|fault| fault.family.is_none()) {
        // An action of the test has a name of its own.
        let planned = plan.faults.iter().find(|planned| planned.id == fault.id);
        let kind = planned.and_then(|planned| fault::named(planned.fault.word()));
        fault.family = kind.map(|(family, _)| family.name);
    }
    page.run["cycle"] = details.cycle.clone();
    page.view.rows.extend(details.rows.iter().cloned());
    page.run["is_own_model"] = true.into();

    page.figures.retain(|(name, ..)| name != "elections" || verdict.leaders > 0);
    page.scene = Scene::new(rows, data::stage(plan, verdict, timeline));
    page.scene.members = u64::from(plan.members);
    // The descriptions of the checks are in etcd's words.
    for check in page.run["guarantees"].as_array_mut().into_iter().flatten() {
        let meaning = check["id"].as_str().and_then(crate::checks::general_meaning);
        check["question"] = meaning.unwrap_or_default().into();
    }
    page.render()
}

/// Returns `page` with the result of `why` or `shrink` embedded, or `None` if it is not a report page.
pub fn learns(page: &str, lesson: PageAddition, learnt: &impl Serialize) -> Option<String> {
    let place = match lesson {
        PageAddition::Why => "why",
        PageAddition::Shrunk => "shrunk",
    };
    mettle_page::filled(page, place, learnt)
}
