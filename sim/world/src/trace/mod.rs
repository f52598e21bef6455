//! The event trace: a rolling hash over all events, and optionally the events themselves.
//!
//! Two runs of a seed are identical if their hashes are equal. The hash covers network traffic, disk operations,
//! timers, entropy draws, client operations and faults. There is one hash for the whole run and one per member.
//!
//! [`Keep`] selects the events to retain for debugging, and never affects the hash. The last [`RECENT`] events are
//! always retained, for the report of a stuck run. With [`Keep::Everything`], two runs can be compared line by line
//! to find the first difference.
//!
//! [`InspectOptions`] enables a more detailed event listing and can stop the run after an event. Neither affects the
//! hash.

mod humanize;
mod inspect;
mod line;
mod listing;
mod packed;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use twox_hash::XxHash3_128;

use crate::member::Member;

pub use inspect::{Columns, InspectOptions, Stop, Topic, Window};
pub use line::{Detail, Event, Kind, Line};
use listing::Listing;
use packed::Packed;

/// The number of most recent events that are always retained.
pub const RECENT: usize = 50;

/// Maximum number of events retained for `trace.ndjson`, about 150 MB.
const LINES_MAX: usize = 2_000_000;

/// Which events the trace retains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Keep {
    /// None, apart from the last [`RECENT`].
    #[default]
    Nothing,
    /// Events of these kinds.
    Kinds(Vec<Kind>),
    /// All events.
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

/// The event trace of one run. Clones share the same trace.
#[derive(Clone, Debug)]
pub struct Trace {
    state: Arc<Mutex<State>>,
    is_watched: bool,
    is_listed: bool,
    /// Whether the stop point ends the run early for checking, as opposed to stopping it for inspection.
    cuts: bool,
}

/// Callback invoked when the run reaches its stop point.
type OnStop = Box<dyn FnOnce() + Send>;

/// Callback invoked at the first event at or after a time. It returns the time of its next call.
type OnPause = Box<dyn FnMut() -> u64 + Send>;

struct State {
    keep: Keep,
    hash: Rolling,
    members: BTreeMap<Member, Rolling>,
    events: u64,
    lines: Vec<Line>,
    /// If present, it retains the events instead of `lines`.
    packed: Option<Packed>,
    recent: VecDeque<Line>,
    listing: Option<Listing>,
    stop: Option<Stop>,
    on_stop: Option<OnStop>,
    has_stopped: bool,
    pause: Option<(u64, OnPause)>,
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").field("events", &self.events).finish_non_exhaustive()
    }
}

impl Trace {
    /// Creates an empty trace.
    pub fn new(keep: Keep) -> Trace {
        Trace::watched(keep, InspectOptions::default())
    }

    /// Creates an empty trace with the listing and stop point given in `look`.
    pub fn watched(keep: Keep, look: InspectOptions) -> Trace {
        let InspectOptions { list, stop, of: _, cut_ns } = look;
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
            packed: None,
            recent: VecDeque::with_capacity(RECENT),
            listing: list.map(Listing::new),
            stop,
            on_stop: None,
            has_stopped: false,
            pause: None,
        };
        Trace { state: Arc::new(Mutex::new(state)), is_watched, is_listed, cuts }
    }

    /// Retains later events in `buffer`, so that the heap is the same whichever are kept. Those that do not fit count as
    /// dropped. Only the first call has an effect.
    pub fn retain_in(&self, buffer: &'static mut [u8]) {
        self.state().packed.get_or_insert_with(|| Packed::new(buffer));
    }

    /// Returns whether the run is being inspected: events are retained or listed, or it stops for inspection.
    pub fn is_watched(&self) -> bool {
        self.is_watched
    }

    /// Returns whether the event listing is enabled.
    pub fn is_listed(&self) -> bool {
        self.is_listed
    }

    /// Prints a message to the event listing, if enabled. The message is not hashed.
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

    /// Returns the listing's filter. Without a listing, returns a filter for the members' log output only.
    pub fn window(&self) -> Window {
        let state = self.state();
        let listed = state.listing.as_ref().map(Listing::window);
        listed.unwrap_or_else(|| Window::whole(vec![Topic::Log]))
    }

    /// Returns whether the run has stopped for inspection.
    pub fn has_stopped(&self) -> bool {
        !self.cuts && self.state().has_stopped
    }

    /// Returns whether the run was ended early by [`InspectOptions::cut_ns`].
    pub fn is_cut_short(&self) -> bool {
        self.cuts && self.state().has_stopped
    }

    /// Returns whether the run has a stop point.
    pub fn stops(&self) -> bool {
        self.state().stop.is_some()
    }

    /// Sets the callback to invoke when the run reaches its stop point.
    pub fn on_stop(&self, stop: impl FnOnce() + Send + 'static) {
        self.state().on_stop = Some(Box::new(stop));
    }

    /// Calls `pause` at the first event at or after `at_ns`, and again at the time that it returns. It must not use the
    /// trace. Unlike a timer, it does not change the run.
    pub fn pause_at(&self, at_ns: u64, pause: impl FnMut() -> u64 + Send + 'static) {
        self.state().pause = Some((at_ns, Box::new(pause)));
    }

    /// Records an event with a text description. The text is hashed, so changing it changes the event hash.
    pub fn record(
        &self,
        at_ns: u64,
        member: Option<Member>,
        kind: Kind,
        words: fmt::Arguments<'_>,
    ) {
        self.add(Line { at_ns, member, kind, detail: Detail::Words(words.to_string().into()) });
    }

    /// Records a high-frequency event: a verb, three verb-specific numbers and a digest of the bytes transferred.
    /// Formatting is deferred until the event is displayed.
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
        if let Some((at_ns, pause)) = state.pause.as_mut().filter(|it| it.0 <= line.at_ns) {
            *at_ns = pause();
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
            if let Some(packed) = &mut state.packed {
                if packed.count < LINES_MAX {
                    packed.push(&line);
                }
            } else if state.lines.len() < LINES_MAX {
                state.lines.push(line.clone());
            }
        }
        if state.recent.len() == RECENT {
            state.recent.pop_front();
        }
        state.recent.push_back(line);
    }

    /// Returns the hash of all events so far.
    pub fn hash(&self) -> u128 {
        self.state().hash.0
    }

    /// Returns the hash of all events on `member` so far.
    pub fn member_hash(&self, member: Member) -> u128 {
        self.state().members.entry(member).or_default().0
    }

    /// Returns the number of events so far, which is used to detect runs that make no progress.
    pub fn events(&self) -> u64 {
        self.state().events
    }

    /// Returns the most recent events, oldest first.
    pub fn recent(&self) -> Vec<Line> {
        self.state().recent.iter().cloned().collect()
    }

    /// Takes the events retained so far.
    pub fn take_lines(&self) -> Vec<Line> {
        let mut state = self.state();
        let mut lines = std::mem::take(&mut state.lines);
        lines.extend(state.packed.iter_mut().flat_map(Packed::take));
        lines
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("trace mutex poisoned")
    }
}

/// An order-sensitive rolling hash of event digests.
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

/// Maximum length of [`Event::verb`], in bytes.
const VERB_MAX: usize = 38;

/// Returns a digest of all fields of `line`.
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
