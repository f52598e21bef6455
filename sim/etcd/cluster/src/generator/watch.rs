//! Generates watch streams: key ranges, start revisions, durations, and resumption after a break.

mod edge_cases;

use mettle_checker::history::{Blob, WatchCreateRequest, WatchFilter};
use mettle_scenarios::settings::Traffic;
use mettle_world::member::Member;
use mettle_world::stream::{Stream, Streams};
use serde::{Deserialize, Serialize};

use super::{KeyNames, Span, spread};

/// Generates successive watch streams for one watch client.
#[derive(Debug)]
pub struct Watcher {
    streams: Streams,
    pub(super) number: u64,
    pub(super) ordinal: u64,
    keys: KeyNames,
    members: u32,
    traffic: Traffic,
}

/// The plan for one watch stream, from creation to close.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WatchPlan {
    /// The create request. `stream` is set when it is sent, and so is `start_revision` if `start` chooses one.
    pub request: WatchCreateRequest,
    /// How to choose the start revision.
    #[serde(default)]
    pub start: Start,
    /// The member to connect to. A recorded workload stores it outside this struct.
    #[serde(skip, default = "Member::first")]
    pub member: Member,
    /// How long to keep the stream open (ns).
    #[serde(default = "default_listen_ns")]
    pub listen_ns: u64,
    /// Times of progress requests, relative to the stream's creation (ns, ascending).
    #[serde(default)]
    pub progress_ns: Vec<u64>,
    /// Whether to cancel the watchers at the end, instead of just dropping the stream.
    #[serde(default)]
    pub cancel: bool,
    /// Additional watchers on the same stream.
    #[serde(default)]
    pub beside: Vec<ExtraWatcher>,
    /// An interval in which the client stops reading, if any.
    pub stops_reading: Option<Stop>,
    /// Whether to set `hasleader`, so that the stream fails if the member has no leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_leader: bool,
}

/// Returns the stream duration to use if the scenario does not specify one (ns).
const fn default_listen_ns() -> u64 {
    5_000_000_000
}

/// An additional watcher on an existing stream.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExtraWatcher {
    /// The create request. `stream` is set when it is sent, and so is `start_revision` if `start` chooses one.
    pub request: WatchCreateRequest,
    /// How to choose the start revision.
    #[serde(default)]
    pub start: Start,
    /// When to create the watcher, relative to the stream's creation (ns).
    #[serde(default)]
    pub after_ns: u64,
    /// When to cancel the watcher, relative to the stream's creation (ns). If `None`, it ends with the stream.
    pub cancel_after_ns: Option<u64>,
}

/// An interval in which a client stops reading from its watch stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stop {
    /// Start, relative to the stream's creation (ns).
    pub after_ns: u64,
    /// Duration (ns).
    pub for_ns: u64,
}

/// How a watch's start revision is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Start {
    /// At the request's own `start_revision`. If that is 0, from the current revision.
    #[default]
    Now,
    /// At the revision of the last known compaction, which is still watchable.
    Compacted,
    /// This many thousandths of the way from the compact revision to the newest revision seen.
    Past(u32),
    /// This many revisions after the newest revision seen.
    Future(u32),
    /// At a compacted revision: this many thousandths of the way from revision 1 to the compact revision.
    Stale(u32),
    /// After the last revision that this client received, reusing the previous request.
    Resume,
}

/// Minimum time for which a slow watcher stops reading (ns).
const SHORTEST_STOP_NS: u64 = 50_000_000;
/// Maximum time for which a slow watcher stops reading (ns).
const LONGEST_STOP_NS: u64 = 5_000_000_000;

/// Size of the range of client-chosen watch ids reserved for each watcher on a stream.
const CHOSEN_IDS: u64 = 1000;
/// Number of small watch ids that all watchers on a stream may choose, in order to provoke collisions.
const SMALL_IDS: u64 = 3;
/// One in this many stale watchers starts at a negative revision.
const NEGATIVE_ONE_IN: u32 = 4;

impl Start {
    fn draw(stream: &mut Stream) -> Start {
        match stream.below(8) {
            0 => Start::Now,
            1 | 2 => Start::Compacted,
            3 | 4 => Start::Past(stream.below(1000) as u32),
            5 => Start::Future(1 + stream.below(40) as u32),
            _ => Start::Resume,
        }
    }
}

impl Watcher {
    /// Creates the generator for watch client number `watcher`.
    pub fn new(streams: Streams, watcher: u64, traffic: &Traffic, members: u32) -> Watcher {
        let keys = KeyNames::new(traffic);
        Watcher { streams, number: watcher, ordinal: 0, keys, members, traffic: traffic.clone() }
    }

    /// Returns the plan for the next watch stream.
    pub fn next_watch(&mut self) -> WatchPlan {
        self.ordinal += 1;
        let mut stream = self.streams.open("traffic-watch", self.number, self.ordinal);
        let mut request = self.request(&mut stream);
        let mut start = Start::draw(&mut stream);
        let member = Member::of(1 + stream.below(self.members.into()) as u32);
        let listen_ns = 200_000_000 + stream.below(self.traffic.watch_for_ns);
        let cancel = stream.below(2) == 0;
        let progress_ns = self.progress_times(&mut stream, listen_ns);
        // The remaining options use a separate random stream, so that they do not shift the draws above.
        let mut stream = self.streams.open("traffic-watch-beside", self.number, self.ordinal);
        self.choose(&mut stream, &mut request, 0);
        start = self.perhaps_stale(&mut stream, &mut request, start);
        let others = stream.below(self.traffic.watch.on_a_stream);
        let beside = (1..=others).map(|place| self.beside(&mut stream, place, listen_ns)).collect();
        let slow = stream.below(1000) < self.traffic.watch.slow_permille;
        let after_ns = stream.below(listen_ns);
        let for_ns = spread(&mut stream, SHORTEST_STOP_NS, LONGEST_STOP_NS);
        let stops_reading = slow.then_some(Stop { after_ns, for_ns });
        let needs_leader = stream.below(1000) < self.traffic.watch.leader_permille;
        let mut plan = WatchPlan {
            request,
            start,
            member,
            listen_ns,
            progress_ns,
            cancel,
            beside,
            stops_reading,
            needs_leader,
        };
        if self.traffic.weights.edge_cases {
            self.add_edge_cases(&mut plan, &mut stream);
        }
        plan
    }

    /// Draws a watcher's key range, filters and flags.
    fn request(&self, stream: &mut Stream) -> WatchCreateRequest {
        let Span { key, range_end } = self.span(stream);
        let mut request = WatchCreateRequest { key, range_end, ..WatchCreateRequest::default() };
        request.prev_kv = stream.below(2) == 0;
        request.progress_notify = stream.below(2) == 0;
        request.filters = match stream.below(20) {
            0 | 1 => vec![WatchFilter::NoPut],
            2 | 3 => vec![WatchFilter::NoDelete],
            // With both filters, the watcher receives only progress notifications.
            4 => vec![WatchFilter::NoPut, WatchFilter::NoDelete],
            5 => vec![WatchFilter::NoDelete, WatchFilter::NoPut],
            _ => Vec::new(),
        };
        request
    }

    /// Randomly sets a client-chosen watch id and enables fragmentation. Rarely the id collides with that of another
    /// watcher on the stream, or with one that the server would assign next.
    fn choose(&self, stream: &mut Stream, request: &mut WatchCreateRequest, place: u64) {
        if stream.below(1000) < self.traffic.watch.chosen_id_permille {
            let own = CHOSEN_IDS * (place + 1) + stream.below(CHOSEN_IDS);
            let small = 1 + stream.below(SMALL_IDS);
            request.watch_id = if stream.below(8) == 0 { small } else { own } as i64;
        }
        request.fragment = stream.below(1000) < self.traffic.watch.fragment_permille;
    }

    /// Occasionally replaces `start` with a revision that the server must refuse: a compacted or a negative one.
    fn perhaps_stale(
        &self,
        stream: &mut Stream,
        request: &mut WatchCreateRequest,
        start: Start,
    ) -> Start {
        let stale = stream.below(1000) < self.traffic.watch.stale_permille;
        let permille = stream.below(1000) as u32;
        if !stale {
            start
        } else if permille.is_multiple_of(NEGATIVE_ONE_IN) {
            request.start_revision = -1;
            Start::Now
        } else {
            Start::Stale(permille)
        }
    }

    fn beside(&self, stream: &mut Stream, place: u64, listen_ns: u64) -> ExtraWatcher {
        let mut request = self.request(stream);
        self.choose(stream, &mut request, place);
        let start = Start::draw(stream);
        let start = self.perhaps_stale(stream, &mut request, start);
        let at_once = stream.below(2) == 0;
        let later_ns = stream.below(listen_ns);
        let after_ns = if at_once { 0 } else { later_ns };
        let cancel_ns = after_ns + stream.below(listen_ns);
        let cancels = stream.below(2) == 0 && cancel_ns < listen_ns;
        ExtraWatcher { request, start, after_ns, cancel_after_ns: cancels.then_some(cancel_ns) }
    }

    fn span(&self, stream: &mut Stream) -> Span {
        let first = self.keys.draw(stream);
        let key = self.keys.name(first);
        match stream.below(16) {
            0..=3 => Span { key, range_end: Blob::default() },
            4..=7 => self.keys.between(first, first + 1 + stream.below(8) as u32),
            8 => Span { key, range_end: Blob::from(&[0u8]) },
            // An empty range, which the server rejects.
            9 if stream.below(4) == 0 => Span { range_end: key.clone(), key },
            _ => KeyNames::prefix(),
        }
    }

    fn progress_times(&self, stream: &mut Stream, listen_ns: u64) -> Vec<u64> {
        let mut times = Vec::new();
        if self.traffic.progress_every_ns == 0 {
            return times;
        }
        let mut at = 0u64;
        loop {
            at += 1_000_000 + stream.below(2 * self.traffic.progress_every_ns);
            if at >= listen_ns {
                return times;
            }
            times.push(at);
        }
    }
}
