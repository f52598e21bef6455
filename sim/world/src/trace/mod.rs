//! The trace: a rolling hash over every event, and the lines worth keeping.
//!
//! Two runs of one seed are the same run when their hashes are equal. The hash covers every event:
//! bytes on the network, operations of a disk, timers that fired, entropy drawn, client operations,
//! faults. There is one hash for the whole run and one for each member.
//!
//! Lines are kept for people ([`Keep`]); keeping them never changes the hash. The last [`RECENT`]
//! lines are always there, for the report of a stuck run. With [`Keep::Everything`] two runs can be
//! compared line by line to find the first event that differs.
//!
//! Whoever looks at a run ([`Look`]) is told more, in words, and may stop it after an event. None of
//! that is hashed.

mod line;
mod listing;
mod look;
mod plain;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use twox_hash::XxHash3_128;

use crate::member::Member;

pub use line::{Detail, Event, Kind, Line};
use listing::Listing;
pub use look::{Columns, Look, Stop, Topic, Window};

/// How many of the latest lines are always kept.
pub const RECENT: usize = 50;

/// The most lines kept for `trace.ndjson`: about 150 MB.
const LINES_MAX: usize = 2_000_000;

/// Which events are kept as lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Keep {
    /// None (but the latest few).
    #[default]
    Nothing,
    /// Those of these kinds.
    Kinds(Vec<Kind>),
    /// All.
    Everything,
}

impl Keep {
    fn wants(&self, kind: Kind) -> bool {
        match self {
            Keep::Nothing => false,
            Keep::Kinds(kinds) => kinds.contains(&kind),
            Keep::Everything => true,
        }
    }
}

/// The trace of one run; clones are handles to the same one.
#[derive(Clone, Debug)]
pub struct Trace {
    state: Arc<Mutex<State>>,
    is_watched: bool,
    is_listed: bool,
    /// Whether the stop is for the judge, and not for somebody who looks around.
    cuts: bool,
}

/// Called when the run is to stop.
type OnStop = Box<dyn FnOnce() + Send>;

struct State {
    keep: Keep,
    hash: Rolling,
    members: BTreeMap<Member, Rolling>,
    events: u64,
    lines: Vec<Line>,
    lines_dropped: u64,
    recent: VecDeque<Line>,
    listing: Option<Listing>,
    stop: Option<Stop>,
    on_stop: Option<OnStop>,
    has_stopped: bool,
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").field("events", &self.events).finish_non_exhaustive()
    }
}

impl Trace {
    /// An empty trace.
    pub fn new(keep: Keep) -> Trace {
        Trace::watched(keep, Look::default())
    }

    /// An empty trace of a run that somebody looks at.
    pub fn watched(keep: Keep, look: Look) -> Trace {
        let Look { list, stop, of: _, cut_ns } = look;
        let is_listed = list.is_some();
        let is_watched = keep != Keep::Nothing || is_listed || stop.is_some();
        let cuts = stop.is_none() && cut_ns.is_some();
        let stop = stop.or(cut_ns.map(Stop::At));
        let state = State {
            keep,
            hash: Rolling::default(),
            members: BTreeMap::new(),
            events: 0,
            lines: Vec::new(),
            lines_dropped: 0,
            recent: VecDeque::with_capacity(RECENT),
            listing: list.map(Listing::new),
            stop,
            on_stop: None,
            has_stopped: false,
        };
        Trace { state: Arc::new(Mutex::new(state)), is_watched, is_listed, cuts }
    }

    /// Whether anybody looks at the run, now or in its report.
    pub fn is_watched(&self) -> bool {
        self.is_watched
    }

    /// Whether anybody reads what is told.
    pub fn is_listed(&self) -> bool {
        self.is_listed
    }

    /// Tells people of something; it is no event of the hash.
    pub fn tell(
        &self,
        at_ns: u64,
        member: Option<Member>,
        topic: Topic,
        words: fmt::Arguments<'_>,
    ) {
        if !self.is_listed {
            return;
        }
        if let Some(listing) = &self.state().listing {
            listing.tell(at_ns, member, topic, words);
        }
    }

    /// The events that are listed; where none are, those of the members' log.
    pub fn window(&self) -> Window {
        let state = self.state();
        let listed = state.listing.as_ref().map(Listing::window);
        listed.unwrap_or_else(|| Window::whole(vec![Topic::Log]))
    }

    /// Whether the run was stopped, so that somebody can look around.
    pub fn has_stopped(&self) -> bool {
        !self.cuts && self.state().has_stopped
    }

    /// Whether the run was cut short, to be judged as far as it came.
    pub fn is_cut_short(&self) -> bool {
        self.cuts && self.state().has_stopped
    }

    /// Whether the run is to stop before its end.
    pub fn stops(&self) -> bool {
        self.state().stop.is_some()
    }

    /// Whom to call when the run has come to where it is to stop.
    pub fn on_stop(&self, stop: impl FnOnce() + Send + 'static) {
        self.state().on_stop = Some(Box::new(stop));
    }

    /// Records an event described in words.
    pub fn record(
        &self,
        at_ns: u64,
        member: Option<Member>,
        kind: Kind,
        words: fmt::Arguments<'_>,
    ) {
        self.add(Line { at_ns, member, kind, detail: Detail::Words(words.to_string().into()) });
    }

    /// Records one of the frequent events: a verb, three numbers whose meaning the verb fixes, and
    /// the bytes it moved. Nothing is formatted until a line is read.
    pub fn record_bytes(
        &self,
        at_ns: u64,
        member: Option<Member>,
        kind: Kind,
        event: Event,
        bytes: &[u8],
    ) {
        let digest = if bytes.is_empty() { 0 } else { XxHash3_128::oneshot(bytes) };
        self.add(Line { at_ns, member, kind, detail: Detail::Numbers { event, digest } });
    }

    fn add(&self, line: Line) {
        let digest = digest(&line);
        let mut state = self.state();
        let State { hash, members, .. } = &mut *state;
        hash.feed(digest);
        if let Some(member) = line.member {
            members.entry(member).or_default().feed(digest);
        }
        state.events += 1;
        if let Some(listing) = &mut state.listing {
            listing.hear(&line);
        }
        let stops = match state.stop {
            Some(Stop::After(event)) => state.events == event,
            Some(Stop::At(at_ns)) => line.at_ns >= at_ns,
            None => false,
        };
        if stops && let Some(stop) = state.on_stop.take() {
            state.has_stopped = true;
            stop();
        }
        if state.keep.wants(line.kind) {
            if state.lines.len() < LINES_MAX {
                state.lines.push(line.clone());
            } else {
                state.lines_dropped += 1;
            }
        }
        if state.recent.len() == RECENT {
            state.recent.pop_front();
        }
        state.recent.push_back(line);
    }

    /// The hash over every event so far.
    pub fn hash(&self) -> u128 {
        self.state().hash.0
    }

    /// The hash over every event of one member so far.
    pub fn member_hash(&self, member: Member) -> u128 {
        self.state().members.entry(member).or_default().0
    }

    /// How many events there were: the measure of a run that makes no progress.
    pub fn events(&self) -> u64 {
        self.state().events
    }

    /// The latest lines, oldest first.
    pub fn recent(&self) -> Vec<Line> {
        self.state().recent.iter().cloned().collect()
    }

    /// Takes the lines kept so far.
    pub fn take_lines(&self) -> Vec<Line> {
        std::mem::take(&mut self.state().lines)
    }

    /// How many lines were wanted but not kept, because there were too many.
    pub fn lines_dropped(&self) -> u64 {
        self.state().lines_dropped
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no one panics while holding the trace")
    }
}

/// A hash over digests, in the order in which they came.
#[derive(Clone, Copy, Debug, Default)]
struct Rolling(u128);

impl Rolling {
    fn feed(&mut self, digest: u128) {
        let mut both = [0; 32];
        both[..16].copy_from_slice(&self.0.to_le_bytes());
        both[16..].copy_from_slice(&digest.to_le_bytes());
        self.0 = XxHash3_128::oneshot(&both);
    }
}

/// The longest verb of a frequent event, in bytes.
const VERB_MAX: usize = 38;

/// The digest of one line, over everything in the line.
fn digest(line: &Line) -> u128 {
    let mut bytes = [0; 50 + VERB_MAX];
    bytes[..8].copy_from_slice(&line.at_ns.to_le_bytes());
    bytes[8] = line.member.map_or(0, Member::number);
    bytes[9] = line.kind as u8;
    let digest = match &line.detail {
        Detail::Words(words) => XxHash3_128::oneshot(words.as_bytes()),
        Detail::Numbers { event: Event { verb, numbers }, digest } => {
            for (place, number) in numbers.iter().enumerate() {
                bytes[26 + 8 * place..][..8].copy_from_slice(&number.to_le_bytes());
            }
            bytes[50..][..verb.len()].copy_from_slice(verb.as_bytes());
            *digest
        }
    };
    bytes[10..26].copy_from_slice(&digest.to_le_bytes());
    XxHash3_128::oneshot(&bytes)
}
