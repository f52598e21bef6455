//! The actions that save a snapshot, and restore members from it.

use mettle_observe::model::{Flags, Role};
use mettle_world::member::Member;

use super::markers::PREFIX;
use super::{Maintainer, epochs, outsiders};
use crate::action::operator::machines::TIMEOUT;
use crate::action::operator::oracle::Directory;
use crate::target::RestoreOptions;

impl Maintainer {
    /// Saves a snapshot for a later restore, from a running member or from its directory.
    pub(super) async fn save_backup(&mut self, member: Member, offline: bool) -> bool {
        let epoch = self.data.epoch_of(member);
        let saved = if offline {
            self.operator.stop(&[member]).await;
            let saved = self.operator.save(member, member).await;
            self.operator.start(&[member]);
            saved.map(|it| it.file)
        } else {
            let mut operator = self.operator.beside();
            tokio::select! {
                biased;
                saved = operator.back_up(member) => saved,
                () = self.run.sleep(TIMEOUT) => None,
            }
        };
        let Some(file) = saved.filter(|it| self.run.tools().read_snapshot(it.clone()).is_ok())
        else {
            return false;
        };
        self.backup = Some((file, epoch));
        true
    }

    /// Restores members from the latest snapshot.
    pub(super) async fn restore_backup(
        &mut self,
        group: &[Member],
        new_token: bool,
        alone: bool,
    ) -> bool {
        let (run, model) = (self.run.clone(), self.model().clone());
        let with_role = |role| model.machines(|it| it.is_enabled && it.role == role);
        let (sources, mut replicas) = (with_role(Role::Data), with_role(Role::Replica));
        for source in sources {
            if self.backup.is_none() && !model.is_outside(source) {
                self.save_backup(source, false).await;
            }
        }
        let Some((file, parent)) = self.backup.clone() else { return false };
        let (revision, mut keys) =
            run.tools().read_snapshot(file.clone()).expect("the file was read when it was saved");
        keys.retain(|(key, ..)| key.starts_with(PREFIX.as_bytes()));
        keys.sort_by_key(|(.., [created, ..])| *created);
        // A replica is not a founder, so it is added to the restored cluster afterwards.
        let mut group: Vec<_> = group.iter().copied().filter(|it| !replicas.contains(it)).collect();
        self.operator.kill(&group);
        outsiders::separate(&run, &group, true);
        replicas.retain(|_| model.epoch().is_none());
        self.operator.kill(&replicas);
        let mut cluster = if alone { Vec::new() } else { model.peer_urls() };
        cluster.retain(|(it, _)| !group.contains(it) && model.machine(*it).role != Role::Replica);
        cluster.extend(group.iter().map(|it| (*it, self.operator.flags(*it).peer_url)));
        if new_token {
            self.token = Some(format!("restored-{}", self.operator.fault.0));
        }
        self.discard(&group, Directory::Intact);
        let mut failed = Vec::new();
        for &member in &group {
            let (cluster, token) = (cluster.clone(), self.token.clone());
            self.operator.set_flags(member, Flags { cluster, token, ..Flags::initial(member, 0) });
            let result = self.operator.restore(member, &file, RestoreOptions::default()).await;
            failed.extend(result.is_err().then_some(member));
        }
        let voters = model.listed_voters();
        let keeps_members =
            cluster.len() == voters.len() && cluster.iter().all(|(it, _)| voters.contains(it));
        self.data.expose_restored(
            &group,
            keys.into_iter().map(|(key, ..)| key).collect(),
            !keeps_members,
        );
        outsiders::separate(&run, &group, !alone && !new_token);
        if alone || model.epoch().is_none() {
            self.move_to(&cluster, true);
        }
        self.assess(&failed);
        if failed.is_empty() && group.len() > cluster.len() / 2 && model.epoch().is_none() {
            if self.in_service().is_empty() {
                epochs::begin(&run, parent.map(|epoch| (epoch, revision)), &[]);
                self.markers.make_whole(&run);
            } else if cluster.len() > 1 {
                self.markers.state().doubtful.retain(|it| !group.contains(it));
            }
        }
        group.retain(|it| run.capabilities().detects_unfinished_restore || !failed.contains(it));
        self.start_later(&group).await;
        for replica in replicas {
            self.add_member(replica, true, false).await;
        }
        true
    }
}
