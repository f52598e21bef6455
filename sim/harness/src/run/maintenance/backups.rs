//! Runs the server's own `snapshot save` and `snapshot restore` code on a simulated disk.

use std::sync::Arc;
use std::time::Duration;

use mettle_checker::history::Blob;
use mettle_platform::{Platform, blocking, timeout};
use mettle_server::config::Config;
use mettle_server::etcd_file::{Reader, SkippedChecks, Writer};
use mettle_server::server;
use tokio::sync::mpsc;

use super::SECOND_NS;
use super::site::Site;
use super::workload::PREFIX;
use crate::backup_file::{self, write};
use crate::member::Member;
use crate::system::{CommandLine, config};

/// Timeout for an offline command, which would hang if its machine lost power.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

impl Site {
    /// Runs a command on a machine whose member is stopped.
    async fn command<T>(
        &self,
        member: Member,
        command: impl AsyncFnOnce(Config, &Platform) -> Option<T>,
    ) -> Option<T> {
        let config =
            self.machines[&member].flags.config(member, 1, config(&self.run.plan, member, 1));
        let platform = self.run.environment.boot(member);
        let done =
            timeout(&*platform.clock, COMMAND_TIMEOUT, Box::pin(command(config, &platform))).await;
        self.run.environment.kill(member);
        done.ok().flatten()
    }

    pub(super) async fn save(&mut self, member: Member, offline: bool) -> bool {
        let saved = if offline {
            self.stop(&[member]).await;
            let saved = self.command(member, save_directory).await;
            self.start(&[member]);
            saved
        } else {
            self.download(member).await
        };
        let saved = saved.filter(|file| keys(file).is_some());
        let is_saved = saved.is_some();
        self.backup = saved.or(self.backup.take());
        is_saved
    }

    /// Runs `--salvage` on a stopped member's data directory, and restores it as a single-member cluster.
    pub(super) async fn salvage(&mut self, member: Member) -> bool {
        self.backup = self.command(member, salvage_directory).await;
        self.backup.is_some() && self.restore(&[member], true, true).await
    }

    async fn download(&self, member: Member) -> Option<Vec<u8>> {
        let mut pieces = self.client.snapshot(member, 2 * SECOND_NS).await.ok()?;
        let (mut file, clock) = (Vec::new(), self.run.sleep(COMMAND_TIMEOUT));
        let read = async {
            while let Some(piece) = pieces.message().await.ok()? {
                file.extend(piece.blob);
            }
            Some(file)
        };
        tokio::select! {
            biased;
            file = read => file,
            () = clock => None,
        }
    }

    pub(super) async fn restore(&mut self, group: &[Member], new_token: bool, alone: bool) -> bool {
        if self.backup.is_none() {
            self.save(group[0], false).await;
        }
        let Some(file) = self.backup.clone() else { return false };
        self.kill(group);
        let mut cluster = if alone { Vec::new() } else { self.listed() };
        cluster.retain(|(member, _)| !group.contains(member));
        cluster.extend(
            group.iter().map(|member| (*member, self.machines[member].flags.peer_url.clone())),
        );
        if new_token {
            self.token = Some(format!("restored-{}", self.action.id));
        }
        let mut failed = Vec::new();
        for &member in group {
            let (cluster, token) = (cluster.clone(), self.token.clone());
            let flags = &mut self.machine(member).flags;
            *flags = CommandLine { cluster, token, existing: false, force: false, ..flags.clone() };
            self.discard(member);
            self.forget(member, None);
            let file = file.clone();
            if self
                .command(member, async move |config, platform| {
                    restore(&config, platform, file).await
                })
                .await
                .is_none()
            {
                failed.push(member);
            }
        }
        let keeps_members = cluster.len() == self.roster.len() && cluster.len() == self.voters();
        self.expose_restored(group, keys(&file).expect("the file was checked"), !keeps_members);
        self.declare(&cluster);
        self.assess(&failed);
        if failed.is_empty() && cluster.len() > 1 && group.len() > cluster.len() / 2 {
            self.restored_quorum = group.to_vec();
        }
        self.downtime().await;
        self.start(group);
        true
    }
}

async fn save_directory(config: Config, platform: &Platform) -> Option<Vec<u8>> {
    let store = server::open_stopped(&config, platform).await.ok()?.store;
    blocking(&platform.disk, move || write(Writer::begin(Arc::new(store)))).await.ok()
}

async fn salvage_directory(config: Config, platform: &Platform) -> Option<Vec<u8>> {
    backup_file::salvage(&config, platform).await?.file.ok()
}

fn reader(file: Vec<u8>) -> Option<Reader<Vec<u8>>> {
    let bytes = file.len() as u64;
    Reader::open(file, bytes, SkippedChecks::default()).ok()
}

/// Returns the keys that the workload wrote to a snapshot, in order, or `None` if the file is invalid.
fn keys(file: &[u8]) -> Option<Vec<Blob>> {
    let mut keys = Vec::new();
    let read = reader(file.to_vec())?.changes(&mut |_, kv| {
        keys.extend(kv.key.starts_with(PREFIX.as_bytes()).then(|| Blob::from(&kv.key[..])));
        Ok(())
    });
    read.ok().map(|()| keys)
}

async fn restore(config: &Config, platform: &Platform, file: Vec<u8>) -> Option<()> {
    let (sender, chunks) = mpsc::channel(file.len());
    let cluster_id = config.identity().ok()?.cluster_id;
    reader(file)?.chunks(cluster_id, |chunk| sender.try_send(chunk).is_ok()).ok()?;
    drop(sender);
    server::restore(config, platform, chunks).await.ok()
}
