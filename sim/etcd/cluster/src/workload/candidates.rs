//! The candidates of an election of `mettle-client`, and the checks of what each believes about its leadership.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use mettle_checker::display::time;
use mettle_client::{Client, Error, Write};
use mettle_reports::timeline::Topic;
use mettle_scenarios::checks;
use mettle_scenarios::time::MILLISECOND;

use crate::client::{ClientEnv, Renewals};
use crate::context::RunContext;

const TTL: Duration = Duration::from_secs(2);

/// The timer ticks that a leader gets to notice the end of its lease. Unlike a time, they stop while it is paused.
const TICKS_TO_NOTICE: u32 = 4;

/// How often a candidate's clock is compared with the true time.
const CLOCK_POLL: Duration = Duration::from_millis(250);

/// A client that takes part in elections.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) client: Client,
    pub(super) env: ClientEnv,
}

/// The time that a candidate's clock has lost. No library can notice the end of a promise sooner than its clock does.
struct Lag<'a> {
    env: &'a ClientEnv,
    last: Mutex<Reading>,
}

struct Reading {
    true_ns: u64,
    own: Instant,
    lost_ns: u64,
}

impl Lag<'_> {
    fn new(env: &ClientEnv) -> Lag<'_> {
        let first = Reading { true_ns: (env.now_ns)(), own: env.clock.now(), lost_ns: 0 };
        Lag { env, last: first.into() }
    }

    fn lost_ns(&self) -> u64 {
        let mut last = self.last.lock().expect("no holder panics");
        let true_ns = (self.env.now_ns)();
        let own = self.env.clock.now();
        let lost_ns = (true_ns - last.true_ns).saturating_sub((own - last.own).as_nanos() as u64);
        *last = Reading { true_ns, own, lost_ns: last.lost_ns + lost_ns };
        last.lost_ns
    }
}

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
pub(super) async fn campaign(run: &RunContext, candidate: &Candidate, name: &str, term: Term) {
    let Some(epoch) = run.model().open_epoch() else { return };
    run.model().shared(Renewals::default).expect(name, term.slowdown_ns);
    let lag = Lag::new(&candidate.env);
    // A clock that is fast later must not hide that it was slow.
    let read_clock = async {
        loop {
            run.sleep(CLOCK_POLL).await;
            lag.lost_ns();
        }
    };
    tokio::select! {
        biased;
        () = run.model().epoch_changes(Some(epoch)) => {}
        _ = Box::pin(lead(run, &candidate.client, &lag, epoch, name, term)) => {}
        () = read_clock => {}
    }
}

async fn lead(
    run: &RunContext,
    client: &Client,
    lag: &Lag<'_>,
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
            run.violate(checks::ELECTION_EXCLUSIVE, [], reason);
        }
    };
    write(Write::put(format!("!E/first{}", fence % 8), name.to_owned(), 0)).await;
    run.count_case(checks::CLIENT_LEASE);
    tokio::select! {
        biased;
        () = run.sleep(term.hold) => {}
        () = leader.lost() => {}
        promised_ns = promise_ends(run, lag, name) => {
            let promised = time(promised_ns);
            let reason = format!(
                "the leader of step {name} still trusts its lease, which its last renewal promised only until {promised}"
            );
            run.violate(checks::CLIENT_LEASE, [], reason);
        }
    }
    write(Write::put(format!("!E/last{}", fence % 8), name.to_owned(), 0)).await;
    let text = format!("step {name} leads with fence {fence}");
    run.model().annotate(Topic::Lock, None, from_ns..run.now_ns(), text);
    if term.resigns { leader.resign().await } else { Ok(()) }
}

/// Completes once a candidate must have noticed that its lease may have expired. Returns the end of the promise (ns).
async fn promise_ends(run: &RunContext, lag: &Lag<'_>, name: &str) -> u64 {
    let renewals = run.model().shared(Renewals::default);
    loop {
        let promised_ns = renewals.promised_ns(name);
        while let left_ns @ 1.. = (promised_ns + lag.lost_ns()).saturating_sub(run.now_ns()) {
            run.sleep_ns(left_ns.max(MILLISECOND)).await;
        }
        for _ in 0..TICKS_TO_NOTICE {
            lag.env.clock.sleep(Duration::from_millis(1)).await;
        }
        if renewals.promised_ns(name) == promised_ns {
            return promised_ns;
        }
    }
}
