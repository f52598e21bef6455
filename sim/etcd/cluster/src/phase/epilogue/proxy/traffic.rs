//! Random requests in a namespace. The cache's watch lags behind each write, and the next request follows at once.

use mettle_api::etcdserverpb as pb;
use mettle_client::KeyRange;
use mettle_scenarios::checks;

use super::watches::WatchStream;
use super::writes::Writer;
use super::{TAG, forwarded};
use crate::phase::epilogue::keys::{self, Keys, PREFIXES, contains, covers};
use crate::phase::epilogue::line::Line;
use crate::phase::epilogue::rig::{Checked, Rig};
use crate::show::Show as _;
use crate::target::ProxyOptions;

const STEPS: usize = 24;

struct Reader<'r> {
    rig: &'r Rig,
    line: Line,
    cached: KeyRange,
    /// Whether the keys stay below the cache's limit.
    fits: bool,
    /// The oldest revision that the cache has, and no compaction will remove.
    oldest: i64,
}

pub(in crate::phase::epilogue) async fn run(rig: &Rig) -> Checked {
    let mut keys = if rig.one_in(3) {
        Keys::new(b"~n\xff", b"~o", true)
    } else {
        Keys::new(b"~n/", b"~n0", true)
    };
    let (prefix, fits, has_history) = (rig.pick(&PREFIXES), !rig.one_in(6), !rig.one_in(4));
    let mut config = ProxyOptions {
        namespace: keys.prefix.clone(),
        cache_prefix: prefix.0.into(),
        request_bytes: rig.pick(&[1, 100, 1 << 20]),
        ..super::config(rig)
    };
    config.cache.bytes_max = if fits { 1 << 20 } else { 400 };
    config.cache.history_bytes = if has_history { 1 << 20 } else { rig.pick(&[0, 500]) };
    let mut writer = Writer::new(rig, super::connect(rig), &mut keys).await?;
    let (fragment_bytes, line) = (config.request_bytes, super::start(rig, config).await?);
    let oldest = if rig.run.spec.cluster.retention_s > 0 { i64::MAX } else { keys.revision + 1 };
    let reader =
        Reader { rig, line: line.with(TAG, "read"), cached: keys::whole(prefix), fits, oldest };
    let stays = (fits && has_history).then(|| (reader.cached.clone(), fragment_bytes));
    let mut streams = [
        WatchStream::open(rig, line.with(TAG, "cached"), stays.clone(), oldest).await?,
        WatchStream::open(rig, line, None, oldest).await?,
    ];
    for _ in 0..STEPS {
        let (held, bypasses) = (rig.tap.hold().await, rig.one_in(8));
        if bypasses {
            rig.put(keys.full(&keys::name(rig)), "direct").await?;
            keys.refresh(rig).await?;
        } else {
            Box::pin(writer.write(&mut keys)).await?;
        }
        rig.drop_soon(held);
        if bypasses {
            reader
                .read(&keys, pb::RangeRequest { serializable: false, ..reader.draw(&keys) })
                .await?;
            rig.eventually(2, || reader.list(&keys)).await?;
        } else if !rig.one_in(3) {
            rig.run.count_case(checks::PROXY_OWN_WRITES);
            reader.list(&keys).await.map_err(|it| it.of(checks::PROXY_OWN_WRITES))?;
        }
        let stream = &mut streams[rig.below(2) as usize];
        stream.step(&keys, writer.revision).await.map_err(|it| it.of(checks::PROXY_WATCH))?;
        reader.read(&keys, reader.draw(&keys)).await?;
    }
    for stream in &mut streams {
        stream.finish(&keys).await.map_err(|it| it.of(checks::PROXY_WATCH))?;
    }
    let moves = stays.map_or(0, |_| forwarded(rig, "Watch", "cached"));
    rig.same("number of moves of a stream that the cache can serve", &moves, &0)
        .map_err(|it| it.of(checks::PROXY_CACHES))
}

impl Reader<'_> {
    /// Draws a read that the cache can serve, or that misses just one of the conditions.
    fn draw(&self, keys: &Keys) -> pb::RangeRequest {
        let rig = self.rig;
        let mut read = pb::RangeRequest {
            limit: rig.pick(&[0, 0, 1, 2, 3, -1]),
            count_only: rig.one_in(5),
            keys_only: rig.one_in(4),
            sort_order: rig.pick(&[0, 1]),
            ..keys::read(&if rig.one_in(3) { self.cached.clone() } else { keys::range(rig) })
        };
        let recent = (keys.revision - rig.below(4) as i64).max(1);
        match rig.below(16) {
            0 => read.min_mod_revision = recent,
            1 => read.max_mod_revision = recent,
            2 => read.min_create_revision = recent,
            3 => read.max_create_revision = recent,
            4 => read.sort_order = 2,
            5 => read.sort_target = 1 + rig.below(4) as i32,
            6 if recent >= self.oldest => read.revision = recent,
            7 => read.revision = -1,
            _ => {}
        }
        read
    }

    async fn list(&self, keys: &Keys) -> Checked {
        let found = self.line.kv().range(keys::read(&self.cached)).await?.into_inner();
        self.rig.same(
            "keys from the proxy's cache after a write",
            &found.kvs,
            &keys.list(&self.cached),
        )
    }

    async fn read(&self, keys: &Keys, read: pb::RangeRequest) -> Checked {
        let rig = self.rig;
        rig.tap.take("Range");
        let found = self.line.kv().range(read.clone()).await?.into_inner();
        let expected =
            pb::RangeResponse { header: found.header, ..keys.read(rig, read.clone()).await? };
        rig.same(&format!("response of the proxy to a read: {}", read.show()), &found, &expected)?;
        let range = KeyRange { key: read.key.clone(), range_end: read.range_end.clone() };
        if rig.one_in(8) {
            let (mut chunks, mut kvs) =
                (self.line.kv().range_stream(keys::read(&range)).await?.into_inner(), Vec::new());
            while let Some(chunk) = chunks.message().await? {
                kvs.extend(chunk.range_response.unwrap_or_default().kvs);
            }
            rig.same("keys of a RangeStream through the proxy", &kvs, &keys.list(&range))?;
        }
        if !self.fits || !contains(&range, &range.key) {
            return Ok(());
        }
        let pb::RangeRequest { limit, count_only, keys_only, .. } = read;
        let (sort_order, revision) = (read.sort_order.min(1), read.revision.min(0));
        let plain = pb::RangeRequest {
            limit,
            count_only,
            keys_only,
            sort_order,
            revision,
            ..keys::read(&range)
        };
        let expected = usize::from(read != plain || !covers(&self.cached, &range));
        rig.run.count_case(checks::PROXY_CACHES);
        rig.same(
            &format!("number of forwarded reads: {}", read.show()),
            &forwarded(rig, "Range", "read"),
            &expected,
        )
        .map_err(|it| it.of(checks::PROXY_CACHES))
    }
}
