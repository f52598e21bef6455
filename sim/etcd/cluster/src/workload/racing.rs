//! Holds a request until an event of the run, so that the two race.
//!
//! A stale read needs a request just after a write, and many other bugs need one in the middle of an election, a
//! snapshot or a compaction. These windows last a few milliseconds, so a request at a random time seldom hits one.

use mettle_observe::wait::RunEvent;
use mettle_world::stream::Stream;

use crate::client::Client;
use crate::context::RunContext;

/// With the chance `racing_permille`, waits for an acknowledged write or a rare event, but no longer than `pace`.
///
/// A recorded workload has the times before this wait. It replays exactly, because `stream` is keyed by the request.
pub(super) async fn hold(run: &RunContext, client: &Client, stream: impl FnOnce() -> Stream) {
    let traffic = &run.spec.traffic;
    if traffic.calls.racing_permille == 0 {
        return;
    }
    let mut stream = stream();
    if stream.below(1000) >= traffic.calls.racing_permille {
        return;
    }
    let event = if stream.below(2) == 0 { RunEvent::Written } else { RunEvent::Rare };
    tokio::select! {
        biased;
        _ = run.observer.wait_for(event) => {}
        () = client.pause(traffic.pace_ns) => {}
    }
}
