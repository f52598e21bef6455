//! The messages of consensus between members, each with the moment at which it arrived.

use std::collections::{BTreeMap, VecDeque};

use mettle_reports::timeline::Message;

use crate::member::Member;

/// The most messages of a run.
const MESSAGES_MAX: usize = 400_000;
/// Of those that have not arrived, so many of each link are waited for; the older ones are lost.
const AWAITED_MAX: usize = 500;

/// From one member to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Link {
    pub(super) from: Member,
    pub(super) to: Member,
}

/// The messages of a run. Only runs that somebody looks at have any.
#[derive(Clone, Debug, Default)]
pub(super) struct Messages {
    all: Vec<Message>,
    /// The places in `all` of messages under way.
    awaited: BTreeMap<Link, VecDeque<usize>>,
}

impl Messages {
    /// A member sends a message.
    pub(super) fn sent(&mut self, at_ns: u64, link: Link, words: String) {
        if self.all.len() == MESSAGES_MAX {
            return;
        }
        let awaited = self.awaited.entry(link).or_default();
        if awaited.len() == AWAITED_MAX {
            awaited.pop_front();
        }
        awaited.push_back(self.all.len());
        let (from, to) = (link.from.into(), link.to.into());
        self.all.push(Message { at_ns, arrived_ns: None, from, to, words });
    }

    /// A member gets a message: the latest with the same words, since earlier ones may be lost.
    pub(super) fn arrived(&mut self, at_ns: u64, link: Link, words: &str) {
        let Some(awaited) = self.awaited.get_mut(&link) else { return };
        let all = &mut self.all;
        if let Some(place) = awaited.iter().rposition(|place| all[*place].words == words)
            && let Some(message) = awaited.remove(place)
        {
            all[message].arrived_ns = Some(at_ns);
        }
    }

    /// Takes the messages so far.
    pub(super) fn take(&mut self) -> Vec<Message> {
        self.awaited.clear();
        std::mem::take(&mut self.all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINK: Link = Link { from: Member::new(1), to: Member::new(3) };

    #[test]
    fn a_message_is_known_again_where_it_arrives() {
        let mut messages = Messages::default();
        for (at_ns, words) in [(1, "t1 Heartbeat"), (2, "t1 Append 4"), (3, "t1 Heartbeat")] {
            messages.sent(at_ns, LINK, words.to_owned());
        }
        messages.arrived(5, LINK, "t1 Heartbeat");
        messages.arrived(6, LINK, "t1 Append 4");
        messages.arrived(7, Link { from: LINK.to, to: LINK.from }, "t1 Heartbeat");
        let arrived: Vec<_> = messages.take().iter().map(|one| one.arrived_ns).collect();
        assert_eq!(arrived, [None, Some(6), Some(5)]);
    }

    #[test]
    fn of_lost_messages_only_the_latest_are_waited_for() {
        let mut messages = Messages::default();
        for at_ns in 0..=AWAITED_MAX as u64 {
            messages.sent(at_ns, LINK, format!("t{at_ns} Vote"));
        }
        messages.arrived(9_000, LINK, "t0 Vote");
        messages.arrived(9_000, LINK, "t1 Vote");
        let arrived = messages.take().iter().filter(|one| one.arrived_ns.is_some()).count();
        assert_eq!(arrived, 1);
    }
}
