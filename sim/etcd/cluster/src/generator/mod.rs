//! The workload generator. A *lane* is one sequential process of a client, and each of its operations is drawn from a
//! random stream keyed by the lane and the operation's ordinal.
//!
//! Values are unique (`lane.ordinal.part`), so a value that is read identifies its write. The checker uses this to
//! place writes with an unknown outcome. A client's choices also depend on the compact revision and on the revisions
//! and values that it has seen, for example in compare-and-swap and historical reads.
//!
//! With edge cases, `edge_cases` and `follow_up` extend the requests to the whole domain of the API.
//!
//! A generated workload can be recorded, and replayed instead of generated; see `record_replay`.

pub(crate) mod access;
pub(crate) mod build;
pub(crate) mod cache;
mod client_view;
mod custom;
mod edge_cases;
mod follow_up;
mod invalid;
mod keys;
mod large_txn;
mod lease;
#[cfg(madsim)]
pub(crate) mod leased_key;
mod neighbourhood;
mod operation;
pub(crate) mod paging;
mod range;
mod record_replay;
mod reference;
pub(crate) mod rpc;
mod txn;
mod values;
mod watch;
mod workload;
mod write;

use mettle_checker::ClusterSettings;
use mettle_checker::history::{Blob, RangeRequest, Request, Response};
use mettle_checker::model::Span;
pub use mettle_scenarios::settings::LONGEST_TTL;
use mettle_scenarios::settings::{Calls, KeyShape, OpWeights, Traffic, wide};
use mettle_scenarios::tape::StepPurpose;
use mettle_world::stream::{Stream, Streams};

pub use client_view::ClientView;
pub use custom::Own;
use follow_up::Previous;
use keys::KeyNames;
use lease::Holder;
#[cfg(madsim)]
pub(crate) use lease::NO_SUCH_LEASE;
pub(crate) use operation::RangeRpc;
pub use operation::{CallTimeout, LaneNumber, Operation, When};
pub use record_replay::{Source, Watches, WorkloadRecorder, check};
use values::ValueDraw;
pub use watch::{ExtraWatcher, Start, Stop, WatchPlan, Watcher};
pub use workload::{Turn, Workload, Workloads};

/// Minimum deadline for calls that use a shortened deadline (ns).
const SHORTEST_DEADLINE_NS: u64 = 5_000_000;

/// Maximum time after which a client abandons a call that it plans to abandon (ns).
const LONGEST_WAIT_NS: u64 = 100_000_000;

/// Generates the operations of one sequential client process (a lane).
#[derive(Debug)]
pub struct Generator {
    streams: Streams,
    lane: LaneNumber,
    ordinal: u64,
    traffic: Traffic,
    weights: OpWeights,
    edge_cases: bool,
    next_page: Option<RangeRequest>,
    /// Set if this lane only holds a lease.
    holder: Option<Holder>,
    /// The limits of the cluster's requests.
    limits: ClusterSettings,
    /// Set only with edge cases.
    previous: Option<Previous>,
}

impl Generator {
    /// Creates the generator for `lane`.
    pub fn new(streams: Streams, lane: LaneNumber, traffic: &Traffic) -> Generator {
        let (traffic, edge_cases) = (traffic.clone(), traffic.weights.edge_cases);
        let mut reads = streams.open("traffic-reader", lane.client.get().into(), 0);
        // Client 1 is never read-only, so that every run has a writer.
        let is_reader = lane.client.get() > 1 && reads.below(1000) < traffic.calls.readers_permille;
        let weights = &traffic.weights;
        let may_hold = lane.client.get() > 1 && !is_reader && weights.lease > 0;
        let is_holder = may_hold && reads.below(1000) < traffic.calls.holders_permille;
        let weights = if is_reader { weights.of_reader() } else { weights.clone() };
        let holder = is_holder.then(Holder::default);
        Generator {
            streams,
            lane,
            ordinal: 0,
            traffic,
            weights,
            edge_cases,
            next_page: None,
            holder,
            limits: ClusterSettings::default(),
            previous: None,
        }
    }

    /// Fits the requests to a cluster whose limits are not etcd's defaults.
    pub(crate) fn with_limits(self, limits: ClusterSettings) -> Generator {
        Generator { limits, ..self }
    }

    /// Returns the next page request if a paginated list is in progress, and a random operation otherwise.
    pub fn next_operation(&mut self, seen: &ClientView) -> Operation {
        self.ordinal += 1;
        let name = self.lane.step(self.ordinal);
        let patience = self.patience();
        let stream = self.streams.open("traffic", self.lane.entity(), self.ordinal);
        let mut draw = Draw {
            stream,
            keys: KeyNames::new(&self.traffic),
            seen,
            limits: self.limits,
            longest_ttl_s: self.traffic.longest_ttl_s,
            values: ValueDraw::new(self.streams, self.lane, self.ordinal, &self.traffic.values)
                .within(self.limits.max_request_bytes),
        };
        // A uniform distribution around the mean keeps every pause finite.
        let mut pause_ns =
            draw.stream.below(self.traffic.pace_ns.saturating_mul(2).saturating_add(1));
        let page = self.next_page.take();
        let (mut aim, mut request) = match (page, &self.holder) {
            (Some(page), _) => (StepPurpose::LaterPage, Request::Range(page)),
            (None, Some(holder)) => (StepPurpose::Answer, draw.hold(holder)),
            (None, None) => draw.request(&self.weights, self.edge_cases),
        };
        if self.edge_cases {
            if let Some(next) = self.previous.take().and_then(|it| draw.follow_up(it)) {
                (aim, request) = next;
                pause_ns /= 8;
            } else {
                draw.vary(&mut aim, &mut request);
            }
            self.previous = Some(Previous::new(aim, request.clone()));
        }
        Operation { name, member: None, when: When::After(pause_ns), request, patience, aim }
    }

    /// Processes the response to one of this lane's operations, to continue a paginated list or to hold a lease.
    pub fn hear(&mut self, operation: &Operation, answer: &Response) {
        if let Some(previous) = &mut self.previous {
            previous.on_response(answer);
        }
        if let Some(holder) = &mut self.holder {
            holder.hear(answer);
        }
        if let StepPurpose::FirstPage | StepPurpose::LaterPage = operation.aim {
            self.next_page = paging::next_page(&operation.request, answer);
        }
    }

    /// Draws the next call's deadline and whether to abandon it, from a separate random stream.
    fn patience(&self) -> CallTimeout {
        let mut patience = CallTimeout::of(self.traffic.deadline_ns);
        let Calls { hurried_permille, abandoned_permille, .. } = self.traffic.calls;
        if hurried_permille + abandoned_permille == 0 {
            return patience;
        }
        let mut stream = self.streams.open("traffic-patience", self.lane.entity(), self.ordinal);
        if stream.below(1000) < hurried_permille {
            patience.hurried = true;
            let usual_ns = patience.deadline_ns;
            patience.deadline_ns =
                spread(&mut stream, SHORTEST_DEADLINE_NS.min(usual_ns), usual_ns);
        }
        if stream.below(1000) < abandoned_permille {
            patience.abandoned_ns = Some(spread(&mut stream, 1, LONGEST_WAIT_NS));
        }
        patience
    }
}

/// Draws from `low..=high`, so that each power of two is equally likely.
fn spread(stream: &mut Stream, low: u64, high: u64) -> u64 {
    wide(low, high, |low, high| stream.between(low, high))
}

/// The context for generating one operation.
struct Draw<'a> {
    stream: Stream,
    keys: KeyNames,
    seen: &'a ClientView,
    longest_ttl_s: u64,
    limits: ClusterSettings,
    values: ValueDraw<'a>,
}

impl Draw<'_> {
    fn request(&mut self, weights: &OpWeights, edge_cases: bool) -> (StepPurpose, Request) {
        let choices = weights.in_order().map(u64::from);
        let mut at = self.stream.below(choices.iter().sum());
        let chosen = choices.into_iter().position(|weight| {
            let here = at < weight;
            at = at.saturating_sub(weight);
            here
        });
        let request = match chosen {
            // If all weights are zero, fall back to puts so that the run does something.
            None | Some(0) => Request::Put(self.put()),
            Some(1) => Request::Range(self.get()),
            Some(2) => Request::Range(self.range()),
            Some(3) => Request::Range(self.history()),
            Some(4) => Request::Range(RangeRequest { serializable: true, ..self.read(50) }),
            Some(5) => Request::DeleteRange(self.delete()),
            Some(6) => Request::DeleteRange(self.delete_range()),
            Some(7) => Request::Txn(self.txn()),
            Some(8) => Request::Txn(self.compare_and_swap()),
            Some(9) => Request::Txn(self.large_txn()),
            Some(10) => {
                let number = self.key_number();
                Request::DeleteRange(self.delete_of(self.keys.beneath(number)))
            }
            Some(11) => Request::DeleteRange(self.delete_of(Span::everything())),
            Some(12) => return (StepPurpose::FirstPage, Request::Range(self.first_page())),
            Some(13) if edge_cases => self.edge_case(),
            Some(13) => self.odd(),
            Some(14) => return (StepPurpose::Refusal, self.malformed()),
            Some(_) => self.lease(),
        };
        (StepPurpose::Answer, request)
    }

    /// Returns true with a probability of `share` percent.
    fn percent(&mut self, share: u64) -> bool {
        self.stream.below(100) < share
    }

    fn key_number(&mut self) -> u32 {
        self.keys.draw(&mut self.stream)
    }

    fn key(&mut self) -> Blob {
        let number = self.key_number();
        self.keys.name(number)
    }

    /// Draws a key range: a few adjacent keys, all keys from one key on, or all keys. With nested or binary key names
    /// it may also be a prefix range, all keys before one key, or a single key as a range.
    fn span(&mut self) -> Span {
        let first = self.key_number();
        let key = self.keys.name(first);
        let plain = self.keys.shape == KeyShape::Plain;
        match self.stream.below(10) {
            0 | 1 => KeyNames::prefix(),
            2 => Span { key, range_end: Blob::from(&[0u8]) },
            3 => Span::everything(),
            4 if !plain => self.keys.beneath(first),
            5 if !plain => Span { key: Blob::from(&[0u8]), range_end: key },
            6 if !plain => Span { range_end: [&key[..], &[0]].concat().into(), key },
            _ => {
                let width = 1 + self.stream.below(u64::from(self.keys.count).min(8)) as u32;
                Span { key, range_end: self.keys.name(first + width) }
            }
        }
    }
}

#[cfg(test)]
mod tests;
