//! A watch cache: an in-memory copy of a key range, which one watch keeps current.
//!
//! `follow` maintains the copy, `store` holds it with its recent changes, and `watcher` reads those changes.
//! `continuity` detects a restored cluster.

mod continuity;
mod follow;
mod store;
mod version;
mod watcher;

use std::sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard};
use std::time::Duration;

use bytes::Bytes;
use mettle_api::etcdserverpb::ResponseHeader;
use mettle_platform::timeout;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use crate::client::Resend;
use crate::kv::{kv, revision, revision_request};
use crate::{Client, Endpoint, Error, KeyRange, KeyValue, Listing, Read};
use continuity::{Connection, Written};
use store::{Link, Store};
pub use watcher::{Batch, Watcher};

/// Interval between progress requests while a read waits for the cache.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// A cache's limits and timeouts.
#[derive(Clone, Copy, Debug)]
pub struct CacheOptions {
    /// Maximum size of the cached keys and values, in bytes. Above it the cache is unusable. Default: 1 GiB.
    pub bytes_max: usize,
    /// Size of the recent changes that watchers read, in bytes. Default: 16 MiB.
    pub history_bytes: usize,
    /// Time that a consistent read waits for the cache before it goes to the server. Default: 3 s.
    pub catch_up_timeout: Duration,
    /// Interval between checks that the watched member has a quorum and still grants access. Default: 5 s.
    pub probe_interval: Duration,
}

impl Default for CacheOptions {
    fn default() -> CacheOptions {
        CacheOptions {
            bytes_max: 1 << 30,
            history_bytes: 16 << 20,
            catch_up_timeout: Duration::from_secs(3),
            probe_interval: Duration::from_secs(5),
        }
    }
}

/// How recent the result of a read from a cache must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The result includes every write that completed before the read. This costs the server one small request.
    Linearizable,
    /// The result is the state at some earlier revision. This needs no request, and works while disconnected.
    Serializable,
}

/// How far a cache has got. Unlike its revision, this never decreases, even across a restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    generation: u64,
    revision: i64,
}

/// An in-memory copy of a key range. Clones share it, and it stops following the cluster when the last is dropped.
#[derive(Clone)]
pub struct Cache {
    shared: Arc<Shared>,
    _task: Arc<AbortOnDrop>,
}

struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct Shared {
    client: Client,
    range: KeyRange,
    options: CacheOptions,
    store: RwLock<Store>,
    changed: watch::Sender<()>,
    wants_progress: Notify,
    written: Mutex<Written>,
}

impl Shared {
    fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock().expect("lock poisoned")
    }

    fn store(&self) -> RwLockReadGuard<'_, Store> {
        self.store.read().expect("lock poisoned")
    }

    /// Changes the store, and wakes the readers that wait for it.
    fn update<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        let result = change(&mut self.store.write().expect("lock poisoned"));
        self.changed.send_replace(());
        result
    }
}

impl Cache {
    /// Starts to mirror `range`, in a task of the current runtime.
    pub fn new(client: Client, range: KeyRange, options: CacheOptions) -> Cache {
        let (store, changed) = (RwLock::new(Store::new(options)), watch::Sender::new(()));
        let shared = Arc::new(Shared {
            client,
            range,
            options,
            store,
            changed,
            wants_progress: Notify::new(),
            written: Mutex::default(),
        });
        let task = tokio::spawn(follow::run(Arc::clone(&shared)));
        Cache { shared, _task: Arc::new(AbortOnDrop(task)) }
    }

    /// Returns the cached range.
    pub fn range(&self) -> &KeyRange {
        &self.shared.range
    }

    /// Returns whether the cache is receiving the cluster's changes.
    pub fn is_connected(&self) -> bool {
        self.shared.store().link != Link::Down
    }

    /// Returns a receiver that is notified of every change of the cache, including its connection.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.shared.changed.subscribe()
    }

    /// Waits until the cache is loaded and connected, for as long as the cluster is unreachable.
    ///
    /// # Errors
    /// If access is denied or the keys are too large. The cache keeps trying.
    pub async fn ready(&self) -> Result<(), Error> {
        self.wait_until(|store| match &store.unusable {
            None => (store.link != Link::Down).then_some(Ok(())),
            Some(Error::NotLoaded) => None,
            Some(error) => Some(Err(error.clone())),
        })
        .await
    }

    /// Reads one key.
    pub async fn get(
        &self,
        key: impl Into<Bytes>,
        consistency: Consistency,
    ) -> Result<Read<Option<KeyValue>>, Error> {
        let Read { mut value, revision } = self.list(KeyRange::key(key), consistency).await?;
        Ok(Read { value: value.pop(), revision })
    }

    /// Reads all keys in `range`. A linearizable read goes to the server if the cache cannot serve it.
    pub async fn list(&self, range: KeyRange, consistency: Consistency) -> Result<Listing, Error> {
        let cached = self.read(&range, consistency, |kvs| kvs.cloned().collect()).await?;
        match cached {
            Some(listing) => Ok(listing),
            None => self.shared.client.list(range).await,
        }
    }

    /// Counts the keys in `range`.
    pub async fn count(
        &self,
        range: KeyRange,
        consistency: Consistency,
    ) -> Result<Read<u64>, Error> {
        match self.read(&range, consistency, |kvs| kvs.count() as u64).await? {
            Some(count) => Ok(count),
            None => self.shared.client.count(range).await,
        }
    }

    /// Passes the cached keys of `range` to `visit`, which holds up the cache while it runs. The header has the cache's
    /// revision and the ids of the watched member.
    pub fn scan<T>(
        &self,
        range: &KeyRange,
        visit: impl FnOnce(&mut dyn Iterator<Item = &KeyValue>) -> T,
    ) -> Result<(ResponseHeader, T), Error> {
        let store = self.usable(range)?;
        Ok((store.header, visit(&mut store.range(range))))
    }

    /// Returns a header with the cache's revision and the ids of the watched member.
    pub fn header(&self) -> ResponseHeader {
        self.shared.store().header
    }

    /// Returns the number of cached keys.
    pub fn key_count(&self) -> usize {
        self.shared.store().kvs.len()
    }

    /// Returns the cache's position.
    pub fn position(&self) -> Position {
        let store = self.shared.store();
        Position { generation: store.generation, revision: store.header.revision }
    }

    /// Returns how often the cache has found the cluster restored or replaced. Each time, earlier revisions lose their
    /// meaning.
    pub fn restores(&self) -> u64 {
        self.shared.store().restores
    }

    /// Records the revision of an acknowledged write, for [`Cache::written`].
    pub fn record_write(&self, revision: i64) {
        self.shared.written().record(revision);
    }

    /// Returns the revision to [`reach`](Cache::reach) in order to read all recorded writes. A restore lowers it.
    pub fn written(&self) -> i64 {
        self.shared.written().get()
    }

    /// Returns whether the progress notifications of the member `id` are known never to overtake its events.
    pub async fn trusts_progress_of(&self, id: u64) -> bool {
        let watched =
            Some(self.shared.store()).filter(|it| it.header.member_id == id).map(|it| it.link);
        if let Some(link) = watched {
            return link == Link::EventsAndProgress;
        }
        let Ok(endpoint) = self.shared.client.endpoint().await else { return false };
        follow::has_ordered_progress(&self.shared, &endpoint, id).await.unwrap_or(false)
    }

    /// Waits until the cache has reached `revision`. Returns `false` if it is disconnected or takes too long.
    pub async fn reach(&self, revision: i64) -> bool {
        let Shared { client, options, wants_progress, .. } = &*self.shared;
        let reached = self.wait_until(|store| match store.link {
            _ if store.header.revision >= revision => Some(true),
            Link::Down => Some(false),
            // Without progress notifications, only a change of a cached key advances the revision.
            Link::Events if !self.has_all_keys() => Some(false),
            Link::Events | Link::EventsAndProgress => None,
        });
        let ask = async {
            loop {
                wants_progress.notify_one();
                client.clock.sleep(PROGRESS_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            reached = timeout(&*client.clock, options.catch_up_timeout, reached) => reached.unwrap_or(false),
            never = ask => never,
        }
    }

    /// Advances the cache's revision past changes of other keys, if the watched member responds promptly.
    pub async fn refresh(&self) {
        if !self.has_all_keys() && self.shared.store().link == Link::EventsAndProgress {
            self.watch_responds().await;
        }
    }

    /// Requests a progress notification, and returns whether one arrives promptly.
    async fn watch_responds(&self) -> bool {
        let before = self.shared.store().progress_count;
        self.shared.wants_progress.notify_one();
        let answered = self.wait_until(|store| (store.progress_count > before).then_some(()));
        timeout(&*self.shared.client.clock, PROGRESS_INTERVAL, answered).await.is_ok()
    }

    fn has_all_keys(&self) -> bool {
        self.shared.range == KeyRange::prefix("")
    }

    fn usable(&self, range: &KeyRange) -> Result<RwLockReadGuard<'_, Store>, Error> {
        if !self.shared.range.covers(range) {
            return Err(Error::NotCached);
        }
        let store = self.shared.store();
        store.unusable.clone().map_or(Ok(store), Err)
    }

    /// Reads from memory. Returns `None` if the read must go to the server.
    async fn read<T>(
        &self,
        range: &KeyRange,
        consistency: Consistency,
        visit: impl FnOnce(&mut dyn Iterator<Item = &KeyValue>) -> T,
    ) -> Result<Option<Read<T>>, Error> {
        let required = match consistency {
            Consistency::Serializable => 0,
            Consistency::Linearizable => match self.catch_up(range).await? {
                Some(revision) => revision,
                None => return Ok(None),
            },
        };
        match self.scan(range, visit) {
            Ok((ResponseHeader { revision, .. }, value)) if revision >= required => {
                Ok(Some(Read { value, revision }))
            }
            Err(error) if consistency == Consistency::Serializable => Err(error),
            _ => Ok(None),
        }
    }

    /// Brings the cache up to the cluster's current revision, and returns that revision.
    async fn catch_up(&self, range: &KeyRange) -> Result<Option<i64>, Error> {
        let usable = self.usable(range).ok().filter(|store| store.link == Link::EventsAndProgress);
        let Some(before) = usable.map(|store| store.header.revision) else { return Ok(None) };
        let send = |endpoint: Endpoint, request| async move {
            let response = kv(endpoint.clone()).range(request).await?;
            let connection = Connection::of(&endpoint, &response);
            Ok(response.map(|it| (revision(it.header), connection)))
        };
        let request = revision_request(self.shared.range.key.clone());
        let (current, connection) = self.shared.client.call(Resend::Safe, request, send).await?;
        if planted!("cache_read_skips_wait") {
            return Ok(Some(before));
        }
        // A revision from another connection may be that of a restored cluster, unless the watch is still alive.
        let is_watched = self.shared.store().connection == Some(connection);
        let is_comparable = before <= current && (is_watched || self.watch_responds().await);
        Ok((is_comparable && self.reach(current).await).then_some(current))
    }

    async fn wait_until<T>(&self, check: impl Fn(&Store) -> Option<T>) -> T {
        let mut changes = self.changes();
        loop {
            let found = check(&self.shared.store());
            if let Some(found) = found {
                return found;
            }
            changes.changed().await.expect("this cache holds the sender");
        }
    }
}
