//! Holds the model's data directory to a real one: both must be summarised alike, and change in the same order.

use std::io;
use std::sync::{Arc, Mutex};

use clap::Parser as _;
use mettle_core::apply::apply_batch;
use mettle_core::command::{Attributes, Body, Command, Header, Lineage, ProposalId, PutRequest};
use mettle_core::config::Config;
use mettle_core::consensus::types::{
    AppendBatch, AppendToken, Entry, HardState, Payload, SnapshotMark,
};
use mettle_core::identity::BootId;
use mettle_core::limits::StoreLimits;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::storage::snapshot::{STATE_FILE, open_state};
use mettle_core::platform::{self, BoxFuture, File, Open, Platform, StateFile, real};

use super::disk::{Disk, Listing, Store, Wal, bits};
use super::log::{Ids, Keyed, Log, Member, identity, records};
use super::process::Turn;
use super::{Budget, Run};
use crate::server::startup::{Contents, Effect, Files, Phase, Reading, Record, StateFault};
use crate::server::{contents, data_dir, storage};

const OWNER: Ids = (0xc1, 1);
const FOUNDER: Member = Member { id: 1, url: 1, is_learner: false };
/// The ends of the log after the first boot, and after a write and a second boot.
const OLD: usize = 3;
const CURRENT: usize = 5;

const fn boot(number: u64) -> BootId {
    BootId { incarnation: 7, boot: number }
}

/// Returns the entries of a sole member's log, and the model's log after each number of them.
fn history() -> (Vec<Entry>, Vec<Log>) {
    let elected = Log::default().with_marker(1, 11, false);
    let published = elected.with_life(OWNER.1, (boot(1), 0), true);
    let written = published.with(|next| (next.writes, next.latest_write) = (1, next.index()));
    let restarted = written.with_life(OWNER.1, (boot(2), 0), true);
    let mut lineage = Lineage { origin: Lineage::EMPTY, ..Lineage::default() };
    let marker = lineage.begin(elected.history.lineage.tenures[0], None);
    let command = |boot, sequence, body| {
        let header = Header::of(ProposalId { member: OWNER.1, boot, sequence });
        Payload::Command(Command { header, body }.encode())
    };
    let publish = |number| {
        let client_urls = vec!["http://client".to_owned()];
        let attributes = Attributes {
            member: OWNER.1,
            client_urls,
            life: boot(number),
            ..Attributes::default()
        };
        command(number, 1, Body::Publish(attributes))
    };
    let put = command(
        1,
        2,
        Body::Put(PutRequest {
            key: "key".into(),
            value: "value".into(),
            lease: 0,
            prev_kv: false,
            ignore_value: false,
            ignore_lease: false,
        }),
    );
    let payloads = [Payload::Empty, Payload::Command(marker), publish(1), put, publish(2)];
    let entries =
        payloads.into_iter().zip(1..).map(|(payload, index)| Entry { index, term: 1, payload });
    (
        entries.collect(),
        vec![Log::default(), Log::default(), elected, published, written, restarted],
    )
}

fn wals(logs: &[Log]) -> Vec<Option<Wal>> {
    let fresh = Wal { owner: OWNER, ..Wal::default() };
    let used = |number, end: usize| Wal {
        boot: boot(number),
        term: 1,
        log: logs[end].clone(),
        ..fresh.clone()
    };
    let compacted = Wal { start: logs[CURRENT].clone(), ..used(2, CURRENT) };
    let damaged = Wal { is_damaged: true, ..used(2, CURRENT) };
    let present = [used(2, CURRENT), compacted, used(1, OLD), damaged, fresh.clone()];
    present.into_iter().map(Some).chain([None]).collect()
}

fn stores(logs: &[Log]) -> Vec<Option<Store>> {
    let at = |end: usize| Store { owner: OWNER, log: logs[end].clone(), ..Store::default() };
    let keyless = |end| Store { is_keyless: true, ..at(end) };
    let damaged = Store { is_damaged: true, ..at(CURRENT) };
    let present = [at(CURRENT), at(0), at(OLD), damaged, keyless(0), keyless(CURRENT)];
    present.into_iter().map(Some).chain([None]).collect()
}

/// A real data directory, which is deleted on drop.
struct Real {
    dir: tempfile::TempDir,
    config: Config,
    platform: Platform,
}

impl Real {
    /// Writes the files of a model's directory with the server's own code.
    async fn of(disk: &Disk, entries: &[Entry]) -> Real {
        let dir = tempfile::tempdir().unwrap();
        let flags = crate::flags::Flags::parse_from(["mettled"]);
        let platform =
            real::secure_platform(dir.path(), flags.security().unwrap(), real::Syncs::Skipped)
                .unwrap();
        let real = Real {
            dir,
            config: Config { wal_segment_bytes: 1 << 16, ..flags.config().unwrap() },
            platform,
        };
        if let Some(wal) = &disk.wal {
            real.write_wal(wal, entries).await;
        }
        if let Some(store) = &disk.store {
            let limits = StoreLimits { is_keyless: store.is_keyless, ..real.config.limits.store };
            let opened = open_state(&real.platform, identity(OWNER), limits).await.unwrap();
            apply_batch(&opened, &entries[..store.log.index() as usize]).unwrap();
            opened.flush().unwrap();
            drop(opened);
            if store.is_damaged {
                std::fs::write(real.dir.path().join(STATE_FILE), vec![0x5a; 1 << 16]).unwrap();
            }
        }
        real
    }

    async fn write_wal(&self, wal: &Wal, entries: &[Entry]) {
        let (mut log, _) =
            storage::open_log(&self.config, &self.platform, identity(OWNER)).await.unwrap();
        if wal.boot == BootId::default() {
            return;
        }
        log.begin_life(wal.boot).await.unwrap();
        let start = wal.start.index();
        let snapshot =
            (start > 0).then(|| SnapshotMark { index: start, term: 1, ..SnapshotMark::default() });
        let hard_state = Some(HardState { term: 1, vote: OWNER.1, commit: wal.log.index() });
        let entries = entries[start as usize..wal.log.index() as usize].to_vec();
        log.append(&AppendBatch { token: AppendToken(0), hard_state, entries, snapshot })
            .await
            .unwrap();
        log.sync().await.unwrap();
        if wal.is_damaged {
            // Without a later batch, the damage would pass for a torn write.
            log.append(&AppendBatch {
                token: AppendToken(0),
                hard_state,
                entries: Vec::new(),
                snapshot: None,
            })
            .await
            .unwrap();
            log.sync().await.unwrap();
            let path = self.dir.path().join("wal/0000000000000001.wal");
            let mut bytes = std::fs::read(&path).unwrap();
            let at = bytes.windows(5).position(|window| window == b"value").unwrap();
            bytes[at] ^= 1;
            std::fs::write(path, bytes).unwrap();
        }
    }

    async fn files(&self) -> Files {
        data_dir::list(&self.platform, self.config.limits.store).await.unwrap()
    }
}

/// Returns what `step` may read of the contents. Of a store of the other kind, that is less.
fn describe(contents: &Contents) -> String {
    let Contents { log, start, misfit, was_data_member, .. } = contents;
    match misfit {
        Some(_) if *start > 0 => format!("{misfit:?} {start}"),
        Some(_) => format!("{misfit:?} {:?} {was_data_member}", std::mem::discriminant(log)),
        None => format!(
            "{:#?}",
            Contents { was_data_member: *was_data_member && contents.is_sound, ..contents.clone() }
        ),
    }
}

async fn compare_contents(readings: &[Reading], kinds: &[bool]) {
    let (entries, logs) = history();
    for (wal_number, wal) in wals(&logs).into_iter().enumerate() {
        for (store_number, store) in stores(&logs).into_iter().enumerate() {
            for (&reading, &is_arbiter) in
                readings.iter().flat_map(|reading| kinds.iter().map(move |kind| (reading, kind)))
            {
                let mut disk = Disk { wal: wal.clone(), store: store.clone(), ..Disk::default() };
                let what = format!(
                    "WAL {wal_number}, store {store_number}, {reading:?}, arbiter {is_arbiter}"
                );
                let mut real = Real::of(&disk, &entries).await;
                real.config.limits.store.is_keyless = is_arbiter;
                let found =
                    contents::examine(&real.config, &real.platform, identity(OWNER), reading)
                        .await
                        .unwrap();
                if reading == Reading::Together {
                    disk.reconcile(is_arbiter);
                }
                let imitated = disk.contents(OWNER, reading, is_arbiter).unwrap();
                let [imitated, found] = [&imitated, &found.contents].map(describe);
                let difference =
                    imitated.lines().zip(found.lines()).find(|(model, real)| model != real);
                assert!(imitated == found, "{what}: the model and the server have {difference:?}");
                assert_eq!(disk.files().has_state, real.files().await.has_state, "{what}");
            }
        }
    }
}

#[tokio::test]
async fn a_real_directory_is_read_as_the_model_says() {
    compare_contents(&[Reading::Together], &[false]).await;
}

#[tokio::test]
#[cfg(feature = "stateright")]
#[ignore = "slow: `cargo ci all` runs it"]
async fn a_real_directory_is_read_as_the_model_says_in_every_way() {
    compare_contents(&[Reading::Together, Reading::Separately, Reading::StateOnly], &[false, true])
        .await;
}

/// Returns what a crash would leave of the files, apart from the empty subdirectories of `set-aside/`.
fn durable(files: Files) -> String {
    format!("{:?}", Files { free_slot: None, ..files })
}

/// A disk that lists the directory whenever a change has become durable.
struct Watched {
    platform: Platform,
    limits: StoreLimits,
    seen: Mutex<Vec<String>>,
}

impl platform::Disk for Watched {
    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let files = data_dir::list(&self.platform, self.limits).await.unwrap();
            self.seen.lock().unwrap().push(durable(files));
            self.platform.disk.sync_dir(dir).await
        })
    }

    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.platform.disk.list(dir)
    }

    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.platform.disk.create_dir(dir)
    }

    fn open<'a>(&'a self, path: &'a str, mode: Open) -> BoxFuture<'a, io::Result<Arc<dyn File>>> {
        self.platform.disk.open(path, mode)
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.platform.disk.rename(from, to)
    }

    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.platform.disk.remove(path)
    }

    fn lock(&self) -> BoxFuture<'_, io::Result<()>> {
        self.platform.disk.lock()
    }

    fn state_file(&self, path: &str) -> io::Result<Box<dyn StateFile>> {
        self.platform.disk.state_file(path)
    }

    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.platform.disk.read(work)
    }

    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.platform.disk.run(work)
    }
}

#[tokio::test]
async fn a_real_directory_changes_in_the_order_that_the_model_says() {
    let (entries, logs) = history();
    let founders = records(&[FOUNDER]);
    let damaged = Record {
        is_forced: true,
        ..Record::new(identity(OWNER), founders.clone(), Phase::WalDamaged)
    };
    let unread =
        Record { phase: Phase::WalUnread, state: Some(StateFault::Damaged), ..damaged.clone() };
    let disk = Disk {
        record: Some(Keyed::by_text(damaged.clone())),
        markers: bits(damaged.markers()),
        members: Some(Keyed::new(Listing {
            ids: OWNER,
            founders: vec![FOUNDER],
            members: vec![FOUNDER],
        })),
        wal: wals(&logs).swap_remove(0),
        store: stores(&logs).swap_remove(0),
        ..Disk::default()
    };
    let set_aside = |with_log| Effect::SetAside { slot: 1, with_log };
    for effect in [
        Effect::Save(unread),
        set_aside(false),
        set_aside(true),
        Effect::RemoveState,
        Effect::Erase,
    ] {
        let real = Real::of(&disk, &entries).await;
        data_dir::save(&real.platform.disk, &damaged).await.unwrap();
        MembersFile::of_founders(identity(OWNER), founders.clone())
            .write(&*real.platform.disk)
            .await
            .unwrap();
        let seen = Mutex::new(vec![durable(real.files().await)]);
        let watched = Arc::new(Watched {
            platform: real.platform.clone(),
            limits: real.config.limits.store,
            seen,
        });
        data_dir::change(&(watched.clone() as Arc<dyn platform::Disk>), &effect).await.unwrap();
        let mut seen = watched.seen.lock().unwrap().clone();
        seen.dedup();

        let mut run = Run { crashes: Some(Vec::new()), ..Run::default() };
        run.world.left = Budget { crashes: 1, ..Budget::default() };
        run.world.machines[0].disk = disk.clone();
        run.change_files(0, &effect, &mut Turn::default());
        let crashed = run.crashes.iter().flatten().map(|(world, _)| &world.machines[0].disk);
        let imitated: Vec<_> =
            [&disk].into_iter().chain(crashed).map(|disk| durable(disk.files())).collect();
        assert_eq!(imitated, seen, "{effect:?}");
        assert_eq!(run.world.machines[0].disk.files().free_slot, real.files().await.free_slot);
    }
}
