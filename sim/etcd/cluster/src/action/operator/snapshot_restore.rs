//! Verifies a backup by restoring it on a spare machine, and comparing everything that it serves with its source.
//!
//! The spare machine is a separate single-member cluster, which the observer ignores and no planned fault targets. It
//! loses power as soon as the restore returns, to check that the restored files are durable.

use std::time::Duration;

use mettle_api::mvccpb::KeyValue;
use mettle_platform::timeout;
use mettle_scenarios::checks;
use mettle_world::disk::{Keep, PowerLoss};
use mettle_world::member::Member;
use tokio::sync::oneshot;

use super::Operator;
use crate::client::contents::{Contents, Endpoint};
use crate::context::ledger::Effect;
use crate::target::certificate::with_root_certificates;
use crate::target::{Placement, RestoreOptions, Settings, StoredKey};

/// Member number of the first spare machine. Each fault uses its own.
const FIRST_SPARE: u32 = 50;
const SPARES: u32 = 200;

/// Timeout for restoring, starting, reading and stopping the spare member.
const RESTORE_TIMEOUT: Duration = Duration::from_mins(1);

/// Maximum number of read attempts on the restored member, 100 ms apart.
const ATTEMPTS: u32 = 100;

/// A file from `Maintenance.Snapshot`.
pub(super) struct Backup {
    file: Vec<u8>,
    source: Member,
    /// When the action began (ns), and what the source served before the download.
    began_ns: u64,
    earlier: Option<Contents>,
}

impl Operator {
    pub(super) async fn back_up_for_restore(&mut self, source: Member) -> Option<Backup> {
        let (began_ns, earlier) = (self.run.now_ns(), self.read_source(source, 0).await);
        Some(Backup { file: self.back_up(source).await?, source, began_ns, earlier })
    }

    async fn read_source(&self, source: Member, revision: i64) -> Option<Contents> {
        let read = Box::pin(Contents::read(Endpoint(&self.client, source), revision));
        self.client.within(self.run.election_ns(), read).await?.ok()
    }

    /// Checks that the backup restores correctly, and that a corrupted copy is rejected.
    pub(super) async fn check_restore(&self, backup: Backup) {
        let (run, tools, file) = (&self.run, self.run.tools(), &backup.file);
        // `Operator::back_up` has already reported an unreadable file.
        let Ok((revision, keys)) = tools.read_snapshot(file.clone()) else { return };
        let expected = self.expected(&backup, revision, keys).await;
        let mut stream = self.stream("rot in a backup");
        let (mut corrupted, at) = (file.clone(), stream.below(file.len() as u64) as usize);
        corrupted[at] ^= 1 << stream.below(8);
        let reason =
            format!("a snapshot was accepted with a flipped bit in byte {at} of {}", file.len());
        run.verify(checks::BACKUP_CORRUPT, [], tools.read_snapshot(corrupted).is_err(), reason);
        let place = run.spec.faults.iter().take_while(|other| other.id != self.fault.0).count();
        let spare = Member::of(FIRST_SPARE + place as u32 % SPARES);
        let (settings, before) =
            (run.tool_settings(spare, Placement::Alone), run.environment.boot(spare));
        let tried = timeout(&*before.clock, RESTORE_TIMEOUT, async {
            tools.restore(&settings, &before, file, RestoreOptions::default()).await?;
            run.environment.power_loss(self.fault, spare, PowerLoss::clean(Keep::Nothing));
            self.read_copy(&settings, revision).await
        });
        let copy = tried.await.unwrap_or_else(|_| {
            Err("restoring and reading it timed out after a minute".to_owned())
        });
        run.environment.kill(spare);
        run.environment.disk.discard(spare);
        let problem = match copy {
            Ok(copy) => {
                run.ledger.effect(self.fault.0, Effect::Seen);
                let source = backup.source;
                copy.difference(&expected)
                    .map(|it| format!("its copy differs from {source} in {it}"))
            }
            Err(why) => Some(why),
        };
        let reason =
            format!("the backup of revision {revision}: {}", problem.as_deref().unwrap_or(""));
        run.verify(checks::BACKUP_RESTORED, [], problem.is_none(), reason);
    }

    /// Returns what a copy must serve. If the source does not respond, that is only the keys in the file.
    async fn expected(&self, backup: &Backup, revision: i64, keys: Vec<StoredKey>) -> Contents {
        let later = self.read_source(backup.source, revision).await;
        // A restarted member may have gone back to an earlier state.
        let is_same_process =
            self.run.observer.read_since(backup.source, backup.began_ns).is_none();
        let expected = match (&backup.earlier, later) {
            (Some(earlier), Some(later)) if is_same_process => later.unchanged_since(earlier),
            _ => Contents::of_keys(revision, keys.into_iter().map(key_value).collect()),
        };
        for part in &expected.uncertain {
            let what = format!("a backup's {}, which may have changed meanwhile", part.name());
            self.run.model().not_checked(what);
        }
        expected.restored(0, false)
    }

    /// Starts the restored member, reads it, and stops it. Its leases may expire, so the keys are read at `revision`.
    async fn read_copy(&self, settings: &Settings, revision: i64) -> Result<Contents, String> {
        let (run, spare) = (&self.run, settings.member);
        let mut platform = run.environment.boot(spare);
        platform.net = with_root_certificates(platform.net, false);
        let (mut client, (stop, stopped)) = (self.client.beside(), oneshot::channel::<()>());
        client.add_channel(spare);
        let reading = async {
            let (_stop, mut attempts) = (stop, 1..ATTEMPTS);
            loop {
                run.sleep(Duration::from_millis(100)).await;
                match Box::pin(Contents::read(Endpoint(&client, spare), revision)).await {
                    Err(_) if attempts.next().is_some() => {}
                    read => return read,
                }
            }
        };
        let member = run.tools().serve(settings, platform, Box::pin(async { drop(stopped.await) }));
        let (ended, read) = futures_util::future::join(member, reading).await;
        ended.map_err(|fatal| format!("the restored member exited: {fatal}"))?;
        read.map_err(|status| format!("a read on the restored member failed: {}", status.message()))
    }
}

fn key_value((key, value, [create_revision, mod_revision, version, lease]): StoredKey) -> KeyValue {
    let (key, value) = (key.to_vec().into(), value.to_vec().into());
    KeyValue { key, value, create_revision, mod_revision, version, lease }
}
