//! The server's offline tools, its proxy, and its members on spare machines.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::Range;
use std::panic::PanicHookInfo;

use mettle_checker::history::Blob;
use mettle_cluster::target::{
    Backup, Bucket, DrillSettings, LinkedProxy, Placement, ProxyOptions, RestoreOptions, Salvage,
    Settings, StoredKey, ToolRun, Tools,
};
use mettle_platform::{BoxFuture, Platform, blocking, transport};
use mettle_scenarios::Plan;
use mettle_server::api::AccessConfig;
use mettle_server::auth::AuthConfig;
use mettle_server::bolt;
use mettle_server::config::{Config, InitialMember};
use mettle_server::etcd_file::{Reader, SkippedChecks, Writer};
use mettle_server::limits::Limits;
use mettle_server::mvcc::StoreError;
use mettle_server::node::storage::snapshot::STATE_FILE_NEW;
use mettle_server::proxy::{self, ProxyConfig};
use mettle_server::server;
use mettle_server::wal::{self, Scan};
use mettle_world::host::{PEER_PORT, peer_url};
use mettle_world::member::Member;

use super::{config, parse_flags};

pub(crate) struct ServerTools;

/// A file that a function reads in parts.
struct Ranges<'a>(&'a dyn Fn(Range<u64>) -> Vec<u8>);

impl bolt::Source for Ranges<'_> {
    fn read_at(&self, offset: u64, bytes: usize) -> std::io::Result<Vec<u8>> {
        let part = (self.0)(offset..offset + bytes as u64);
        if part.len() == bytes { Ok(part) } else { Err(std::io::ErrorKind::UnexpectedEof.into()) }
    }
}

impl Tools for ServerTools {
    fn probes(&self) -> &'static [&'static str] {
        mettle_server::probe::NAMES
    }

    fn read_snapshot(&self, file: Vec<u8>) -> Result<(i64, Vec<StoredKey>), String> {
        // A file belongs to no member, but a finding needs one.
        ToolRun { command: "snapshot status", member: Member::first() }.call(|| read_snapshot(file))
    }

    fn read_buckets(
        &self,
        read: &dyn Fn(Range<u64>) -> Vec<u8>,
        names: &[&str],
    ) -> Result<Vec<Bucket>, String> {
        let file = bolt::File::open(Ranges(read)).map_err(|error| error.to_string())?;
        let bucket = |name: &&str| {
            let mut items = Bucket::new();
            let mut keep = |key: &[u8], value: &[u8]| {
                items.push((key.to_vec(), value.to_vec()));
                Ok(())
            };
            file.items(name, &mut keep).map_err(|error| error.to_string())?;
            Ok(items)
        };
        names.iter().map(bucket).collect()
    }

    fn save(&self, settings: &Settings, platform: &Platform) -> BoxFuture<'static, Option<Backup>> {
        let config = configure(settings);
        let tool = ToolRun { command: "snapshot save", member: settings.member };
        tool.start(platform, |platform| async move {
            let server::Stopped { store } = server::open_stopped(&config, &platform).await.ok()?;
            let save = move || write(Writer::begin(store.into()));
            Some(Backup { file: blocking(&platform.disk, save).await.ok()?, writes_left: 0 })
        })
    }

    fn salvage(
        &self,
        settings: &Settings,
        platform: &Platform,
    ) -> BoxFuture<'static, Option<Salvage>> {
        let config = configure(settings);
        let tool = ToolRun { command: "snapshot save --salvage", member: settings.member };
        tool.start(platform, |platform| async move {
            let server::Salvaged { store, damaged, writes_left, warnings, .. } =
                Box::pin(server::salvage(&config, &platform)).await.ok()?;
            let reports_loss = !damaged.is_empty() || !warnings.is_empty();
            let save = move || write(Writer::omitting(store.into(), damaged));
            Some(Salvage { file: blocking(&platform.disk, save).await, writes_left, reports_loss })
        })
    }

    fn restore(
        &self,
        settings: &Settings,
        platform: &Platform,
        file: &[u8],
        options: RestoreOptions,
    ) -> BoxFuture<'static, Result<(), String>> {
        let (config, file) = (configure(settings), file.to_vec());
        let tool = ToolRun { command: "snapshot restore", member: settings.member };
        tool.start(platform, move |platform| async move {
            let restored = restore(&config, &platform, file, options).await;
            restored.map_err(|error| format!("the restore failed: {error}"))
        })
    }

    fn serve(
        &self,
        settings: &Settings,
        platform: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<(), String>> {
        let mut access = AccessConfig::default();
        if let Placement::Drill(..) | Placement::Alone = settings.placement {
            access.auth = AuthConfig { bcrypt_cost: 4, trusts_common_name: true, ..access.auth };
        }
        let member = super::run(configure(settings), access, platform, stop);
        Box::pin(async { member.await.map_err(text) })
    }

    fn serve_proxy(&self, linked: LinkedProxy) -> BoxFuture<'static, ()> {
        let LinkedProxy { options, client, clock, listener } = linked;
        let ProxyOptions { namespace, cache_prefix, cache, advertise_client_url, .. } = options;
        let config = ProxyConfig {
            namespace,
            cache_prefix,
            cache,
            advertise_client_url,
            has_certificate: options.has_certificate,
            request_bytes: options.request_bytes,
            progress_interval: options.progress_interval,
        };
        match options.response_limits {
            #[cfg(madsim)]
            Some((budget, response)) => {
                Box::pin(proxy::simulated::run(config, budget, response, client, clock, listener))
            }
            _ => {
                let listener = (listener, transport::Settings::client_api());
                Box::pin(proxy::run(config, client, clock, listener, None))
            }
        }
    }

    /// Neither recovery nor salvage uses temporary files, spare WAL segments or the stale end of a recycled segment.
    fn usable_bytes<'a>(&self, path: &str, bytes: &'a [u8]) -> &'a [u8] {
        if path == STATE_FILE_NEW {
            return &[];
        }
        let Some((wal::DIR, name)) = path.split_once('/') else { return bytes };
        let number = name.strip_suffix(".wal").and_then(|hex| u64::from_str_radix(hex, 16).ok());
        let Some(number) = number else { return &[] };
        let mut scan = Scan::default();
        scan.read(number, bytes);
        // Recovery drops a torn write. Salvage reads past corruption, but not into a recycled file's old contents.
        let end = if scan.is_damaged(number, bytes) { scan.recycled_end() } else { scan.end() };
        &bytes[..end.unwrap_or(bytes.len())]
    }

    fn members_file_without_ids(&self, file: &[u8]) -> Vec<u8> {
        server::members_file_without_ids(file).unwrap_or_else(|| file.to_vec())
    }

    fn is_recycled_segment(&self, bytes: &[u8]) -> bool {
        wal::is_recycled(bytes)
    }

    #[cfg(madsim)]
    fn test_core(
        &self,
        seed: u64,
        examined: &mut BTreeMap<&'static str, u64>,
    ) -> Option<(&'static str, String)> {
        super::core_cases::test(seed, examined)
    }

    /// redb panics on some corrupt pages. The store converts that to an error, and the member exits. A case of the
    /// Raft core panics at a violation.
    fn catches(&self, panic: &PanicHookInfo<'_>) -> bool {
        mettle_server::mvcc::is_damage(panic) || mettle_observe::core_cases::is_playing()
    }
}

fn text(error: impl Display) -> String {
    error.to_string()
}

fn read_snapshot(file: Vec<u8>) -> Result<(i64, Vec<StoredKey>), String> {
    let bytes = file.len() as u64;
    let reader = Reader::open(file, bytes, SkippedChecks::default()).map_err(text)?;
    let mut held = BTreeMap::new();
    let read = reader.changes(&mut |_, kv| {
        let key = Blob::from(&kv.key[..]);
        if kv.version == 0 {
            held.remove(&key);
        } else {
            let numbers = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
            held.insert(key.clone(), (key, Blob::from(&kv.value[..]), numbers));
        }
        Ok(())
    });
    read.map_err(text)?;
    Ok((reader.summary().revision, held.into_values().collect()))
}

/// Returns the whole file of a writer.
fn write(writer: Result<Writer, StoreError>) -> Result<Vec<u8>, String> {
    let (mut writer, mut file) = (writer.map_err(text)?, Vec::new());
    while let Some((piece, _)) = writer.next_piece().map_err(text)? {
        file.extend(piece);
    }
    Ok(file)
}

async fn restore(
    config: &Config,
    platform: &Platform,
    file: Vec<u8>,
    options: RestoreOptions,
) -> Result<(), String> {
    let (cluster_id, bytes) = (config.identity().map_err(text)?.cluster_id, file.len());
    let skipped = SkippedChecks { auth: options.drops_auth, hash: false };
    let mut reader = Reader::open(file, bytes as u64, skipped).map_err(text)?;
    if options.bump > 0 {
        reader.bump(options.bump);
    }
    let (sender, chunks) = tokio::sync::mpsc::channel(bytes);
    reader.chunks(cluster_id, |chunk| sender.try_send(chunk).is_ok()).map_err(text)?;
    drop(sender);
    server::restore(config, platform, chunks).await.map_err(text)
}

fn configure(settings: &Settings) -> Config {
    let (plan, member) = (&**settings.spec.plan(), settings.member);
    match &settings.placement {
        Placement::Planned => config(plan, member, 1),
        Placement::Flags(flags) => parse_flags(flags, member, 1, config(plan, member, 1)),
        Placement::Alone => alone(plan, member),
        Placement::Drill(flags, drill) => parse_flags(flags, member, 1, in_drill(plan, drill)),
    }
}

fn alone(plan: &Plan, member: Member) -> Config {
    let config = config(plan, member, 1);
    let peer_addr = SocketAddr::new(config.listen_client[0].ip(), PEER_PORT);
    let only =
        InitialMember { name: config.name.clone(), peer_urls: vec![peer_url(member)], peer_addr };
    let limits = Limits { reuses_revisions: true, founds_with_quorum: true, ..config.limits };
    Config { initial_cluster: vec![only], retention: None, limits, ..config }
}

fn in_drill(plan: &Plan, drill: &DrillSettings) -> Config {
    let mut tuned = Config {
        listen_client_http: Vec::new(),
        listen_metrics: Vec::new(),
        is_strict: drill.is_strict,
        learners_max: drill.learners_max,
        promotes_learners: false,
        heartbeat_interval: drill.election / 5,
        election_timeout: drill.election,
        quota_backend_bytes: 0,
        retention: None,
        ..config(plan, Member::first(), drill.boot)
    };
    let (limits, usual) = (&mut tuned.limits, Limits::default());
    (limits.store.is_keyless, limits.is_read_replica) = (drill.is_arbiter, drill.is_replica);
    (limits.healthy_after, limits.note_after) = (drill.election, drill.lease_checkpoint);
    // A drill compares a copy with its source revision by revision.
    limits.reuses_revisions = true;
    limits.founds_with_quorum = drill.founds_with_quorum;
    // No power loss of a drill tears a sector.
    limits.has_atomic_sectors = true;
    // These would take most of the CPU time of an idle cluster.
    (limits.checks, limits.scrub_after) = (usual.checks, usual.scrub_after);
    tuned
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spare_and_temporary_files_hold_no_copy() {
        for (path, is_usable) in [
            ("state.redb", true),
            ("wal/000000000000002a.wal", true),
            ("set-aside/1/wal/000000000000002a.wal", true),
            ("state.new", false),
            ("wal/000000000000002a.wal.new", false),
            ("wal/000000000000002a.wal.spare", false),
        ] {
            assert_eq!(ServerTools.usable_bytes(path, b"key") == b"key", is_usable, "{path}");
        }
    }
}
