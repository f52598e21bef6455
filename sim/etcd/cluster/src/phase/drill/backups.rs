//! Incidents that start other histories: restores from one or several backups, and members that serve alone.

use mettle_observe::model::{Flags, Role};
use mettle_scenarios::checks::{BACKUP_RESTORED, BACKUP_SALVAGED, MUST_REFUSE, MUST_SERVE};
use mettle_scenarios::time::SECOND;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;

use super::process::Stop;
use super::{Drill, MACHINES, Outcome, with_urls};
use crate::action::operator::oracle::{Directory, Node};
use crate::client::contents::Contents;
use crate::client::{NO_DEADLINE, snapshot};
use crate::target::RestoreOptions;

/// A snapshot file, the options to restore it with, and what the restored members must serve.
#[derive(Clone)]
pub(super) struct Backup {
    file: Vec<u8>,
    options: RestoreOptions,
    contents: Contents,
}

impl Drill {
    pub(super) async fn restore(&mut self) -> Outcome {
        let has_learners = self.situation.voters() < self.all().len();
        let is_as_founded = !has_learners && self.founding.cluster == with_urls(&self.all());
        if let Some(backup) = self.origin.take().filter(|_| is_as_founded) {
            return self.restore_again(backup).await;
        }
        let backup = self.save().await?;
        if !has_learners && self.all().len() > 1 && !self.one_in(3) {
            return self.restore_some(backup).await;
        }
        self.discard(&self.all()).await;
        self.founding.token = self.draw_token();
        self.draw_founders();
        // A minority may start empty, and take the snapshot from the others.
        let source = self.pick_node(Node::is_data_voter);
        let mut empty = self.some_of(self.others(source));
        empty.truncate(self.situation.voters() - self.situation.quorum());
        for member in self.all().into_iter().filter(|it| !empty.contains(it)) {
            self.restore_on(member, &backup, 0, &self.founding.clone()).await?;
        }
        self.origin = Some(backup);
        self.begin_epoch();
        self.start_rest().await
    }

    /// Leaves each member as it is, or restores it from one of two backups. Then reunites them.
    async fn restore_some(&mut self, first: Backup) -> Outcome {
        let backups = [first, self.save().await?];
        let flags = Flags {
            cluster: with_urls(&self.all()),
            token: self.draw_token(),
            ..self.founding.clone()
        };
        let among: &[u8] = self.pick(&[&[1, 0][..], &[1, 2], &[1, 2], &[1, 2, 0]]);
        for (index, member) in self.shuffled(self.all()).into_iter().enumerate() {
            let history = among.get(index).copied().unwrap_or_else(|| self.pick(among));
            if history > 0 {
                self.restore_on(member, &backups[usize::from(history) - 1], history, &flags)
                    .await?;
            }
        }
        self.start_rest().await?;
        self.reunite().await
    }

    /// Restores a quorum from the backup that the cluster began with. The others must keep their later writes.
    async fn restore_again(&mut self, backup: Backup) -> Outcome {
        let members = self.shuffled(self.all());
        let restored = &members[..self.situation.quorum()];
        self.stop(&members).await;
        for &member in restored {
            self.restore_on(member, &backup, 1, &self.founding.clone()).await?;
            self.start(member).await;
        }
        self.verify().await?;
        self.start_rest().await?;
        self.reunite().await
    }

    /// Makes a voter a cluster of its own, empty or restored, while the others still list it.
    pub(super) async fn separate(&mut self) -> Outcome {
        let is_founder = |it: &Member| self.founding.cluster == with_urls(&[*it]);
        let founder = self.situation.select(Node::is_data_voter).into_iter().find(is_founder);
        let member = founder.unwrap_or_else(|| self.pick_node(Node::is_data_voter));
        if !self.can_spare(&[member]) {
            return self.damage().await;
        }
        let mut flags = Flags { cluster: with_urls(&[member]), ..self.founding.clone() };
        // An empty member recognizes its cluster by the token, which shows only in the ids of founders.
        let has_founder = self.all().iter().any(|it| !self.operator.flags(*it).existing);
        if flags.token.is_some() && !has_founder || self.one_in(3) != founder.is_some() {
            let backup = self.save().await?;
            flags.token = self.draw_token();
            self.restore_on(member, &backup, 1, &flags).await?;
            self.node(member).directory =
                Directory::RestoredAlone { has_same_id: flags == self.founding };
        } else {
            self.stop(&[member]).await;
            self.wipe(member);
            self.other_foundings.insert(1, flags.clone());
            self.operator.set_flags(member, flags);
            self.contents.insert(1, Contents::empty());
            *self.node(member) =
                Node { history: 1, ..Node::stopped(Role::Data, true, Directory::Alone) };
        }
        let stopped = if self.one_in(2) { self.all() } else { self.some_of(self.others(member)) };
        self.stop(&stopped).await;
        // Let a leader without a quorum step down.
        self.pause(5 * self.election_ns).await;
        self.verify().await?;
        self.start(member).await;
        self.verify().await?;
        if self.running() == [member] && !self.one_in(4) {
            self.write_alone(member).await?;
            // Until the first checkpoint, only the WAL shows the write.
            if self.faults.one_in(2) {
                self.crash(member).await;
            }
        }
        self.start_rest().await?;
        self.check_kept(member, &self.contents[&1])?;
        if self.node(member).directory == Directory::InConflict {
            return self.resolve_conflict(member).await;
        }
        if self.node(member).is_alone() {
            self.stop(&[member]).await;
            self.empty(member);
        }
        self.set_joining_flags(member);
        self.start_rest().await
    }

    /// Writes through a lone member, after which no peer may change its ids.
    async fn write_alone(&mut self, member: Member) -> Outcome {
        self.write_at(member).await?;
        if self.node(member).directory == Directory::Alone {
            let has_same_id = self.founding.cluster == with_urls(&[member]);
            self.node(member).directory = Directory::WrittenAlone { has_same_id };
            if !has_same_id {
                // Another cluster id is no reason to restart.
                self.repairing.remove(&member);
            }
        }
        Ok(())
    }

    /// Checks that a conflict outlasts its peers and a restart, and then follows its message.
    async fn resolve_conflict(&mut self, member: Member) -> Outcome {
        self.stop(&self.all()).await;
        self.start(member).await;
        self.verify().await?;
        self.check_kept(member, &self.contents[&1])?;
        if self.one_in(2) {
            self.start_rest().await?;
        }
        self.follow_advice(member).await?;
        self.reunite().await
    }

    /// Moves a stopped member's directory away, so that it joins the others.
    fn empty(&mut self, member: Member) {
        self.wipe(member);
        self.set_joining_flags(member);
        let node = self.node(member);
        (node.directory, node.history) = (Directory::Wiped, 0);
    }

    /// Makes a history the cluster's. It trades numbers with the old one, which some members may still have.
    pub(super) fn keep_history(&mut self, history: u8) {
        if history == 0 {
            return;
        }
        let kept = self.contents[&history].clone();
        let old = self.contents.insert(0, kept).unwrap_or_default();
        self.contents.insert(history, old);
        if let Some(founding) = self.other_foundings.remove(&history) {
            self.other_foundings.insert(history, std::mem::replace(&mut self.founding, founding));
            self.origin = None;
            for node in self
                .situation
                .nodes
                .values_mut()
                .filter(|node| [0, history].contains(&node.history))
            {
                node.history = history - node.history;
            }
        }
        self.begin_epoch();
    }

    fn draw_token(&mut self) -> Option<String> {
        if self.one_in(4) {
            Some(format!("restored-{}", self.operator.machines.settings.boot))
        } else {
            self.founding.token.clone()
        }
    }

    /// Saves a backup in a drawn way, and then writes, so that the backup is old.
    async fn save(&mut self) -> Outcome<Backup> {
        let source = self.pick_node(|it| it.role != Role::Arbiter);
        let offline = if self.one_in(3) { None } else { self.save_directory(source).await? };
        let download = async |drill: &Drill| {
            let file = snapshot::download(&drill.operator.client, source, NO_DEADLINE);
            drill.within(5 * SECOND, file).await
        };
        let file = match offline {
            Some(file) => file,
            None => {
                self.retry(MUST_SERVE, source, &format!("{source} sends no snapshot"), download)
                    .await?
            }
        };
        let options =
            RestoreOptions { bump: self.pick(&[0, 0, 0, 0, 1, 1000]), drops_auth: self.one_in(4) };
        let contents = self.contents[&0].clone().restored(options.bump, options.drops_auth);
        let auth = if options.drops_auth { "drops" } else { "keeps" };
        self.step(
            source,
            format!(
                "back up {source} for a restore that adds {} revisions and {auth} the users",
                options.bump
            ),
        );
        self.write().await?;
        Ok(Backup { file, options, contents })
    }

    /// Saves or salvages a copy of a directory. Returns `None` if the command warns of uncommitted writes.
    async fn save_directory(&mut self, source: Member) -> Outcome<Option<Vec<u8>>> {
        let salvages = self.one_in(2);
        // After a graceful stop, no write is only in the WAL.
        let loses_wal = salvages && self.one_in(2);
        if loses_wal {
            self.stop_by(source, Stop::Graceful).await;
        }
        let file = self.save_copy(source, salvages, loses_wal).await?;
        if loses_wal {
            self.start_rest().await?;
        }
        Ok(file)
    }

    pub(super) async fn save_copy(
        &mut self,
        source: Member,
        salvages: bool,
        loses_wal: bool,
    ) -> Outcome<Option<Vec<u8>>> {
        let spare = Member::of(MACHINES.end);
        self.operator.put_back(spare, &self.operator.copy(source));
        if loses_wal {
            self.disks().lose(self.operator.fault, spare, FileClass::Wal);
        }
        self.step(
            source,
            format!("{} the directory of {source}", if salvages { "salvage" } else { "save" }),
        );
        let (check, saved) = if salvages {
            (BACKUP_SALVAGED, self.operator.salvage(source, spare).await)
        } else {
            (BACKUP_RESTORED, self.operator.save(source, spare).await)
        };
        let saved = saved.ok_or((
            check,
            Some(source),
            format!("the directory of {source} cannot be saved"),
        ))?;
        Ok((saved.writes_left == 0).then_some(saved.file))
    }

    /// Makes a backup of a member that does not serve. Returns `None` if the command warns of uncommitted writes.
    pub(super) async fn salvage(&mut self, source: Member) -> Outcome<Option<Backup>> {
        let contents =
            self.contents[&self.situation.nodes[&source].history].clone().restored(0, false);
        let options = RestoreOptions { bump: 0, drops_auth: false };
        Ok(self.save_copy(source, true, false).await?.map(|file| Backup {
            file,
            options,
            contents,
        }))
    }

    pub(super) async fn restore_on(
        &mut self,
        member: Member,
        backup: &Backup,
        history: u8,
        flags: &Flags,
    ) -> Outcome {
        // A drill is about what follows once members with different histories have started.
        self.found_with_quorum();
        let is_used = self.node(member).is_running && self.one_in(4);
        self.stop(&[member]).await;
        self.step(member, format!("restore {member} as history {history}"));
        self.operator.set_flags(member, flags.clone());
        if is_used && self.operator.restore(member, &backup.file, backup.options).await.is_ok() {
            return Err((
                MUST_REFUSE,
                Some(member),
                format!("a restore overwrote the directory of {member}"),
            ));
        }
        self.wipe(member);
        let restored = self.operator.restore(member, &backup.file, backup.options).await;
        restored.map_err(|why| (BACKUP_RESTORED, Some(member), why))?;
        if history > 0 {
            self.other_foundings.insert(history, flags.clone());
        }
        self.contents.insert(history, backup.contents.clone());
        let node = self.node(member);
        (node.directory, node.history) = (Directory::Intact, history);
        Ok(())
    }
}
