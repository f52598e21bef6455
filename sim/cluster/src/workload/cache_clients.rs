//! The processes that use `mettle-client` as a controller does: cached reads, conditional writes, a local watch, an
//! informer and an election.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use mettle_client::{Cache, Change, Client, Error, Informer, KeyRange, Write};
use mettle_reports::timeline::Topic;
use mettle_scenarios::checks;
use mettle_scenarios::tape::Step;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use super::cache_epochs::Caches;
use super::{Tasks, Workload};
use crate::client::{CacheClient, ClientProcesses, RELAY, Route, cache_options};
use crate::context::RunContext;
use crate::generator::cache::{Operation, Source, draw};

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| run.spec.traffic.cache_clients > 0, start };

/// The steps that a lane has yet to begin. They outlast the process.
type Lane = Arc<Mutex<VecDeque<Step>>>;

/// The highest fence of any leader so far, by epoch.
#[derive(Default)]
struct Fences(Mutex<BTreeMap<usize, i64>>);

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    let relay = run.client(RELAY);
    Member::all(run.spec.members).for_each(|it| tasks.background(relay.beside().relay(it)));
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
            if let Ok(Operation::Lead { .. }) = Operation::of(&step) {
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

async fn operate(run: &RunContext, mut client: CacheClient, candidate: &Client, lane: Lane) {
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
                let Some(epoch) = run.model().open_epoch() else { continue };
                tokio::select! {
                    biased;
                    () = run.model().epoch_changes(Some(epoch)) => {}
                    _ = Box::pin(lead(run, candidate, (epoch, &name), hold_ms, resigns)) => {}
                }
            }
        }
    }
}

async fn lead(
    run: &RunContext,
    client: &Client,
    (epoch, name): (usize, &str),
    hold_ms: u16,
    resigns: bool,
) -> Result<(), Error> {
    let leader =
        client.campaign(&format!("!E/{epoch}"), name.to_owned(), Duration::from_secs(2)).await?;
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
    tokio::select! {
        biased;
        () = run.sleep(Duration::from_millis(hold_ms.into())) => {}
        () = leader.lost() => {}
    }
    write(Write::put(format!("!E/last{}", fence % 8), name.to_owned(), 0)).await;
    let text = format!("step {name} leads with fence {fence}");
    run.model().annotate(Topic::Lock, None, from_ns..run.now_ns(), text);
    if resigns { leader.resign().await } else { Ok(()) }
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
    run.violate(checks::INFORMER, reason);
}
