//! Reads, watchers and an informer on a cache whose watch lags behind each write, and at times breaks.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::join;
use mettle_api::etcdserverpb as pb;
use mettle_client::Consistency::{Linearizable, Serializable};
use mettle_client::{
    Cache, CacheOptions, Change, Client, Error, Informer, KeyRange, KeyValue, Watcher,
};
use mettle_scenarios::checks;

use crate::phase::epilogue::baseline;
use crate::phase::epilogue::keys::{self, Keys, PREFIXES, contains, covers};
use crate::phase::epilogue::rig::{Checked, Rig, ensure};
use crate::show::Show as _;

const STEPS: usize = 16;
/// Above the size of all keys, and below that of all their versions.
const BYTES_MAX: usize = 1500;

struct Session<'r> {
    rig: &'r Rig,
    keys: Keys,
    client: Client,
    cache: Cache,
    /// Each watcher with its range and the revision from which events are due.
    watchers: Vec<(Watcher, KeyRange, i64)>,
    /// A watcher from this revision on cannot be behind the cache's history.
    kept_from: i64,
    informer: Informer,
    informed: BTreeMap<Bytes, KeyValue>,
}

pub(in crate::phase::epilogue) async fn run(rig: &Rig) -> Checked {
    let (keys, client) = (Keys::new(b"~c/", b"~c0", false), rig.library());
    let history_bytes = rig.pick(&[0, 600, 1 << 20, 1 << 20]);
    // Without probes, the tap sees only the requests that the session causes.
    let options = CacheOptions {
        bytes_max: BYTES_MAX,
        history_bytes,
        catch_up_timeout: 2 * rig.unit,
        probe_interval: 1000 * rig.unit,
    };
    let cache =
        Cache::new(client.clone(), keys.full_range(&keys::whole(rig.pick(&PREFIXES))), options);
    let early = cache.list(cache.range().clone(), Serializable).await;
    ensure!(
        rig,
        matches!(early, Err(Error::NotLoaded)),
        "a cache served a read before its list: {}",
        early.show()
    );
    let (informer, informed) = (Informer::new(&cache), BTreeMap::new());
    let mut session = Session {
        rig,
        keys,
        client,
        cache,
        watchers: Vec::new(),
        kept_from: 0,
        informer,
        informed,
    };
    session.load().await?;
    for _ in 0..STEPS {
        match rig.below(8) {
            0 => Box::pin(session.outage()).await?,
            1 => Box::pin(session.list_during_write()).await?,
            _ => Box::pin(session.read_after_write()).await?,
        }
        session.catch_up().await?;
        if history_bytes < 1 << 20 {
            session.kept_from = session.kept_from.max(session.keys.revision);
        }
        session.watch()?;
        if rig.one_in(2) {
            session.inform().map_err(|it| it.of(checks::INFORMER))?;
        }
    }
    if rig.one_in(2) {
        return Box::pin(session.overflow(options)).await;
    }
    drop(session);
    baseline::of_member(rig, rig.member, 0, None).await.map_err(|it| it.of(checks::STREAMS_END))
}

impl Session<'_> {
    /// Writes while the cache connects.
    async fn load(&mut self) -> Checked {
        for _ in 0..3 {
            write(self.rig, &mut self.keys).await?;
        }
        self.rig.within(10, "a cache to load", self.cache.ready()).await??;
        self.kept_from = self.keys.revision + 1;
        self.catch_up().await
    }

    async fn catch_up(&self) -> Checked {
        let has_caught_up = self.cache.reach(self.keys.revision).await;
        ensure!(self.rig, has_caught_up, "a connected cache did not reach the cluster's revision");
        Ok(())
    }

    fn range(&self) -> KeyRange {
        let range = self.keys.full_range(&keys::range(self.rig));
        if contains(&range, &range.key) && !self.rig.one_in(3) {
            range
        } else {
            self.cache.range().clone()
        }
    }

    async fn read_after_write(&mut self) -> Checked {
        let (rig, held, range) = (self.rig, self.rig.tap.hold().await, self.range());
        let (before, is_cached) = (self.keys.list(&range), covers(self.cache.range(), &range));
        write(rig, &mut self.keys).await?;
        rig.tap.take("Range");
        let about = format!("of a cache: {}", range.show());
        match self.cache.list(range.clone(), Serializable).await {
            Err(Error::NotCached) if !is_cached => {}
            result => rig.same(
                &format!("serializable list {about}"),
                &Some(result?.value),
                &is_cached.then_some(before),
            )?,
        }
        // If the events stay away, the read must go to the server.
        let (mut held, expected) = (Some(held), self.keys.list(&range));
        rig.drop_soon(held.take_if(|_| !rig.one_in(40)));
        match rig.below(3) {
            0 => rig.same(
                &format!("linearizable count {about}"),
                &self.cache.count(range, Linearizable).await?.value,
                &(expected.len() as u64),
            )?,
            1 => rig.same(
                &format!("linearizable get {about}"),
                &self.cache.get(range.key.clone(), Linearizable).await?.value,
                &self.keys.find(&range.key),
            )?,
            _ => rig.same(
                &format!("linearizable list {about}"),
                &self.cache.list(range, Linearizable).await?.value,
                &expected,
            )?,
        }
        let requests = rig.tap.take("Range").len();
        ensure!(
            rig,
            requests == 1 || !is_cached || held.is_some(),
            "a linearizable read of a cache made {requests} requests"
        );
        Ok(())
    }

    async fn list_during_write(&mut self) -> Checked {
        let (rig, all) = (self.rig, self.keys.full_range(&keys::whole(PREFIXES[0])));
        let before = self.keys.list(&all);
        let (listed, written) =
            join(self.client.list(all.clone()), write(rig, &mut self.keys)).await;
        let listed = written.and(listed.map_err(Into::into))?;
        let expected =
            if listed.revision < self.keys.revision { before } else { self.keys.list(&all) };
        rig.same("list during a write", &listed.value, &expected)
    }

    /// Changes keys while the cache is disconnected, and may compact those changes.
    async fn outage(&mut self) -> Checked {
        let (rig, all) = (self.rig, self.cache.range().clone());
        let before = self.keys.list(&all);
        rig.tap.set_down(true);
        for _ in 0..=rig.below(3) {
            write(rig, &mut self.keys).await?;
        }
        if rig.one_in(2) {
            let revision = rig.put(self.keys.full(b"b/2"), "compacted").await?;
            self.keys.refresh(rig).await?;
            rig.direct.kv().compact(pb::CompactionRequest { revision, physical: false }).await?;
        }
        ensure!(
            rig,
            !self.cache.is_connected(),
            "a cache without a watch reports that it is connected"
        );
        rig.same(
            "list of a disconnected cache",
            &self.cache.list(all, Serializable).await?.value,
            &before,
        )?;
        rig.tap.set_down(false);
        self.load().await?;
        // A new list may also end a watcher that has missed nothing.
        self.watchers.retain(|(.., from)| *from < self.kept_from);
        rig.same("number of restores that a cache has found", &self.cache.restores(), &0)
    }

    /// Adds a watcher, and reads some. The cache has all events.
    fn watch(&mut self) -> Checked {
        let (rig, range, next) = (self.rig, self.range(), self.keys.revision + 1);
        let start = rig.pick(&[0, (next + 1 - rig.below(6) as i64).max(1)]);
        let from = if start == 0 { next } else { start };
        let created = if start == 0 && rig.one_in(2) {
            self.cache
                .list_and_watch(range.clone())
                .map(|(listed, watcher)| (listed.value, watcher))
        } else {
            self.cache.watch(range.clone(), start).map(|it| (self.keys.list(&range), it))
        };
        match created {
            Err(Error::NotCached) if !covers(self.cache.range(), &range) => {}
            Err(Error::Compacted) if from < self.kept_from => {}
            created => {
                let (listed, watcher) = created?;
                rig.same("list before a watch", &listed, &self.keys.list(&range))?;
                self.watchers.push((watcher, range, from));
            }
        }
        for (mut watcher, range, from) in
            self.watchers.extract_if(.., |_| rig.one_in(2)).collect::<Vec<_>>()
        {
            let batches = std::iter::from_fn(|| watcher.next().now_or_never()).take(10 * STEPS);
            let events: Vec<_> = match batches.collect::<Result<Vec<_>, _>>() {
                Err(Error::Compacted) if from < self.kept_from => continue,
                batches => batches?.into_iter().flat_map(|it| it.events).collect(),
            };
            let what =
                format!("events of a cache's watcher: {} from revision {from}", range.show());
            rig.same(&what, &events, &self.keys.events(&range, from))?;
            self.watchers.push((watcher, range, from.max(next)));
        }
        Ok(())
    }

    fn inform(&mut self) -> Checked {
        while let Some(change) = self.informer.next().now_or_never().transpose()? {
            let (found, expected) = match change {
                Change::Added(new) => (None, self.informed.insert(new.key.clone(), new)),
                Change::Updated { old, new } => {
                    (Some(old), self.informed.insert(new.key.clone(), new))
                }
                Change::Deleted(old) => (Some(old.clone()), self.informed.remove(&old.key)),
            };
            self.rig.same("previous state in an informer's change", &found, &expected)?;
        }
        self.rig.same(
            "keys of an informer",
            &self.informed.values().cloned().collect(),
            &self.keys.list(self.cache.range()),
        )
    }

    /// Exceeds the limit of a running cache, and of one that has yet to list.
    async fn overflow(&mut self, options: CacheOptions) -> Checked {
        let (rig, all) = (self.rig, self.cache.range());
        for name in [b"b/1", b"b/2"] {
            rig.put(self.keys.full(name), vec![b'v'; BYTES_MAX / 2]).await?;
            self.keys.refresh(rig).await?;
        }
        for cache in [&self.cache, &Cache::new(self.client.clone(), all.clone(), options)] {
            rig.eventually(10, || async move {
                let read = cache.count(all.clone(), Serializable).await;
                ensure!(
                    rig,
                    matches!(read, Err(Error::TooLarge(_))),
                    "a cache exceeds its limit: a count returned {}",
                    read.show()
                );
                Ok(())
            })
            .await?;
            rig.same(
                "linearizable list of a full cache",
                &cache.list(all.clone(), Linearizable).await?.value,
                &self.keys.list(all),
            )?;
        }
        Ok(())
    }
}

async fn write(rig: &Rig, keys: &mut Keys) -> Checked {
    if rig.one_in(5) {
        let KeyRange { key, range_end } = keys.full_range(&keys::range(rig));
        rig.direct
            .kv()
            .delete_range(pb::DeleteRangeRequest { key, range_end, prev_kv: false })
            .await?;
    } else {
        rig.put(keys.full(&keys::name(rig)), rig.pick(&["", "value"])).await?;
    }
    keys.refresh(rig).await
}
