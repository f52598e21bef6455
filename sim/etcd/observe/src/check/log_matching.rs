//! Checks that a follower's log equals its leader's up to the index that it acknowledges.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::violation::MaybeViolation;
use crate::wal::log::LogEnd;
use crate::wal::{Durable, WalSource};

#[derive(Debug, Default)]
struct LogMatching {
    /// The index up to which each member's log has been verified against the leader of a term.
    matched: BTreeMap<Member, LogEnd>,
}

register!(LogMatching, Epoch, rank = 30);

impl Check for LogMatching {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Acknowledged { term, index }) = event else { return None };
        at.cases.add(checks::LOGS_MATCH, true);
        let leader = *at.history.leader_of.get(&term).filter(|leader| **leader != at.member)?;
        self.acknowledged(at.member, LogEnd { term, index }, leader, at.durable, at.media)
    }
}

impl LogMatching {
    fn acknowledged(
        &mut self,
        member: Member,
        end: LogEnd,
        leader: Member,
        durable: &mut Durable,
        media: &dyn WalSource,
    ) -> MaybeViolation {
        let matched = self.matched.get(&member).filter(|matched| matched.term == end.term);
        let from = matched.map_or(0, |matched| matched.index);
        if end.index <= from {
            return None;
        }
        match durable.compare(media, [member, leader], end, from) {
            Ok(index) => {
                self.matched.insert(member, LogEnd { index, ..end });
                None
            }
            Err(index) => {
                let reason = format!(
                    "{member} acknowledged to {leader} in term {} that their logs match up to index {}, \
                     but they differ at index {index}",
                    end.term, end.index
                );
                Some((checks::LOGS_MATCH, reason))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Disks, M1, M2, rule, toy_log};

    #[test]
    fn a_follower_acknowledges_what_its_leader_has() {
        let acknowledged = |logs: &Disks, index| {
            let end = LogEnd { term: 4, index };
            rule(LogMatching::default().acknowledged(
                M2,
                end,
                M1,
                &mut Durable::new(3, toy_log),
                logs,
            ))
        };
        let differs = Disks::of([&[204, 11, 32, 43], &[204, 11, 22, 43], &[]]);
        assert_eq!(acknowledged(&differs, 1), None);
        assert_eq!(acknowledged(&differs, 3), Some(checks::LOGS_MATCH), "only entry 2 differs");
        let later = Disks::of([&[204, 11, 32], &[205, 11, 52], &[]]);
        assert_eq!(acknowledged(&later, 2), None, "the leader of term 5 overwrote entry 2");
        let on_its_way = Disks::of([&[204, 11], &[204, 11, 42], &[]]);
        assert_eq!(acknowledged(&on_its_way, 2), None, "the leader is still writing entry 2");
    }
}
