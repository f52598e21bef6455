//! Follows the remedies that members print, literally, until the cluster has its full size again.
//!
//! The oracle checks each step, and expects the history that the remedy keeps. So a remedy that loses more fails.

use std::collections::BTreeMap;

use mettle_observe::model::{Flags, Role};
use mettle_scenarios::checks::{BACKUP_RESTORED, SAYS_WHY};
use mettle_world::member::Member;
use tonic::Status;

use super::advice::{self, Remedy, Step, When};
use super::backups::Backup;
use super::{Drill, MACHINES, Outcome, with_urls};
use crate::action::operator::change::Change;
use crate::action::operator::oracle::{Directory, Expected, Node, Row};

/// What the steps of one remedy share.
struct Procedure {
    /// The member whose message it is.
    reader: Member,
    /// The members whose directories were moved away, as they were.
    moved: BTreeMap<Member, Node>,
    forced: Option<Member>,
    backup: Option<Backup>,
}

impl Drill {
    /// Reads the messages of the members that do not serve, until all do.
    pub(super) async fn reunite(&mut self) -> Outcome {
        loop {
            let serves = |member: &Member| {
                self.situation
                    .predict(*member)
                    .is_some_and(|row| row.expected() == Expected::Serves)
            };
            let unserved: Vec<_> =
                self.all().into_iter().filter(|member| !serves(member)).collect();
            if unserved.is_empty() {
                self.keep_serving_history();
                return self.verify().await;
            }
            let mut readers = unserved;
            readers.retain(|member| {
                self.node(*member).is_running || self.refusals.contains_key(member)
            });
            if readers.is_empty() {
                self.start_rest().await?;
            } else {
                let reader = self.faults.pick(&readers);
                Box::pin(self.follow_advice(reader)).await?;
            }
        }
    }

    /// Returns the history that has a leader, other than that of a member alone.
    fn serving_history(&self) -> Option<u8> {
        let mut others = self.situation.clone();
        others.nodes.values_mut().for_each(|node| node.is_running &= !node.is_alone());
        (0..3).find(|history| others.has_leader(*history) == Some(true))
    }

    fn keep_serving_history(&mut self) {
        if let Some(history @ 1..) = self.serving_history() {
            self.keep_history(history);
        }
    }

    /// Returns the intact data member with the highest revision.
    fn newest(&self, except: Option<Member>) -> Option<Member> {
        let is_intact = |node: Node| {
            node.role != Role::Arbiter
                && matches!(node.directory, Directory::Intact | Directory::InConflict)
        };
        let mut intact = self.situation.select(is_intact);
        intact.retain(|member| Some(*member) != except && self.situation.behind != Some(*member));
        intact
            .into_iter()
            .max_by_key(|member| self.contents[&self.situation.nodes[member].history].revision())
    }

    fn is_the_case(&self, member: Member, when: When) -> bool {
        let node = self.situation.nodes[&member];
        let others_serve = self.serving_history().is_some();
        let is_down = |other: &Member| {
            !self.situation.nodes[other].is_running && !self.refusals.contains_key(other)
        };
        match when {
            When::PeersAreDown => self.all().iter().any(is_down),
            When::WalIsUnmounted => {
                self.unmounted.contains_key(&member) && node.directory == Directory::WalLost
            }
            When::OneIsIntact => !others_serve && self.newest(None).is_some(),
            When::QuorumIsLost => !others_serve,
            // The other directory is not where it belongs either.
            When::OthersServe if node.directory == Directory::OfAnotherMember => false,
            When::OthersServe => {
                others_serve
                    && (self.serving_history() != Some(node.history)
                        || node.directory != Directory::Intact)
            }
            When::OthersHaveNoQuorum => !others_serve && self.newest(Some(member)).is_some(),
            When::ForceIsMistake => self.operator.flags(member).force,
            When::DirectoryIsMisplaced => node.directory == Directory::OfAnotherMember,
            When::CopyIsCurrent => node.directory == Directory::CopyOfOnlyVoter,
            When::RoleFlagIsWrong => node.directory == Directory::OfAnotherRole,
            When::ChangingRole => {
                let arbiters = self.situation.select(|node| node.role == Role::Arbiter);
                let can_leave =
                    self.situation.predict_remove(member, self.is_strict) == Row::Remove;
                node.directory == Directory::OfAnotherRole
                    && others_serve
                    && can_leave
                    && arbiters.is_empty()
            }
            When::KeepingOwn | When::ReadingData => true,
            When::Never => false,
        }
    }

    /// Follows one of the alternatives in a member's message whose condition is true.
    pub(super) async fn follow_advice(&mut self, reader: Member) -> Outcome {
        let printed = async |drill: &Drill| {
            drill.message_of(reader).ok_or_else(|| Status::unknown("no message"))
        };
        let message = self
            .retry(
                SAYS_WHY,
                reader,
                &format!("{reader} does not say why it does not serve"),
                printed,
            )
            .await?;
        self.run.count_case(SAYS_WHY);
        let unknown = |phrase| {
            (
                SAYS_WHY,
                Some(reader),
                format!("{reader} advises {phrase:?}, which is no step of the manual"),
            )
        };
        let mut remedies = advice::read(&message).map_err(unknown)?;
        remedies.retain(|remedy| self.is_the_case(reader, remedy.when));
        while !remedies.is_empty() {
            let remedy =
                remedies.swap_remove(self.faults.stream.below(remedies.len() as u64) as usize);
            let mut procedure =
                Procedure { reader, moved: BTreeMap::new(), forced: None, backup: None };
            if remedy.steps.contains(&Step::Restore) {
                let source =
                    if remedy.when == When::KeepingOwn { Some(reader) } else { self.newest(None) };
                // The oracle cannot tell what a snapshot holds that omits uncommitted writes.
                let Some(source) = source else { continue };
                procedure.backup = self.salvage(source).await?;
                if procedure.backup.is_none() {
                    continue;
                }
            }
            return self.carry_out(&remedy, procedure).await;
        }
        Err((
            SAYS_WHY,
            Some(reader),
            format!("{reader} prints no remedy for its situation: {message}"),
        ))
    }

    async fn carry_out(&mut self, remedy: &Remedy, mut procedure: Procedure) -> Outcome {
        let Remedy { steps, discards, text, .. } = remedy;
        let reader = procedure.reader;
        self.step(reader, format!("follow the advice of {reader} ({text})"));
        self.run.ledger.count(format!("drill remedy: {text}"), 1);
        let moves = |step: &Step| matches!(step, Step::MoveThis | Step::MoveOthers | Step::MoveAll);
        if steps.iter().any(moves) && !discards {
            return Err((
                SAYS_WHY,
                Some(reader),
                format!("{reader} advises to move data away, and does not say what that loses"),
            ));
        }
        for step in steps {
            Box::pin(self.take_step(*step, &mut procedure)).await?;
        }
        Ok(())
    }

    async fn take_step(&mut self, step: Step, procedure: &mut Procedure) -> Outcome {
        let reader = procedure.reader;
        match step {
            Step::StartPeers => {
                for member in self.situation.select(|node| !node.is_running) {
                    self.start(member).await;
                }
                self.verify().await?;
            }
            Step::StopThis => self.stop(&[reader]).await,
            Step::StopAll => self.stop(&self.all()).await,
            Step::MountWal => self.mount(reader),
            Step::RemoveStamp => self.remove_stamp(reader),
            Step::MoveThis => self.move_away(&[reader], procedure).await?,
            Step::MoveAll => self.move_away(&self.all(), procedure).await?,
            Step::MoveOthers => {
                self.move_away(&self.others(procedure.forced.unwrap_or(reader)), procedure).await?;
            }
            Step::ForceThis | Step::ForceNewest => {
                let forced = if step == Step::ForceThis { Some(reader) } else { self.newest(None) };
                let forced = forced.expect("the condition of the remedy is true");
                procedure.forced = Some(forced);
                let nodes = self.situation.nodes.clone();
                self.force_history_of(forced).await?;
                // The force has changed who votes, and each is added again as what it was.
                procedure.moved.extend(nodes.into_iter().filter(|(member, _)| *member != forced));
            }
            // The oracle has checked the list, and no member of a drill moves unannounced.
            Step::UpdateUrl => {}
            Step::Restore => self.restore_voters(procedure).await?,
            Step::AddOthers => self.add_moved(procedure).await?,
            Step::AddThis => self.add_unless_listed(reader, procedure.moved[&reader]).await?,
            Step::RemoveThis => {
                self.expel(reader).await?;
                self.node(reader).role = Role::Arbiter;
            }
            Step::SaveSnapshot => _ = self.save_copy(reader, false, false).await?,
            Step::Restart
            | Step::StartExisting
            | Step::DropForce
            | Step::TakeRole(_)
            | Step::ReturnDirectory => {
                self.stop(&[reader]).await;
                match step {
                    Step::StartExisting => self.set_joining_flags(reader),
                    Step::DropForce => self.operator.set_force(reader, false),
                    Step::TakeRole(role) => self.put_in_place(reader, role),
                    Step::ReturnDirectory => self.put_in_place(reader, Role::Data),
                    _ => {}
                }
                self.start(reader).await;
                self.verify().await?;
            }
        }
        Ok(())
    }

    async fn move_away(&mut self, group: &[Member], procedure: &mut Procedure) -> Outcome {
        for &member in group {
            let node = *self.node(member);
            // The member must not have deleted what the operator was going to keep.
            if matches!(node.directory, Directory::Intact | Directory::InConflict)
                && self.situation.behind != Some(member)
            {
                self.check_kept(member, &self.contents[&node.history])?;
            }
            procedure.moved.entry(member).or_insert(node);
            self.step(member, format!("move the directory of {member} away"));
            self.discard(&[member]).await;
        }
        Ok(())
    }

    /// Puts a machine with an empty directory back into the cluster that serves.
    async fn add_unless_listed(&mut self, member: Member, was: Node) -> Outcome {
        if !matches!(was.directory, Directory::Removed | Directory::RemovedOnlyVoter) {
            // A leftover member may take the restored id for one that it removed. The new member's log says to stop it.
            if self.has_removed_an_id && self.serving_history() > Some(0) {
                self.stop(&self.situation.select(|node| node.history == 0)).await;
            }
            // The member is still listed, so it counts towards the quorum.
            self.provision(member, Node::stopped(was.role, was.is_voter, Directory::Wiped));
            self.node(member).history = self.serving_history().unwrap_or(0);
            self.keep_serving_history();
            return Ok(());
        }
        self.add_as(member, was.role, was.role != Role::Replica).await
    }

    async fn add_as(&mut self, member: Member, role: Role, is_voter: bool) -> Outcome {
        self.change(member, Change::Add { is_learner: !is_voter }, Row::Add).await?;
        self.provision(member, Node::stopped(role, is_voter, Directory::New));
        Ok(())
    }

    /// Adds the members whose directories were moved away. An arbiter comes last, because it needs data members.
    async fn add_moved(&mut self, procedure: &mut Procedure) -> Outcome {
        let mut moved: Vec<_> = std::mem::take(&mut procedure.moved).into_iter().collect();
        moved.sort_by_key(|(_, node)| node.role == Role::Arbiter);
        for (member, Node { role, is_voter, .. }) in moved {
            self.add_as(member, role, is_voter || role == Role::Arbiter).await?;
            self.set_joining_flags(member);
            self.start(member).await;
            self.verify().await?;
        }
        Ok(())
    }

    async fn restore_voters(&mut self, procedure: &mut Procedure) -> Outcome {
        let backup = procedure.backup.take().ok_or((
            BACKUP_RESTORED,
            None,
            "no snapshot was saved".to_owned(),
        ))?;
        let is_founder = |node: &Node| {
            node.is_voter || node.directory == Directory::Removed && node.role != Role::Replica
        };
        let founders: BTreeMap<_, _> =
            procedure.moved.extract_if(.., |_, node| is_founder(node)).collect();
        let machines: Vec<_> =
            MACHINES.map(Member::of).filter(|member| founders.contains_key(member)).collect();
        self.founding = Flags { cluster: with_urls(&machines), ..self.founding.clone() };
        for (member, node) in founders {
            self.provision(member, Node::stopped(node.role, true, Directory::New));
            self.restore_on(member, &backup, 0, &self.founding.clone()).await?;
        }
        self.origin = Some(backup);
        self.begin_epoch();
        self.start_rest().await?;
        self.add_moved(procedure).await
    }
}
