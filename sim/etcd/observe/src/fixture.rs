//! Shared set-up for the tests of the checks: a toy WAL format, disks, and a driver.

use mettle_platform::hook::{Fact, MessageKind, MessageSummary, RaftEvent, RaftState};
use mettle_world::member::Member;

use crate::check::{Check, Event};
use crate::rules::{Checks, Rules};
use crate::violation::MaybeViolation;
use crate::wal::DurableLog;
use crate::wal::log::{Segment, WalSource, written};

pub(crate) const M1: Member = Member::new(1);
pub(crate) const M2: Member = Member::new(2);

pub(crate) const FOLLOWS: RaftState<'static> = RaftState {
    id: 1,
    term: 5,
    leader: 2,
    first: 1,
    last: 9,
    last_term: 5,
    durable: 9,
    commit: 3,
    applied: 3,
    idle_ticks: 0,
    voters: &[1, 2, 3, 4, 5],
    election_ticks: 2,
    heartbeat_ticks: 1,
};

pub(crate) fn message(peer: u64, term: u64, word: MessageKind) -> MessageSummary {
    MessageSummary { peer, term, word }
}

pub(crate) fn sends(peer: u64, term: u64, word: MessageKind) -> Vec<RaftEvent<'static>> {
    vec![RaftEvent::Says(message(peer, term, word))]
}

pub(crate) fn rule(broken: MaybeViolation) -> Option<&'static str> {
    broken.map(|(rule, _)| rule)
}

/// The checks of three members with toy logs.
pub(crate) struct Fixture {
    pub(crate) rules: Rules,
    pub(crate) disks: Disks,
    pub(crate) now_ns: u64,
}

impl Fixture {
    pub(crate) fn new() -> Fixture {
        Fixture { rules: Rules::new(3, Some(toy_log)), disks: Disks::default(), now_ns: 0 }
    }

    /// Like [`Fixture::new`], with only one check.
    pub(crate) fn of<C: Check>() -> Fixture {
        let mut run = Fixture::new();
        run.rules.checks = Checks::matching(|it| (it.name)() == std::any::type_name::<C>());
        run
    }

    /// Passes events of m1 to each `Check`, and returns the rules that they break.
    pub(crate) fn check<'a>(
        &mut self,
        events: impl IntoIterator<Item = Event<'a>>,
    ) -> Vec<&'static str> {
        for event in events {
            match event {
                Event::Fact(fact) => self.rules.hear(self.now_ns, M1, fact, &self.disks),
                _ => self.rules.check(self.now_ns, M1, event, &self.disks),
            }
        }
        self.rules.take().1.iter().map(|violation| violation.rule).collect()
    }

    pub(crate) fn facts(&mut self, facts: &[Fact]) -> Vec<&'static str> {
        self.check(facts.iter().copied().map(Event::Fact))
    }

    pub(crate) fn raft(&mut self, events: &[RaftEvent<'_>]) -> Vec<&'static str> {
        self.check(events.iter().map(Event::Raft))
    }
}

/// The disks of three members.
#[derive(Clone, Copy, Default)]
pub(crate) struct Disks {
    /// The file id and the bytes of each member's only WAL segment.
    pub(crate) logs: [(u32, &'static [u8]); 3],
    pub(crate) reads_back: u64,
    pub(crate) removals: usize,
    pub(crate) builds_on_cache: bool,
}

impl Disks {
    pub(crate) fn of(logs: [&'static [u8]; 3]) -> Disks {
        Disks { logs: logs.map(|bytes| (1, bytes)), ..Disks::default() }
    }
}

impl WalSource for Disks {
    fn log_version(&self, member: Member) -> u64 {
        let (file, bytes) = self.logs[member.index()];
        u64::from(file + 1) << 32 | written(bytes) as u64
    }

    fn log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        let (file, bytes) = self.logs[member.index()];
        see(&[(1, file, bytes)]);
    }

    fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        self.log(member, see);
    }

    fn reads_back(&self, _: Member) -> Option<u64> {
        Some(self.reads_back)
    }

    fn unsynced_removals(&self, _: Member) -> usize {
        self.removals
    }

    fn builds_on_cache(&self, _: Member) -> bool {
        self.builds_on_cache
    }
}

/// Segments with this number or higher are in recycled files.
pub(crate) const RECYCLED: u64 = 7;
/// A stale byte in a recycled file.
pub(crate) const OLD: u8 = 255;
/// An entry at index 1,000.
pub(crate) const ENTRY_1000: u8 = 254;

/// A toy WAL format. A byte below 100 is a committed entry, whose two digits are its term and its index. 100 + n means
/// that the durable state covers index n, and 200 + n that the member's term is n.
#[derive(Debug, Default)]
struct ToyLog {
    at: Option<(u64, usize)>,
    start: u64,
    term: u64,
    /// The term and index of each entry.
    entries: Vec<(u64, u64)>,
    is_recycled: bool,
}

impl DurableLog for ToyLog {
    fn read(&mut self, number: u64, bytes: &[u8]) {
        let from = self.at.filter(|(segment, _)| *segment == number).map_or(0, |(_, at)| at);
        let bytes = bytes.split(|byte| *byte == OLD).next().unwrap();
        self.is_recycled = number >= RECYCLED;
        for &byte in &bytes[from..] {
            let value = u64::from(byte % 100);
            match byte {
                ENTRY_1000 => self.entries.push((0, 1000)),
                0..100 => self.entries.push((value / 10, value % 10)),
                100..200 => self.start = value,
                _ => self.term = value,
            }
        }
        self.at = Some((number, bytes.len()));
    }

    fn segment(&self) -> Option<u64> {
        self.at.map(|(segment, _)| segment)
    }

    fn recycled_end(&self) -> Option<usize> {
        self.at.filter(|_| self.is_recycled).map(|(_, at)| at)
    }

    fn start(&self) -> u64 {
        self.start
    }

    fn last(&self) -> u64 {
        self.commit().unwrap_or(self.start)
    }

    fn commit(&self) -> Option<u64> {
        self.entries.last().map(|(_, index)| *index)
    }

    fn vote(&self) -> (u64, u64) {
        (self.term, 0)
    }

    fn digest(&self) -> u32 {
        0
    }

    fn entry(&self, index: u64) -> Option<(u64, u32)> {
        self.entries.iter().find(|(_, at)| *at == index).map(|(term, _)| (*term, 0))
    }
}

pub(crate) fn toy_log() -> Box<dyn DurableLog> {
    Box::<ToyLog>::default()
}
