//! Builds the short timeline that leads to a finding: faults, elections, member exits, and the operations that are
//! its evidence.

use std::cmp::Reverse;

use mettle_checker::display;
use mettle_checker::history::{Outcome, Record};
use mettle_scenarios::directed::DirectedTest;

use crate::timeline::{FaultSpan, Timeline};
use crate::verdict::{Finding, TimelineEvent};

/// The maximum number of lines in the timeline.
const LINES_MAX: usize = 7;
/// Events that ended before the evidence began are added only while the timeline has fewer lines than this.
const LINES_ENOUGH: usize = 4;
/// The maximum length of a member's exit reason, in characters.
const REASON_CHARS: usize = 120;

/// A kind of event. The discriminant is both its priority and the maximum number of such events in the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeadUpKind {
    Evidence = 4,
    Fault = 3,
    Stop = 2,
    Election = 1,
}

/// An event that may be included in the timeline.
#[derive(Debug)]
struct Candidate {
    kind: LeadUpKind,
    moment: TimelineEvent,
    /// The time from the end of the event to the start of the evidence (ns), or 0 if it ended later.
    before_ns: u64,
    /// The time from the start of the event to the finding (ns).
    away_ns: u64,
}

/// Returns the events that led to `finding`, in time order. Empty if no earlier event is known.
pub fn course(finding: &Finding, timeline: &Timeline, records: &[Record]) -> Vec<TimelineEvent> {
    let evidence: Vec<&Record> =
        records.iter().filter(|record| finding.records.contains(&record.id)).collect();
    let ended = evidence.iter().map(|record| record.return_ns.unwrap_or(record.call_ns)).max();
    let until_ns = finding.at_ns.or(ended).unwrap_or(timeline.end_ns);
    let from_ns = evidence.iter().map(|record| record.call_ns).min().unwrap_or(until_ns);
    let candidate = |kind, at_ns: u64, over_ns: u64, words: String| Candidate {
        kind,
        moment: TimelineEvent { at_ns, words, record: None },
        before_ns: from_ns.saturating_sub(over_ns),
        away_ns: until_ns.saturating_sub(at_ns),
    };
    let mut all: Vec<Candidate> = Vec::new();
    all.extend(evidence.iter().map(|record| {
        let mut picked =
            candidate(LeadUpKind::Evidence, record.call_ns, from_ns, operation(record));
        picked.moment.record = Some(record.id);
        picked
    }));
    all.extend(timeline.faults_without_switches().map(|span| {
        candidate(
            LeadUpKind::Fault,
            span.start_ns,
            span.end_ns.unwrap_or(span.start_ns),
            fault(span),
        )
    }));
    all.extend(timeline.leaders.iter().map(|leader| {
        let words = format!("m{} leads term {}", leader.member, leader.term);
        candidate(LeadUpKind::Election, leader.at_ns, leader.at_ns, words)
    }));
    all.extend(timeline.stops.iter().map(|stop| {
        let reason: String = stop.reason.chars().take(REASON_CHARS).collect();
        let words = format!("m{} stops: {}", stop.member, reason.lines().next().unwrap_or(""));
        candidate(LeadUpKind::Stop, stop.at_ns, stop.at_ns, words)
    }));
    all.retain(|one| one.moment.at_ns <= until_ns);
    chosen(all)
}

/// Picks the most relevant events: the evidence, then events concurrent with it, then the latest earlier ones.
fn chosen(mut all: Vec<Candidate>) -> Vec<TimelineEvent> {
    all.sort_by_key(|one| (one.before_ns, Reverse(one.kind as usize), one.away_ns));
    let mut picked: Vec<Candidate> = Vec::new();
    for one in all {
        let alike = picked.iter().filter(|other| other.kind == one.kind).count();
        let is_early = one.before_ns > 0;
        let limit = if is_early { LINES_ENOUGH } else { LINES_MAX };
        // One election before the evidence is enough to identify the leader. Allow a second one during the evidence.
        let most = one.kind as usize + usize::from(one.kind == LeadUpKind::Election && !is_early);
        if picked.len() < limit && alike < most {
            picked.push(one);
        }
    }
    let mut moments: Vec<TimelineEvent> = picked.into_iter().map(|one| one.moment).collect();
    moments.sort_by_key(|moment| moment.at_ns);
    moments
}

fn fault(span: &FaultSpan) -> String {
    let name = span.name.replace('_', " ");
    let until = span.end_ns.filter(|end| *end > span.start_ns);
    let until = until.map_or_else(String::new, |end| format!(", until {}", display::time(end)));
    if DirectedTest::with_id(span.id).is_some() {
        return format!("directed test {}{until}", span.name);
    }
    format!("{name} {}{until}", span.shown_target())
}

/// Formats an operation, such as `#31 c3 at m2: get /a → revision 26: /a=v1 @20`.
pub(crate) fn operation(record: &Record) -> String {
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
    use crate::fixture;
    use crate::timeline::{Leadership, Stop};

    const MS: u64 = 1_000_000;

    fn fault(name: &str, from_ms: u64, to_ms: Option<u64>) -> FaultSpan {
        let (start_ns, end_ns) = (from_ms * MS, to_ms.map(|end| end * MS));
        FaultSpan {
            id: 1,
            name: name.to_owned(),
            target: "m1".to_owned(),
            sides: None,
            start_ns,
            end_ns,
        }
    }

    fn leads(at_ms: u64, term: u64) -> Leadership {
        Leadership { at_ns: at_ms * MS, term, member: 2 }
    }

    fn lines_of(finding: &Finding, timeline: &Timeline) -> Vec<String> {
        let moments = course(finding, timeline, &fixture::history().records);
        moments.iter().map(|one| format!("{} {}", one.at_ns / MS, one.words)).collect()
    }

    fn finding(at_ms: Option<u64>, records: &[u64]) -> Finding {
        let mut finding = fixture::broken().verdict.findings.remove(0);
        (finding.at_ns, finding.records) = (at_ms.map(|at| at * MS), records.to_vec());
        finding
    }

    #[test]
    fn evidence_and_concurrent_events_are_in_time_order() {
        let stop = Stop {
            back_ns: None,
            member: 3,
            at_ns: 29 * MS,
            reason: "disk\nbroken".to_owned(),
            last: true,
            explained: true,
        };
        let timeline = Timeline {
            faults: vec![
                fault("partition_one_way", 5, Some(22)),
                fault("kill", 1, Some(4)),
                fault("kill", 90, None),
            ],
            leaders: vec![leads(2, 1), leads(27, 2)],
            stops: vec![stop],
            ..Timeline::default()
        };
        let expected = [
            "5 partition one way m1, until 0.022000 s",
            "20 #2 c1 at m1: put /a=v2 → revision 3: done",
            "27 m2 leads term 2",
            "29 m3 stops: disk",
            "30 #3 c2 at m3: get /a → revision 2: /a=</script> @2",
        ];
        assert_eq!(lines_of(&finding(None, &[3, 2]), &timeline), expected);
    }

    #[test]
    fn without_evidence_the_latest_earlier_events_are_shown() {
        let faults = (0..9).map(|at| fault("kill", 10 * at, Some(10 * at + 1))).collect();
        let leaders = vec![leads(1, 1), leads(44, 2), leads(77, 3)];
        let timeline = Timeline { faults, leaders, ..Timeline::default() };
        let expected = [
            "30 kill m1, until 0.031000 s",
            "40 kill m1, until 0.041000 s",
            "44 m2 leads term 2",
            "50 kill m1, until 0.051000 s",
        ];
        assert_eq!(lines_of(&finding(Some(55), &[]), &timeline), expected);
        assert!(lines_of(&finding(Some(55), &[]), &Timeline::default()).is_empty());
    }

    #[test]
    fn there_are_never_more_than_seven() {
        let faults = (0..9).map(|at| fault("pause", 12 + at, Some(40))).collect();
        let leaders = (1..9).map(|term| leads(20 + term, term)).collect();
        let timeline = Timeline { faults, leaders, ..Timeline::default() };
        let lines = lines_of(&finding(None, &[1, 2, 3, 4, 5]), &timeline);
        assert_eq!(lines.len(), LINES_MAX);
        assert!(lines.iter().filter(|line| line.contains('#')).count() == 4, "{lines:?}");
    }
}
