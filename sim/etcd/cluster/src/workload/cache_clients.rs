//! The processes that use `mettle-client` as a controller does: cached reads, conditional writes, a local watch, an
//! informer and an election.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use mettle_client::{Cache, Change, Informer, KeyRange};
use mettle_scenarios::checks;
use mettle_scenarios::tape::Step;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use super::cache_epochs::Caches;
use super::candidates::{Candidate, Term, campaign};
use super::{Tasks, Workload};
use crate::client::{CacheClient, ClientProcesses, RELAY, Renewals, Route, cache_options};
use crate::context::RunContext;
use crate::generator::cache::{Operation, Source, draw};

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| run.spec.traffic.cache_clients > 0, start };

/// The steps that a lane has yet to begin. They outlast the process.
type Lane = Arc<Mutex<VecDeque<Step>>>;

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    let relay = run.client(RELAY);
    for member in Member::all(run.spec.members) {
        tasks.background(relay.beside().relay(member, run.model().shared(Renewals::default)));
    }
    // A script for the other clients leaves these to draw their own steps.
    let tape = run.spec.tape().filter(|it| it.steps.iter().any(Step::is_cache));
    for (index, client) in (0..run.spec.traffic.cache_clients as u16).zip(Step::CACHE_CLIENTS) {
        let is_own = |it: &&Step| it.is_cache() && it.name.client == client;
        let steps = match tape {
            Some(tape) => tape.steps.iter().filter(is_own).cloned().collect(),
            None => draw(&run.spec, run.environment.streams, client),
        };
        let mut lanes = BTreeMap::<_, Lane>::new();
        for step in steps {
            if let Ok(Operation::Lead { .. } | Operation::LeadUntilLost { .. }) =
                Operation::of(&step)
            {
                run.model().reserve_keys();
            }
            run.workload_recorder.called(Some(step.clone()), Member::first());
            let lane = lanes.entry(step.name.lane).or_default();
            lane.lock().expect("no holder panics").push_back(step);
        }
        let (own, number) = (run.clone(), ClientNumber::with_cache(index));
        let main = move || process(own.clone(), number, lanes.values().cloned().collect()).boxed();
        ClientProcesses::of(run.model()).start(&run.environment.net, number, main);
    }
}

async fn process(run: RunContext, number: ClientNumber, lanes: Vec<Lane>) {
    let env = run.client_env(number);
    let mut stream = run.environment.streams.open("cache client", number.get().into(), 0);
    let [library, candidate] = [Route::Direct, Route::Relayed]
        .map(|route| route.connect(&env, &run.spec, run.capabilities(), run.model(), &mut stream));
    // A cache of fewer keys needs progress notifications to learn the current revision.
    let range = KeyRange::prefix(["", "k", "k000"][stream.below(3) as usize]);
    let cache = Cache::new(library.clone(), range, cache_options(&env, &mut stream));
    let candidate = Candidate { client: candidate, env: env.clone() };
    let client = CacheClient::new(env, number, run.recorder.clone(), library, cache.clone());
    Caches::register(&run, number, cache.clone());
    for lane in lanes {
        let (run, client, candidate) = (run.clone(), client.beside(), candidate.clone());
        tokio::spawn(async move {
            // The library must not retry a write during the converge phase.
            tokio::select! {
                biased;
                () = run.sleep_until(u64::MAX) => {}
                () = Box::pin(operate(&run, client, &candidate, lane)) => {}
            }
        });
    }
    tokio::spawn(run.each_epoch(move |run| watch(run, client.beside())));
    inform(&run, number, &cache).await;
}

async fn operate(run: &RunContext, mut client: CacheClient, candidate: &Candidate, lane: Lane) {
    let lane = || lane.lock().expect("no holder panics");
    loop {
        let Some(step) = lane().front().cloned() else { return };
        run.sleep_until(step.at_ns).await;
        lane().pop_front();
        run.model().begin_operation(step.name);
        let name = step.name.to_string();
        match Operation::of(&step).expect("the recorded workload was validated") {
            Operation::List(from) => drop(client.list(None, from).await),
            Operation::Update { key, from, deletes } => {
                let key = KeyRange::key(format!("k{key:04}"));
                let Some(read) = client.list(Some(key.clone()), from).await else { continue };
                let expected = read.value.first().map_or(0, |kv| kv.mod_revision);
                client.write(key.key, (!deletes).then_some(name), expected).await;
            }
            Operation::Lead { hold_ms, resigns } => {
                let hold = Duration::from_millis(hold_ms.into());
                campaign(run, candidate, &name, Term { hold, resigns, slowdown_ns: 0 }).await;
            }
            Operation::LeadUntilLost { slowdown_ms } => {
                let slowdown_ns = u64::from(slowdown_ms) * MILLISECOND;
                let term = Term { hold: Duration::from_mins(1), resigns: true, slowdown_ns };
                campaign(run, candidate, &name, term).await;
            }
        }
    }
}

async fn watch(run: RunContext, mut client: CacheClient) {
    if run.model().caches_are_current().await > 0 {
        Box::pin(client.list(None, Source::Serializable)).await;
    }
    loop {
        client.watch().await;
        run.sleep(Duration::from_millis(50)).await;
    }
}

/// Rebuilds the keys from an informer, slowly enough to fall behind a short history, and compares them with the cache.
async fn inform(run: &RunContext, number: ClientNumber, cache: &Cache) {
    let (mut informer, mut known, mut is_right) = (Informer::new(cache), BTreeMap::new(), true);
    while is_right {
        while let Some(Ok(change)) = informer.next().now_or_never() {
            is_right &= match change {
                Change::Added(new) => known.insert(new.key.clone(), new).is_none(),
                Change::Updated { old, new } => known.insert(new.key.clone(), new) == Some(old),
                Change::Deleted(old) => known.remove(&old.key) == Some(old),
            };
        }
        if cache.is_connected()
            && let Ok((_, is_equal)) = cache.scan(cache.range(), |kvs| kvs.eq(known.values()))
        {
            run.count_case(checks::INFORMER);
            is_right &= is_equal;
        }
        run.recorder.cached(number, cache.header().revision);
        run.sleep(Duration::from_millis(300)).await;
    }
    let reason =
        format!("an informer's changes do not add up to the keys in the cache of {number}");
    run.violate(checks::INFORMER, [], reason);
}
