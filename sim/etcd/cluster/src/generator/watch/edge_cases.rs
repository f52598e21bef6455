//! Adds edge cases to a watch stream: related ranges, ids that are reused at once, and clients that vanish early.

use mettle_checker::history::{Blob, WatchCreateRequest};
use mettle_scenarios::time::MILLISECOND;
use mettle_world::stream::Stream;

use super::super::neighbourhood::Neighbourhood;
use super::{ExtraWatcher, Span, Start, WatchPlan, Watcher, spread};

/// The ids that successive watchers share. The server assigns the small ones too.
const REUSED_IDS: [i64; 5] = [1, 2, 77, -2, i64::MAX];

/// Starts next to the compact revision and the current one.
const STARTS: [Start; 5] =
    [Start::Stale(999), Start::Compacted, Start::Past(999), Start::Past(1000), Start::Future(1)];

impl Watcher {
    pub(super) fn add_edge_cases(&self, plan: &mut WatchPlan, stream: &mut Stream) {
        if stream.below(3) == 0 {
            self.reuse_an_id(plan, stream);
        }
        if stream.below(2) == 0 {
            let near = Neighbourhood::draw(self.keys, stream);
            vary(&mut plan.request, &mut plan.start, near, stream);
            for watcher in &mut plan.beside {
                vary(&mut watcher.request, &mut watcher.start, near, stream);
            }
        }
        // Each of these follows a create or cancel request closely.
        let steps = plan.beside.iter().flat_map(|it| [Some(it.after_ns), it.cancel_after_ns]);
        let steps: Vec<u64> = steps.flatten().chain([0]).collect();
        let at_ns = steps[stream.below(steps.len() as u64) as usize]
            + spread(stream, 100_000, 20 * MILLISECOND);
        match (stream.below(6), &mut plan.stops_reading) {
            (0, _) => plan.listen_ns = at_ns,
            (1 | 2, Some(stop)) => stop.after_ns = at_ns,
            (3, _) if self.traffic.progress_every_ns > 0 => {
                plan.progress_ns.push(at_ns);
                plan.progress_ns.sort_unstable();
            }
            _ => {}
        }
    }

    /// Adds watchers with one id. Each is created right behind the request that cancels its predecessor, which may
    /// still be catching up.
    fn reuse_an_id(&self, plan: &mut WatchPlan, stream: &mut Stream) {
        let watch_id = REUSED_IDS[stream.below(REUSED_IDS.len() as u64) as usize];
        let mut after_ns = stream.below(plan.listen_ns / 2);
        for successors in (0..stream.between(2, 4)).rev() {
            let request = WatchCreateRequest { watch_id, ..self.request(stream) };
            let end_ns = after_ns + spread(stream, 2 * MILLISECOND, 100 * MILLISECOND);
            let (start, cancel_after_ns) =
                (Start::draw(stream), (successors > 0).then_some(end_ns));
            plan.beside.push(ExtraWatcher { request, start, after_ns, cancel_after_ns });
            after_ns = end_ns;
        }
    }
}

fn vary(
    request: &mut WatchCreateRequest,
    start: &mut Start,
    near: Neighbourhood,
    stream: &mut Stream,
) {
    if stream.below(4) > 0 {
        Span { key: request.key, range_end: request.range_end } = near.span(stream);
    }
    match stream.below(12) {
        // A missing key stands for the smallest one.
        0 if !request.range_end.is_empty() => request.key = Blob::default(),
        1 => request.filters.extend_from_within(..),
        2..=5 => *start = STARTS[stream.below(STARTS.len() as u64) as usize],
        _ => {}
    }
}
