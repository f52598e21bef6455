//! Tells what led to a finding: the faults, each change of leader, the exits, and the operations concerned.

use mettle_checker::display::{self, count, cut};
use mettle_checker::history::{Op, Outcome, Record};
use mettle_scenarios::directed::DirectedTest;

use crate::timeline::{FaultSpan, Timeline};
use crate::verdict::{Finding, TimelineEvent, Verdict, is_observed};
use mettle_scenarios::checks::id;

/// The most events of each kind in a story. It counts the others.
const FAULTS_MAX: usize = 6;
const LEADERS_MAX: usize = 10;
const EXITS_MAX: usize = 3;
const EVIDENCE_MAX: usize = 8;
/// A run with at most this many operations before its finding has them all in its story, as a shrunk one needs.
const FEW_OPERATIONS: usize = 12;
/// A pass tells its faults and leaders one by one if there are at most this many.
const PASS_EVENTS_MAX: usize = 8;
/// The maximum length of a node's exit reason, in characters.
const REASON_CHARS: usize = 120;

/// The maximum length of the message of an earlier violation, in characters.
const CAUSE_CHARS: usize = 300;

/// A client's call, as a story needs it.
pub struct Operation<'a> {
    /// Its id in the history.
    pub id: u64,
    /// When it was called (ns).
    pub call_ns: u64,
    /// When it returned, if it did (ns).
    pub return_ns: Option<u64>,
    /// Whether it is a request of the workload, and not a response or one of the harness's own.
    pub is_request: bool,
    /// Formats it as one line.
    pub words: Box<dyn Fn() -> String + 'a>,
}

/// Returns the operations of a history of etcd's API, whose traffic ends at `traffic_ns`.
pub fn operations(records: &[Record], traffic_ns: u64) -> Vec<Operation<'_>> {
    let is_request = |op: Op| op.is_operation() || op == Op::WatchCreate;
    let all = records.iter().map(|record| Operation {
        id: record.id,
        call_ns: record.call_ns,
        return_ns: record.return_ns,
        is_request: record.call_ns < traffic_ns && is_request(record.request.op()),
        words: Box::new(move || operation(record)),
    });
    all.collect()
}

/// Returns the events that led to a finding in time order, or those of a pass.
pub fn course(
    finding: Option<&Finding>,
    timeline: &Timeline,
    operations: &[Operation<'_>],
) -> Vec<TimelineEvent> {
    let Some(finding) = finding else {
        let faults = timeline.faults_without_switches().map(fault);
        let mut all: Vec<_> = leaders(timeline, u64::MAX)
            .into_iter()
            .chain(faults)
            .chain(exits(timeline, u64::MAX))
            .collect();
        all.sort_by_key(|event| event.at_ns);
        return if all.len() <= PASS_EVENTS_MAX { all } else { Vec::new() };
    };
    let cited = finding.records.iter().filter_map(|id| operations.iter().find(|it| it.id == *id));
    let mut shown: Vec<&Operation<'_>> = cited.take(EVIDENCE_MAX).collect();
    let calls = || shown.iter().map(|it| it.call_ns);
    let until_ns = finding.at_ns.or(calls().max()).unwrap_or(timeline.end_ns);
    let from_ns = calls().min().unwrap_or(until_ns);
    // A check may blame a response from before the fault that destroyed its write.
    let until_ns = calls().fold(until_ns, u64::max);
    let requests = operations.iter().filter(|it| it.is_request && it.call_ns <= until_ns);
    if requests.clone().count() <= FEW_OPERATIONS {
        shown.extend(requests);
    }
    shown.sort_by_key(|it| it.id);
    shown.dedup_by_key(|it| it.id);

    let mut faults: Vec<&FaultSpan> =
        timeline.faults_without_switches().filter(|it| it.start_ns <= until_ns).collect();
    // Those that lasted into the evidence matter most, and among them the latest.
    faults.sort_by_key(|it| (it.end_ns.unwrap_or(it.start_ns).min(from_ns), it.start_ns));
    let precedes_faults = faults.is_empty() && timeline.faults_without_switches().next().is_some();
    // A fault that is aimed at an election has the same time, and must follow it.
    let kinds = [
        (leaders(timeline, until_ns), LEADERS_MAX, "earlier election"),
        (faults.into_iter().map(fault).collect(), FAULTS_MAX, "more fault"),
        (exits(timeline, until_ns), EXITS_MAX, "earlier exit"),
    ];
    let (mut events, mut omitted, mut first_ns) = (Vec::new(), Vec::new(), until_ns);
    for (mut all, most, noun) in kinds {
        events.append(&mut all.split_off(all.len().saturating_sub(most)));
        omitted.extend((!all.is_empty()).then(|| count(all.len(), noun)));
        first_ns = all.iter().map(|it| it.at_ns).fold(first_ns, u64::min);
    }
    if !omitted.is_empty() {
        events.push(TimelineEvent::new(
            first_ns,
            format!("(left out here, and shown on the page: {})", omitted.join(" and ")),
        ));
    }
    let describe = |it: &&Operation<'_>| {
        // Otherwise its result would seem to precede a fault or an election that it has waited for.
        let is_overtaken =
            |end: &u64| events.iter().any(|event| (it.call_ns..*end).contains(&event.at_ns));
        let end = it
            .return_ns
            .filter(is_overtaken)
            .map(|end| format!(" (returned at {})", display::time(end)));
        TimelineEvent {
            at_ns: it.call_ns,
            words: (it.words)() + &end.unwrap_or_default(),
            record: Some(it.id),
        }
    };
    let mut operations: Vec<TimelineEvent> = shown.iter().map(describe).collect();
    events.append(&mut operations);
    let before_faults = || TimelineEvent::new(until_ns, "(no fault has begun yet)".to_owned());
    events.extend(precedes_faults.then(before_faults));
    events.sort_by_key(|event| event.at_ns);
    events
}

/// Returns the story of a finding, or of a pass, with the nodes' names.
pub(crate) fn of(verdict: &Verdict, finding: Option<&Finding>) -> Vec<TimelineEvent> {
    let other = finding.and_then(|it| verdict.other_courses.get(&it.checker));
    let mut events = other.unwrap_or(&verdict.course).clone();
    if let Some((cause, at_ns)) =
        finding.and_then(|it| cause(verdict, it)).and_then(|it| Some((it, it.at_ns?)))
    {
        let line = cut(cause.detail().lines().next().unwrap_or_default(), CAUSE_CHARS);
        events.push(TimelineEvent::new(at_ns, format!("{} fails: {line}", id(&cause.checker))));
        events.sort_by_key(|event| event.at_ns);
    }
    let quoted = finding.and_then(|it| it.fatal_message.as_deref());
    for event in &mut events {
        event.words = verdict.with_names(&event.words, quoted);
    }
    events
}

/// Returns the primary finding, if it is a violation inside the members that came before `finding`.
pub(crate) fn cause<'a>(verdict: &'a Verdict, finding: &Finding) -> Option<&'a Finding> {
    verdict
        .findings
        .first()
        .filter(|first| is_observed(&first.checker) && !is_observed(&finding.checker))
}

/// Returns each election up to a time.
pub fn leaders(timeline: &Timeline, until_ns: u64) -> Vec<TimelineEvent> {
    let elected = timeline.leaders.iter().filter(|leader| leader.at_ns <= until_ns);
    let event = |leader: &crate::timeline::Leadership| {
        let term =
            if timeline.lacks_terms { String::new() } else { format!(" of term {}", leader.term) };
        TimelineEvent::new(leader.at_ns, format!("m{} becomes leader{term}", leader.member))
    };
    elected.map(event).collect()
}

fn exits(timeline: &Timeline, until_ns: u64) -> Vec<TimelineEvent> {
    let stops = timeline.stops.iter().filter(|stop| stop.at_ns <= until_ns);
    let event = |stop: &crate::timeline::Stop| {
        let reason = cut(stop.reason.lines().next().unwrap_or_default(), REASON_CHARS);
        TimelineEvent::new(stop.at_ns, format!("m{} stops: {reason}", stop.member))
    };
    stops.map(event).collect()
}

fn fault(span: &FaultSpan) -> TimelineEvent {
    let until = span.end_ns.filter(|end| *end > span.start_ns);
    let until = until.map_or_else(String::new, |end| format!(", until {}", display::time(end)));
    let words = if DirectedTest::with_id(span.id).is_some() {
        format!("directed test {}{until}", span.name)
    } else {
        format!("fault: {} {}{until}", span.name.replace('_', " "), span.shown_target())
    };
    TimelineEvent::new(span.start_ns, words)
}

/// Formats an operation, such as `#31 c3 at m2: get /a → revision 26: /a=v1 @20`.
fn operation(record: &Record) -> String {
    let outcome = match record.outcome {
        Outcome::Ok => "",
        Outcome::Fail => "fail, ",
        Outcome::Unknown => "unknown, ",
    };
    let (who, call) = (display::who(record.process), display::request(&record.request));
    let answer = display::answer(record);
    let place = if record.member == 0 { String::new() } else { format!(" at m{}", record.member) };
    format!("#{} {who}{place}: {call} → {outcome}{answer}", record.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeline::Leadership;
    use crate::verdict::Status;

    fn story(timeline: &Timeline, requests: u64) -> Vec<String> {
        let operation = |id| Operation {
            id,
            call_ns: 100 + id,
            return_ns: None,
            is_request: true,
            words: Box::new(move || format!("#{id}")),
        };
        let finding = Finding {
            at_ns: Some(500),
            records: vec![2],
            ..Finding::new(Status::Broken, "x", String::new())
        };
        let operations: Vec<_> = (0..requests).map(operation).collect();
        course(Some(&finding), timeline, &operations).into_iter().map(|it| it.words).collect()
    }

    #[test]
    fn a_story_has_each_leader_before_the_finding_and_the_cited_operations() {
        let leaders = [(1, 1), (200, 2), (300, 3), (600, 1)].map(|(at_ns, member)| Leadership {
            at_ns,
            term: 1,
            member,
        });
        let timeline =
            Timeline { leaders: leaders.into(), lacks_terms: true, ..Timeline::default() };
        assert_eq!(
            story(&timeline, 50),
            ["m1 becomes leader", "#2", "m2 becomes leader", "m3 becomes leader"]
        );
    }

    #[test]
    fn a_small_run_has_all_its_operations() {
        assert_eq!(story(&Timeline::default(), 3), ["#0", "#1", "#2"]);
    }

    #[test]
    fn the_faults_that_do_not_fit_are_counted() {
        let span = |id: u32| FaultSpan {
            id,
            name: "kill".to_owned(),
            target: format!("m{id}"),
            members: vec![id],
            sides: None,
            start_ns: id.into(),
            end_ns: None,
        };
        let story =
            story(&Timeline { faults: (1..=9).map(span).collect(), ..Timeline::default() }, 50);
        assert_eq!(
            story[..2],
            ["(left out here, and shown on the page: 3 more faults)", "fault: kill m4"]
        );
    }
}
