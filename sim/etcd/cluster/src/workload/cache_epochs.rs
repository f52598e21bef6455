//! Follows the watch caches into each new epoch. Their reads and watches are checked once all have noticed it.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_checker::history::{RangeRequest, Request, Response};
use mettle_client::{Cache, KeyRange};
use mettle_observe::model::Impairment;
use mettle_reports::timeline::Topic;
use mettle_scenarios::checks;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::net::{LinkFault, Reset};
use mettle_world::stream::FaultId;

use super::Workload;
use crate::client::{CacheClient, Client, ClientProcesses, Route, cache_options, watch_request};
use crate::context::RunContext;
use crate::generator::{build, cache::Source};

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| run.spec.traffic.cache_clients + run.spec.traffic.calls.proxy_permille > 0,
    start: |run, tasks| {
        tasks.background(run.each_epoch(notice));
        tasks.background(return_late(run.clone()));
    },
};

const POLL: Duration = Duration::from_millis(100);
/// A key that every cache holds.
const KEY: &str = "k000.epoch";

/// The latest cache of each cache client.
#[derive(Default)]
pub(super) struct Caches(Mutex<BTreeMap<ClientNumber, Cache>>);

impl Caches {
    pub(super) fn register(run: &RunContext, number: ClientNumber, cache: Cache) {
        let caches = run.model().shared(Caches::default);
        caches.0.lock().expect("no holder panics").insert(number, cache);
    }
}

/// Writes until every cache has received a write of this epoch. The converge phase limits the time for that.
async fn notice(run: RunContext) {
    let (model, from_ns) = (run.model(), run.now_ns());
    if model.awaits_caches() {
        let mut behind = ClientProcesses::of(model).numbers();
        let direct = run.client(ClientNumber::auxiliary(51));
        let mut clients = (direct.beside().through_proxy(), direct);
        for turn in 0.. {
            let at = model.serving().into_iter().cycle().nth(turn).unwrap_or(Member::first());
            Box::pin(probe(&run, &mut clients, at, &mut behind)).await;
            if behind.is_empty() {
                break;
            }
            run.sleep(POLL).await;
        }
        let now_ns = run.now_ns();
        model.update_epoch(|it| it.caches_ns = Some(now_ns));
        let text = "a cache may serve the previous epoch".to_owned();
        model.annotate(Topic::Proxy, None, from_ns..now_ns, text);
    }
    std::future::pending::<()>().await;
}

/// Makes one write, and removes the processes from `behind` that show it.
async fn probe(
    run: &RunContext,
    (proxy, direct): &mut (Client, Client),
    at: Member,
    behind: &mut Vec<ClientNumber>,
) -> Option<()> {
    let (limit_ns, has_proxy) =
        (run.spec.service.latency_ns, behind.contains(&ClientNumber::PROXY));
    let metric = "mettle_proxy_cache_revision";
    let before = if has_proxy { proxy.metric(at, metric).await? } else { i64::MAX };
    let start = if has_proxy { watch_start(proxy, at, limit_ns).await } else { None };
    let value = format!("epoch.{}", direct.now_ns());
    let put = build::put(KEY.into(), value.clone().into());
    let revision =
        direct.call(at, Request::Put(put), 2 * limit_ns).await.response()?.header()?.revision;
    if let Some(start) = start {
        let reason = format!(
            "a new watcher of the proxy misses events: it starts at revision {start}, but a later write has revision {revision}"
        );
        run.verify(checks::PROXY_WATCH_START, [], start <= revision, reason);
    }
    direct.pause(run.spec.service.usual_latency_ns).await;
    for (number, cache) in &*run.model().shared(Caches::default).0.lock().expect("no holder panics")
    {
        if let Ok((_, true)) =
            cache.scan(&KeyRange::key(KEY), |kvs| kvs.next().is_some_and(|it| it.value == value))
        {
            behind.retain(|it| it != number);
        }
    }
    // The read alone could have been forwarded, and the revision alone could be of the previous epoch.
    (before < revision && revision <= proxy.metric(at, metric).await?).then_some(())?;
    let get = RangeRequest { serializable: true, ..build::get(KEY.into()) };
    if let Response::Range(read) =
        proxy.call(at, Request::Range(get), 4 * limit_ns).await.response()?
        && *read.kvs.first()?.value == *value.as_bytes()
    {
        behind.retain(|it| *it != ClientNumber::PROXY);
    }
    Some(())
}

/// Returns the first revision of a watcher that starts now. It must be right even before the cache notices the epoch.
async fn watch_start(proxy: &Client, at: Member, limit_ns: u64) -> Option<i64> {
    let request = tokio_stream::once(watch_request(KEY, ""));
    let mut responses = WatchClient::new(proxy.converted(at)).watch(request).await.ok()?;
    let created =
        proxy.first(responses.get_mut(), limit_ns).await.ok().filter(|it| !it.canceled)?;
    Some(created.header?.revision + 1)
}

/// Runs a cache that is offline from the end of an epoch until the next has reached its revision, so that only the keys
/// show the difference. It starts with the operator's first action.
async fn return_late(run: RunContext) {
    let (model, net, number, id) =
        (run.model(), &run.environment.net, ClientNumber::auxiliary(52), FaultId(u32::MAX));
    while !model.is_any_impaired(&[Impairment::Maintained], 0) {
        run.sleep(POLL).await;
    }
    let (env, mut stream) =
        (run.client_env(number), run.environment.streams.open("late cache", 0, 0));
    let library = Route::Direct.connect(&env, &run.spec, run.capabilities(), model, &mut stream);
    let cache = Cache::new(library.clone(), KeyRange::prefix(""), cache_options(&env, &mut stream));
    let mut client = CacheClient::new(env, number, run.recorder.clone(), library, cache.clone());
    loop {
        if let open @ Some(_) = model.open_epoch() {
            model.epoch_changes(open).await;
        }
        for member in Member::all(run.spec.members).map(Host::Member) {
            net.reset(id, Host::Client(number), member, Reset::Both);
            net.inject(id, Host::Client(number), member, LinkFault::Cut);
        }
        while model.open_epoch().is_none()
            || run.recorder.revision() < cache.header().revision
            || cache.is_connected()
        {
            run.sleep(POLL).await;
        }
        net.heal(id);
        if cache.ready().await.is_ok() {
            Box::pin(client.list(None, Source::Linearizable)).await;
        }
    }
}
