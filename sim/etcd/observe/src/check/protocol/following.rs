//! Checks that a member keeps the entries that its peers count on, and commits first only on its current leader's notice.

use mettle_platform::hook::MessageKind::{Accepted, Append, Committed};
use mettle_platform::hook::{Fact, MessageSummary, RaftEvent};
use mettle_scenarios::checks;

use super::{Cases, Event, MaybeViolation, report_if};

#[derive(Debug, Default)]
pub(super) struct FollowerChecks {
    term: u64,
    /// The latest term in which the member acknowledged or sent entries, and the highest index among them.
    promised: (u64, u64),
    /// Likewise for the commit notices that it received.
    notified: (u64, u64),
    /// Whether the next commit precedes the leader's.
    commits_first: bool,
}

impl FollowerChecks {
    pub(super) fn on(&mut self, event: Event<'_>, cases: &mut Cases) -> MaybeViolation {
        match event {
            Event::Raft(RaftEvent::Says(MessageSummary {
                term,
                word: Accepted(last) | Append { last, .. },
                ..
            })) => {
                self.promised = self.promised.max((*term, *last));
            }
            Event::Raft(RaftEvent::Hears(own, incoming)) => {
                if let Committed(last) = incoming.word {
                    self.notified = self.notified.max((incoming.term, last));
                }
                let ((term, index), last) = (self.promised, own.last);
                cases.add(checks::ENTRIES_KEPT, term == own.term && index > own.commit);
                return report_if(term == own.term && last < index, checks::ENTRIES_KEPT, || {
                    format!(
                        "acknowledged or sent entry {index} in term {term}, but its log now ends at {last}"
                    )
                });
            }
            Event::Raft(RaftEvent::Acted(term)) => self.term = *term,
            Event::Probe("consensus follower commits first") => self.commits_first = true,
            Event::Fact(Fact::CommitProven { index })
                if std::mem::take(&mut self.commits_first) =>
            {
                cases.add(checks::EARLY_COMMIT, true);
                return report_if(self.notified < (self.term, index), checks::EARLY_COMMIT, || {
                    format!(
                        "took entry {index} for durable on its leader, without a notice of term {}",
                        self.term
                    )
                });
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{FOLLOWS, message, rule};

    fn broken(events: &[Event<'_>]) -> Option<&'static str> {
        let mut checks = FollowerChecks::default();
        rule(events.iter().find_map(|event| checks.on(*event, &mut Cases::default())))
    }

    #[test]
    fn acknowledgements_and_notices_hold_for_their_term() {
        let notice = RaftEvent::Hears(FOLLOWS, message(2, 5, Committed(9)));
        let loses = |term| {
            broken(&[&RaftEvent::Says(message(2, term, Accepted(10))), &notice].map(Event::Raft))
        };
        assert_eq!([4, 5].map(loses), [None, Some(checks::ENTRIES_KEPT)]);
        let (first, bound) = (
            Event::Probe("consensus follower commits first"),
            Event::Fact(Fact::CommitProven { index: 9 }),
        );
        let commits = |term| {
            broken(&[Event::Raft(&notice), Event::Raft(&RaftEvent::Acted(term)), first, bound])
        };
        assert_eq!([5, 6].map(commits), [None, Some(checks::EARLY_COMMIT)]);
    }
}
