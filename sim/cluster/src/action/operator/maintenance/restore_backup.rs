//! Restores members from the latest snapshot, with the server's own code.

use mettle_observe::model::{Flags, Role};
use mettle_world::member::Member;

use super::markers::PREFIX;
use super::site::{Site, TIMEOUT};
use super::{add_member, epochs, save_backup};
use crate::action::operator::oracle::Directory;
use crate::target::RestoreOptions;

pub(super) async fn run(site: &mut Site, group: &[Member], new_token: bool, alone: bool) -> bool {
    let with_role = |role| site.model().machines(|it| it.is_enabled && it.role == role);
    let (sources, replicas) = (with_role(Role::Data), with_role(Role::Replica));
    for source in sources {
        if site.backup.is_none() {
            save_backup::run(site, source, false).await;
        }
    }
    let Some((file, parent)) = site.backup.clone() else { return false };
    let (revision, mut keys) =
        site.run.tools().read_snapshot(file.clone()).expect("the file was read when it was saved");
    keys.retain(|(key, ..)| key.starts_with(PREFIX.as_bytes()));
    keys.sort_by_key(|(.., [created, ..])| *created);
    // A replica is not a founder, so it is added to the restored cluster afterwards.
    let group = &group.iter().copied().filter(|it| !replicas.contains(it)).collect::<Vec<_>>();
    site.kill(&[group, &replicas[..]].concat());
    epochs::end(&site.run);
    let mut cluster = if alone { Vec::new() } else { site.model().peer_urls() };
    cluster
        .retain(|(it, _)| !group.contains(it) && site.model().machine(*it).role != Role::Replica);
    cluster.extend(group.iter().map(|member| (*member, site.flags(*member).peer_url)));
    if new_token {
        site.token = Some(format!("restored-{}", site.action.id));
    }
    site.discard(group, Directory::Intact);
    let mut failed = Vec::new();
    for &member in group {
        let (cluster, token, file) = (cluster.clone(), site.token.clone(), file.clone());
        site.model().update(member, |it| {
            it.flags = Flags { cluster, token, existing: false, force: false, ..it.flags.clone() }
        });
        failed.extend((!restore_member(site, member, file).await).then_some(member));
    }
    let voters = site.model().listed_voters();
    let keeps_members =
        cluster.len() == voters.len() && cluster.iter().all(|(it, _)| voters.contains(it));
    site.expose_restored(group, keys.into_iter().map(|(key, ..)| key).collect(), !keeps_members);
    site.declare(&cluster);
    site.assess(&failed);
    if failed.is_empty() && group.len() > cluster.len() / 2 {
        if site.in_service().is_empty() {
            epochs::begin(&site.run, parent.map(|epoch| (epoch, revision)));
            site.markers.make_whole(&site.run);
        } else if cluster.len() > 1 {
            site.markers.state().doubtful.retain(|it| !group.contains(it));
        }
    }
    let started = group
        .iter()
        .copied()
        .filter(|it| site.run.capabilities().detects_unfinished_restore || !failed.contains(it));
    site.start_later(&started.collect::<Vec<_>>()).await;
    for replica in replicas {
        add_member::run(site, replica, true, false).await;
    }
    true
}

async fn restore_member(site: &Site, member: Member, file: Vec<u8>) -> bool {
    if !site.run.capabilities().has_linked_tools {
        let (environment, until_ns) =
            (site.run.environment.clone(), site.now_ns() + TIMEOUT.as_nanos() as u64);
        return site
            .run
            .target
            .restore(environment, (member, site.flags(member)), file, until_ns)
            .await;
    }
    let command = site.command(member, async move |settings, platform| {
        site.run.tools().restore(settings, platform, &file, RestoreOptions::default()).await.ok()
    });
    command.await.is_some()
}
