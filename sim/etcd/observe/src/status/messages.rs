//! Records the Raft messages between members for the timeline, with their send and arrival times.

use std::collections::{BTreeMap, VecDeque};

use mettle_reports::timeline::Message;
use mettle_world::member::Member;

/// Maximum number of messages recorded per run.
const MESSAGES_MAX: usize = 400_000;
/// Maximum number of in-flight messages tracked per link. Older ones are assumed lost.
const AWAITED_MAX: usize = 500;

/// A directed link between two members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    pub(crate) from: Member,
    pub(crate) to: Member,
}

/// The messages of a run. They are recorded only in traced runs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Messages {
    all: Vec<Message>,
    /// For each link, the indexes in `all` of its in-flight messages.
    awaited: BTreeMap<Link, VecDeque<usize>>,
}

impl Messages {
    /// Records a sent message.
    pub(crate) fn sent(&mut self, at_ns: u64, link: Link, words: String) {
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

    /// Records an arrival. It is matched to the latest identical message, since earlier ones may have been lost.
    pub(crate) fn arrived(&mut self, at_ns: u64, link: Link, words: &str) {
        let Some(awaited) = self.awaited.get_mut(&link) else { return };
        let all = &mut self.all;
        if let Some(place) = awaited.iter().rposition(|place| all[*place].words == words)
            && let Some(message) = awaited.remove(place)
        {
            all[message].arrived_ns = Some(at_ns);
        }
    }

    /// Takes the messages recorded so far.
    pub(crate) fn take(&mut self) -> Vec<Message> {
        self.awaited.clear();
        std::mem::take(&mut self.all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINK: Link = Link { from: Member::new(1), to: Member::new(3) };

    #[test]
    fn an_arrival_is_matched_to_its_message() {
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
    fn only_the_latest_in_flight_messages_are_tracked() {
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
