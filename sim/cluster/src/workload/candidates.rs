//! The candidates of an election of `mettle-client`, and the checks of what each believes about its leadership.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use mettle_checker::display::time;
use mettle_client::{Client, Error, Write};
use mettle_reports::timeline::Topic;
use mettle_scenarios::checks;

use crate::client::Renewals;
use crate::context::RunContext;

const TTL: Duration = Duration::from_secs(2);

/// The timer ticks that a leader gets to notice the end of its lease. Unlike a time, they stop while it is paused.
const TICKS_TO_NOTICE: u32 = 4;

/// What a candidate does once it leads.
#[derive(Clone, Copy)]
pub(super) struct Term {
    pub(super) hold: Duration,
    /// Whether it then resigns, or lets its lease expire.
    pub(super) resigns: bool,
    /// By how much each response to a renewal is later than the last.
    pub(super) slowdown_ns: u64,
}

/// The highest fence of any leader so far, by epoch.
#[derive(Default)]
struct Fences(Mutex<BTreeMap<usize, i64>>);

/// Takes part in the election of the current epoch, until that ends.
pub(super) async fn campaign(run: &RunContext, client: &Client, name: &str, term: Term) {
    let Some(epoch) = run.model().open_epoch() else { return };
    run.model().shared(Renewals::default).expect(name, term.slowdown_ns);
    tokio::select! {
        biased;
        () = run.model().epoch_changes(Some(epoch)) => {}
        _ = Box::pin(lead(run, client, epoch, name, term)) => {}
    }
}

async fn lead(
    run: &RunContext,
    client: &Client,
    epoch: usize,
    name: &str,
    term: Term,
) -> Result<(), Error> {
    let leader = client.campaign(&format!("!E/{epoch}"), name.to_owned(), TTL).await?;
    let (fence, fences, from_ns) =
        (leader.fence(), run.model().shared(Fences::default), run.now_ns());
    let write = async |write| {
        let highest = {
            let mut fences = fences.0.lock().expect("no holder panics");
            *fences.entry(epoch).and_modify(|it| *it = fence.max(*it)).or_insert(fence)
        };
        run.count_case(checks::ELECTION_EXCLUSIVE);
        if leader.write(write).await.is_ok() && highest > fence {
            let reason = format!(
                "an election had two leaders: step {name} wrote under fence {fence} after one with fence {highest} had won"
            );
            run.violate(checks::ELECTION_EXCLUSIVE, reason);
        }
    };
    write(Write::put(format!("!E/first{}", fence % 8), name.to_owned(), 0)).await;
    run.count_case(checks::CLIENT_LEASE);
    tokio::select! {
        biased;
        () = run.sleep(term.hold) => {}
        () = leader.lost() => {}
        promised_ns = promise_ends(run, name) => {
            let promised = time(promised_ns);
            let reason = format!(
                "the leader of step {name} still trusts its lease, which its last renewal promised only until {promised}"
            );
            run.violate(checks::CLIENT_LEASE, reason);
        }
    }
    write(Write::put(format!("!E/last{}", fence % 8), name.to_owned(), 0)).await;
    let text = format!("step {name} leads with fence {fence}");
    run.model().annotate(Topic::Lock, None, from_ns..run.now_ns(), text);
    if term.resigns { leader.resign().await } else { Ok(()) }
}

/// Completes once a candidate must have noticed that its lease may have expired. Returns the end of the promise (ns).
async fn promise_ends(run: &RunContext, name: &str) -> u64 {
    let renewals = run.model().shared(Renewals::default);
    loop {
        let promised_ns = renewals.promised_ns(name);
        run.sleep_ns(promised_ns.saturating_sub(run.now_ns())).await;
        for _ in 0..TICKS_TO_NOTICE {
            run.sleep(Duration::from_millis(1)).await;
        }
        if renewals.promised_ns(name) == promised_ns {
            return promised_ns;
        }
    }
}
