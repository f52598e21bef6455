//! Compares each running member of a drill with the oracle's prediction.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_observe::model::Role;
use mettle_scenarios::checks::{self, MUST_REFUSE, MUST_SERVE, MUST_WAIT, SAME_CONTENTS, SAYS_WHY};
use mettle_scenarios::time::SECOND;
use mettle_world::host::peer_url;
use mettle_world::member::Member;
use tonic::{Code, Status};

use super::process::{RESTARTS, Stop};
use super::{Drill, Outcome};
use crate::action::operator::oracle::{Directory, Expected, NEEDS_OPERATOR, REMINDER_NS, Row};
use crate::client::contents::Contents;
use crate::show::Show as _;

/// The start of the error that a member in a conflict returns to its clients.
const IN_CONFLICT: &str = "waiting for an operator";
/// The time in which a lone member must notice a cluster that connects to it (ns).
const NOTICE_NS: u64 = 3 * SECOND;

impl Drill {
    /// Checks every running member. One that was refused is then stopped, and one that serves counts as intact.
    pub(super) async fn verify(&mut self) -> Outcome {
        let (began_ns, mut rows) = (self.run.now_ns(), Vec::new());
        for member in self.running() {
            let row = self.situation.predict(member);
            self.repairing.extend((!row.is_some_and(Row::stays_up)).then_some(member));
            rows.extend(row.map(|row| (member, row)));
            if row.is_none() {
                let what = "a step of a drill, whose result depends on how much of the log is left";
                self.run.model().not_checked(what.to_owned());
            }
        }
        // Waiting takes long, and Raft's own checks cover a plain lack of quorum.
        if rows.iter().all(|(_, row)| *row == Row::NoQuorum) && !self.one_in(4) {
            rows.clear();
        }
        // A wrong start explains what happens to the others. A lone member reacts to their election.
        rows.sort_by_key(|(member, row)| {
            (
                !matches!(row.expected(), Expected::Refused(_)),
                self.situation.nodes[member].is_alone(),
            )
        });
        let mut waiting = Vec::new();
        for &(member, row) in &rows {
            let due = match row.expected() {
                Expected::Serves => "serve",
                Expected::Waits => "wait",
                Expected::Refused(_) => "be refused",
            };
            self.transcript.remark(member, format!("{member} ({}) must {due}", row.text()));
            self.run.ledger.count(row.counter(), 1);
            if self.node(member).is_alone() && rows.len() > 1 {
                self.pause(NOTICE_NS).await;
            }
            match row.expected() {
                Expected::Serves => self.serves(member, row).await?,
                Expected::Refused(text) => self.is_refused(member, row, text).await?,
                Expected::Waits => waiting.push((member, row)),
            }
        }
        self.wait(&waiting, began_ns).await?;
        for &(member, row) in waiting.iter().filter(|(_, row)| row.is_conflict()) {
            self.reports_conflict(member, row).await?;
        }
        // Only the peers can say that a repair is impossible.
        let all_respond = self.listed().iter().all(|it| self.situation.nodes[it].is_running);
        for (member, reason) in std::mem::take(&mut self.exits) {
            let is_stuck =
                reason.contains(NEEDS_OPERATOR) && self.situation.voters() < 3 && all_respond;
            if !(self.repairing.contains(&member) && (reason.contains(RESTARTS) || is_stuck)) {
                return Err((
                    MUST_SERVE,
                    Some(member),
                    format!("{member} exited without a cause: {reason}"),
                ));
            }
        }
        for member in self.running() {
            self.faults.disarm(member);
        }
        self.check_observer()
    }

    pub(super) async fn members(
        &self,
        at: Member,
        linearizable: bool,
    ) -> Result<Vec<pb::Member>, Status> {
        let list = self.at(at).call(pb::MemberListRequest { linearizable });
        Ok(self.within(self.election_ns, list).await?.members)
    }

    async fn serves(&mut self, member: Member, row: Row) -> Outcome {
        self.run.count_case(MUST_SERVE);
        let who = format!("{member} ({})", row.text());
        let list = async |drill: &Drill| drill.members(member, true).await;
        let listed = self.retry(MUST_SERVE, member, &format!("{who} does not serve"), list).await?;
        if row == Row::OldCopyResumes {
            self.ends_repair(member, &who).await?;
        }
        let node = self.node(member);
        match row {
            Row::Unreached | Row::RestoredAlone | Row::IgnoresOtherId => {}
            Row::Superseded => (node.directory, node.history) = (Directory::Intact, 0),
            _ => node.directory = Directory::Intact,
        }
        let node = *node;
        self.faults.disarm(member);
        self.faults.tampered.remove(&member);
        if node.history == 0 && !node.is_alone() {
            self.run.observer.admit_spare(member);
        }
        // The removal of a member ends its alarms.
        let mut source = self.contents[&node.history].clone();
        source.alarms.retain(|alarm| listed.iter().any(|it| it.id == alarm.member_id));
        let expected = if node.is_alone() { vec![member] } else { self.listed() };
        let entry =
            |url, is_voter| format!("{} at {url}", if is_voter { "voter" } else { "learner" });
        let expected: BTreeSet<_> = expected
            .iter()
            .map(|it| entry(peer_url(*it), self.situation.nodes[it].is_voter))
            .collect();
        let listed: BTreeSet<_> =
            listed.iter().map(|it| entry(it.peer_urls.join(","), !it.is_learner)).collect();
        if listed != expected {
            let reason = format!(
                "{who} lists the URLs and votes {} instead of {}",
                listed.show(),
                expected.show()
            );
            return Err((SAME_CONTENTS, Some(member), reason));
        }
        if !self.compared.insert(member) || node.role == Role::Arbiter {
            return Ok(());
        }
        self.run.count_case(SAME_CONTENTS);
        let difference = self.read(member).await?.difference(&source);
        difference.map_or(Ok(()), |it| {
            Err((SAME_CONTENTS, Some(member), format!("{who} differs from its source in {it}")))
        })
    }

    /// A member that resumes from an old copy serves at once, but distrusts its files until it has written to the log.
    async fn ends_repair(&mut self, member: Member, who: &str) -> Outcome {
        let trusts = async |drill: &Drill| {
            let is_marked = drill.operator.copy(member).files().any(|(path, _)| path == "log.lost");
            if is_marked { Err(Status::unknown("it has the file `log.lost`")) } else { Ok(()) }
        };
        self.retry(MUST_SERVE, member, &format!("{who} does not end its repair"), trusts).await
    }

    pub(super) async fn read(&mut self, member: Member) -> Outcome<Contents> {
        let read = async |it: &Drill| it.within(3 * SECOND, Contents::read(it.at(member), 0)).await;
        self.retry(MUST_SERVE, member, &format!("{member} does not return its contents"), read)
            .await
    }

    async fn is_refused(&mut self, member: Member, row: Row, text: &str) -> Outcome {
        self.run.count_case(MUST_REFUSE);
        let exits = async |drill: &Drill| {
            let exit = drill.exits.iter().find(|(it, why)| *it == member && why.contains(text));
            match exit {
                None if drill.silently_refused != Some(member) => {
                    Err(Status::unknown(format!("no exit with {text:?}")))
                }
                exit => Ok(exit.map(|(_, why)| why.clone())),
            }
        };
        let failure = format!("{member} ({}) is not refused", row.text());
        let message = self.retry(MUST_REFUSE, member, &failure, exits).await?;
        self.refusals.extend(message.map(|message| (member, message)));
        self.stop_by(member, Stop::Kill).await;
        Ok(())
    }

    /// Checks that members log why they wait, and do not serve although they have had the time for an election.
    async fn wait(&mut self, waiting: &[(Member, Row)], began_ns: u64) -> Outcome {
        if waiting.is_empty() {
            return Ok(());
        }
        self.pause((began_ns + 5 * self.election_ns).saturating_sub(self.run.now_ns())).await;
        let explains = async |drill: &Drill| {
            let silent = waiting.iter().find(|(member, _)| !drill.has_explained(*member));
            silent.map_or(Ok(()), |(it, row)| Err(Status::unknown(format!("{it}: {}", row.text()))))
        };
        let explained = self
            .retry(SAYS_WHY, waiting[0].0, "a member does not log why it waits", explains)
            .await;
        let reads = join_all(waiting.iter().map(|(member, _)| self.members(*member, true))).await;
        self.run.count_case(MUST_WAIT);
        if let Some(((member, row), _)) = waiting.iter().zip(reads).find(|(_, read)| read.is_ok()) {
            return Err((
                MUST_WAIT,
                Some(*member),
                format!("{member} ({}) serves, but must wait", row.text()),
            ));
        }
        self.run.count_case(SAYS_WHY);
        explained
    }

    /// Checks that a member tells its clients of a conflict. From then on, only the operator can end its wait.
    async fn reports_conflict(&mut self, member: Member, row: Row) -> Outcome {
        let reports = async |drill: &Drill| match drill.members(member, false).await {
            Err(it) if it.code() == Code::Unavailable && it.message().starts_with(IN_CONFLICT) => {
                Ok(())
            }
            Err(status) => Err(status),
            Ok(_) => Err(Status::unknown("it lists its members")),
        };
        let failure = format!("{member} ({}) does not report a conflict", row.text());
        self.retry(SAYS_WHY, member, &failure, reports).await?;
        if self.node(member).is_alone() {
            self.node(member).directory = Directory::InConflict;
        }
        Ok(())
    }

    fn has_explained(&self, member: Member) -> bool {
        self.message_of(member).is_some()
    }

    /// Returns the current message of a member that waits or was refused.
    pub(super) fn message_of(&self, member: Member) -> Option<String> {
        let node = self.operator.machines.node(member);
        let logged = node.and_then(|node| self.run.observer.spare_explanation(node));
        let logged = logged.filter(|(at_ns, _)| self.run.now_ns() < at_ns + REMINDER_NS);
        let exit =
            self.exits.iter().find(|(it, why)| *it == member && why.contains(NEEDS_OPERATOR));
        let exit = exit.map(|(_, why)| why).or(self.refusals.get(&member));
        logged.map(|(_, message)| message).or(exit.cloned())
    }

    /// Checks that a member's files still hold the latest write of `contents`, which its cluster may lack.
    pub(super) fn check_kept(&self, member: Member, contents: &Contents) -> Outcome {
        let has_keys = self.situation.nodes[&member].role != Role::Arbiter;
        let Some(marker) = contents.value(super::writes::MARKER).filter(|_| has_keys) else {
            return Ok(());
        };
        self.run.count_case(checks::LAST_COPY);
        let image = self.operator.copy(member);
        let is_it = |bytes: &[u8]| bytes[0] == marker[0] && bytes == marker;
        if image.files().any(|(_, bytes)| bytes.windows(marker.len()).any(is_it)) {
            return Ok(());
        }
        Err((
            checks::LAST_COPY,
            Some(member),
            format!("{member} has deleted a write that the cluster may lack"),
        ))
    }
}
