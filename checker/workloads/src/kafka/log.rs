//! The records of one key, and the rules for their offsets.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Unbounded};

use crate::operation::Span;
use crate::values::{Key, Written};
use crate::verdict::{Example, Flaw, Flaws};

#[derive(Debug)]
pub(super) struct Log {
    pub(super) key: Key,
    /// Each offset and value that a client saw together, with the first operation that did.
    records: BTreeMap<(u64, usize), u64>,
    pub(super) highest_polled: Option<Position>,
    pub(super) moves: Vec<Move>,
    /// The first record of each full read.
    pub(super) read_starts: Vec<Position>,
    /// The last `assign` after which a consumer polled from the start.
    last_rewind: Option<Span>,
}

/// A record, as one operation saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) offset: u64,
    id: u64,
    value: usize,
}

/// Two consecutive records of one client.
#[derive(Debug)]
pub(super) struct Move {
    pub(super) from: Position,
    pub(super) to: Position,
    pub(super) is_poll: bool,
}

/// Describes a send that no poll or read has shown.
pub(super) fn unread(send: Span, name: &str, reader: u64) -> Example {
    let sentence =
        format!("#{} sent {name}, and nobody read it, although #{reader} got that far", send.id);
    (sentence, vec![reader, send.id])
}

impl Log {
    pub(super) fn new(key: &str) -> Log {
        Log {
            key: Key::new(key),
            records: BTreeMap::new(),
            highest_polled: None,
            moves: Vec::new(),
            read_starts: Vec::new(),
            last_rewind: None,
        }
    }

    /// Records that an operation saw a value at an offset.
    pub(super) fn place(&mut self, offset: u64, value: usize, id: u64) -> Position {
        self.records.entry((offset, value)).or_insert(id);
        Position { offset, id, value }
    }

    pub(super) fn rewound(&mut self, assign: Span) {
        self.last_rewind = self.last_rewind.into_iter().chain([assign]).max_by_key(|it| it.call);
    }

    fn name(&self, value: usize) -> &str {
        &self.key.values[value].name
    }

    pub(super) fn check(&self, key: &str, flaws: &mut Flaws) {
        self.check_sources(flaws);
        self.check_records(key, flaws);
        self.check_moves(key, flaws);
        self.check_real_time(flaws);
    }

    fn check_sources(&self, flaws: &mut Flaws) {
        for Written { name, write, first_seen, .. } in &self.key.values {
            if let Some((end, id)) = *first_seen
                && !write.is_some_and(|send| send.may_precede(end))
            {
                flaws.add(Flaw::NeverWritten, name, || {
                    (format!("#{id} polled {name}, whose send failed or had not begun"), vec![id])
                });
            }
        }
    }

    fn check_records(&self, key: &str, flaws: &mut Flaws) {
        let mut previous = None;
        let mut offsets = vec![None; self.key.values.len()];
        for (&(offset, value), &id) in &self.records {
            if let Some((at, other, first)) = previous.replace((offset, value, id))
                && at == offset
            {
                flaws.add(Flaw::Lost, self.name(if first < id { other } else { value }), || {
                    let [other, value] = [other, value].map(|index| self.key.text(index));
                    let sentence = format!(
                        "offset {offset} of key {key} holds {other} for #{first}, and {value} for #{id}"
                    );
                    (sentence, vec![id, first])
                });
            }
            if let Some((other, first)) = offsets[value].replace((offset, id)) {
                let name = self.name(value);
                flaws.add(Flaw::Duplicated, name, || {
                    let sentence = format!(
                        "{name} has the offset {other} for #{first}, and {offset} for #{id}"
                    );
                    (sentence, vec![id, first])
                });
            }
        }
    }

    fn check_moves(&self, key: &str, flaws: &mut Flaws) {
        // A record leaves this map when it is reported, so that none is visited twice.
        let mut unreported: BTreeMap<u64, usize> = self.records.keys().copied().collect();
        let mut skipped = |from: Bound<u64>, to: Position| {
            let range = unreported.range((from, Excluded(to.offset)));
            let skipped: Vec<(u64, usize)> = range.map(|(offset, it)| (*offset, *it)).collect();
            for (offset, _) in &skipped {
                unreported.remove(offset);
            }
            skipped
        };
        for &Move { from, to, is_poll } in &self.moves {
            let verb = if is_poll { "polled" } else { "sent" };
            let example = |rest: &str| {
                let sentence = format!(
                    "one client {verb} offset {} of key {key} in #{}, and then {} in #{}{rest}",
                    from.offset, from.id, to.offset, to.id
                );
                (sentence, vec![to.id, from.id])
            };
            if to.offset <= from.offset {
                flaws.add(Flaw::Reordered, self.name(to.value), || example(""));
            } else if is_poll {
                for (offset, value) in skipped(Excluded(from.offset), to) {
                    flaws.add(Flaw::Skipped, self.name(value), || {
                        example(&format!(
                            ", although offset {offset} holds {}",
                            self.key.text(value)
                        ))
                    });
                }
            }
        }
        for start in &self.read_starts {
            for (offset, value) in skipped(Unbounded, *start) {
                flaws.add(Flaw::Skipped, self.name(value), || {
                    let sentence = format!(
                        "#{} read key {key} from offset {}, although offset {offset} holds {}",
                        start.id,
                        start.offset,
                        self.key.text(value)
                    );
                    (sentence, vec![start.id, self.records[&(offset, value)]])
                });
            }
        }
    }

    /// Checks that a send gets a higher offset than all that was known when it began.
    fn check_real_time(&self, flaws: &mut Flaws) {
        let mut latest: Option<(Span, u64)> = None;
        for (&(offset, value), &id) in &self.records {
            let written @ Written { name, write, .. } = &self.key.values[value];
            if let Some((later, lower)) = latest
                && lower < offset
                && written.known().is_some_and(|known| known < later.call)
            {
                flaws.add(Flaw::Reordered, name, || {
                    let sentence = format!(
                        "the send of #{} has the offset {lower}, although it began when {name} was already at {offset}",
                        later.id
                    );
                    (sentence, vec![later.id, id])
                });
            }
            let own = write.map(|send| (send, offset));
            latest = latest.into_iter().chain(own).max_by_key(|(send, _)| send.call);
        }
    }

    /// Applies Jepsen's rule that some consumer must poll each acknowledged send. Returns the number of those that
    /// none was made to look for.
    pub(super) fn check_unseen(&self, flaws: &mut Flaws) -> usize {
        let offsets: BTreeMap<usize, u64> =
            self.records.keys().map(|(offset, value)| (*value, *offset)).collect();
        let mut unseen = 0;
        for (index, Written { name, write, first_seen, .. }) in self.key.values.iter().enumerate() {
            let is_unseen = |send: &Span| send.acknowledged().is_some() && first_seen.is_none();
            let Some(send) = write.filter(is_unseen) else { continue };
            let is_beyond =
                |poll: &Position| offsets.get(&index).is_some_and(|it| *it < poll.offset);
            if let Some(poll) = self.highest_polled.filter(is_beyond) {
                flaws.add(Flaw::Lost, name, || unread(send, name, poll.id));
            } else if let Some(assign) = self.last_rewind.filter(|assign| send.end < assign.call) {
                flaws.add(Flaw::Lost, name, || {
                    let sentence = format!(
                        "#{} sent {name}, and nobody read it, although a consumer polled from the start after #{}",
                        send.id, assign.id
                    );
                    (sentence, vec![assign.id, send.id])
                });
            } else {
                unseen += 1;
            }
        }
        unseen
    }
}
