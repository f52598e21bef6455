//! Operator actions that change the membership or the members' cluster flags.

use mettle_scenarios::checks;
use mettle_scenarios::fault::ClusterFlags;

use super::SECOND_NS;
use super::site::{Listed, POLL, Site};
use crate::host::{moved_peer_url, peer_url};
use crate::member::Member;
use crate::system::CommandLine;

/// How long the operator retries a request (ns).
const RETRY_NS: u64 = 5 * SECOND_NS;

impl Site {
    pub(super) fn free_machine(&self) -> Option<Member> {
        self.machines.keys().copied().find(|member| !self.roster.contains_key(member))
    }

    /// Returns the result of a linearizable `MemberList` on `at`, or `None` if the call fails.
    pub(super) async fn list_at(&self, at: Member) -> Option<Vec<(Member, Listed)>> {
        let members = self.client.member_list(at, true, SECOND_NS).await.ok()?.members;
        let listed = members.into_iter().filter_map(|member| {
            let url = member.peer_urls.into_iter().next()?;
            let is_there =
                |machine: &Member| [peer_url(*machine), moved_peer_url(*machine)].contains(&url);
            let machine = self.machines.keys().copied().find(is_there)?;
            Some((machine, Listed { id: member.id, url, is_learner: member.is_learner }))
        });
        Some(listed.collect())
    }

    /// Reloads the member list from any running member. Returns the member that responded.
    pub(super) async fn refresh(&mut self) -> Option<Member> {
        let running = self.run.cluster.running();
        for at in self.listed().into_iter().map(|(at, _)| at).filter(|at| running.contains(at)) {
            if let Some(listed) = self.list_at(at).await {
                self.set_roster(listed.into_iter().collect());
                return Some(at);
            }
        }
        None
    }

    /// Retries a change until the member list shows it. After a timeout, the change may still take effect unnoticed.
    async fn change(&mut self, member: Member, change: Change) -> bool {
        let until_ns = self.now_ns() + RETRY_NS;
        let mut is_uncertain = false;
        while self.now_ns() < until_ns {
            if let Some(at) = self.refresh().await {
                let (client, listed) = (&self.client, self.roster.get(&member));
                let response = match (&change, listed) {
                    (Change::Add { .. }, Some(_)) | (Change::Remove, None) => return true,
                    (Change::Move(url), Some(listed)) if listed.url == *url => return true,
                    (Change::Move(_), None) => return false,
                    (Change::Add { learner }, None) => {
                        let added =
                            client.member_add(at, &peer_url(member), *learner, SECOND_NS).await;
                        // Use the response: adding a second voter loses the quorum, so `MemberList` would fail.
                        if let Some(new) =
                            added.as_ref().ok().and_then(|added| added.member.as_ref())
                        {
                            let mut roster = self.roster.clone();
                            roster.insert(
                                member,
                                Listed { id: new.id, url: peer_url(member), is_learner: *learner },
                            );
                            self.set_roster(roster);
                            return true;
                        }
                        added.map(drop)
                    }
                    (Change::Remove, Some(listed)) => {
                        client.member_remove(at, listed.id, SECOND_NS).await
                    }
                    (Change::Move(url), Some(listed)) => {
                        client.member_update(at, listed.id, url, SECOND_NS).await.map(drop)
                    }
                };
                is_uncertain |=
                    response.map_or_else(|status| !is_refusal(status.message()), |()| true);
            }
            self.run.sleep(4 * POLL).await;
        }
        if is_uncertain {
            self.is_sound = false;
            self.sizes.insert(self.voters().saturating_sub(1).max(1), u64::MAX);
        }
        false
    }

    pub(super) async fn add(&mut self, member: Member, learner: bool, absent: bool) -> bool {
        self.kill(&[member]);
        self.machine(member).copy = None;
        self.discard(member);
        if !self.change(member, Change::Add { learner }).await {
            return false;
        }
        let (cluster, token) = (self.listed(), self.token.clone());
        self.machine(member).flags = CommandLine {
            peer_url: peer_url(member),
            cluster,
            existing: true,
            token,
            force: false,
        };
        self.forget(member, None);
        self.assess(&[]);
        if !absent {
            self.start(&[member]);
        }
        true
    }

    pub(super) async fn remove(&mut self, member: Member, left_running: bool) -> bool {
        let is_removed = self.roster.len() > 1 && self.change(member, Change::Remove).await;
        if is_removed && !left_running {
            self.stop(&[member]).await;
        }
        self.assess(&[]);
        is_removed
    }

    pub(super) async fn change_url(&mut self, member: Member) -> bool {
        let is_first = self.machines[&member].flags.peer_url == peer_url(member);
        let url = if is_first { moved_peer_url(member) } else { peer_url(member) };
        if !self.change(member, Change::Move(url.clone())).await {
            return false;
        }
        self.stop(&[member]).await;
        let flags = &mut self.machine(member).flags;
        for (_, own) in flags.cluster.iter_mut().filter(|(other, _)| *other == member) {
            own.clone_from(&url);
        }
        flags.peer_url = url;
        self.downtime().await;
        self.start(&[member]);
        true
    }

    pub(super) async fn set_flags(&mut self, group: &[Member], style: ClusterFlags) {
        self.refresh().await;
        self.stop(group).await;
        for &member in group {
            let mut current = self.listed();
            let flags = &mut self.machine(member).flags;
            let own = (member, flags.peer_url.clone());
            current.retain(|(other, _)| *other != member);
            current.push(own.clone());
            (flags.cluster, flags.existing, flags.force) = match style {
                ClusterFlags::Own => (vec![own], false, false),
                ClusterFlags::Absent => (Vec::new(), false, false),
                ClusterFlags::Current => (current, true, false),
            };
        }
        // A member whose directory is still empty may bootstrap a new cluster with these flags.
        let is_pending = |member: &Member| self.amnesia(*member).is_some();
        let pending: Vec<_> = group.iter().copied().filter(is_pending).collect();
        self.assess(&pending);
        self.downtime().await;
        self.start(group);
    }

    /// Restarts a member with `--force-new-cluster`. Returns whether it then acknowledged a write.
    pub(super) async fn force(
        &mut self,
        member: Member,
        keep_flag: bool,
        stop_others: bool,
    ) -> bool {
        self.stop(&if stop_others { self.in_service() } else { vec![member] }).await;
        self.downtime().await;
        self.machine(member).flags.force = true;
        self.expose_forced(member);
        let has_data = !self.held_by(member).is_empty();
        self.start(&[member]);
        let (mut client, until_ns) = (self.client.beside(), self.now_ns() + RETRY_NS);
        let mut is_served = false;
        while !is_served && self.now_ns() < until_ns {
            self.run.sleep(4 * POLL).await;
            is_served = self.writes.write(&mut client, member, SECOND_NS).await.is_some();
        }
        // The flag acts once: a later start with it depends on the marker in the data directory.
        let mut is_ignored = false;
        if self.forced.insert(member)
            && is_served
            && let Some(listed) = self.list_at(member).await
        {
            if has_data {
                self.run.looked(checks::FORCED_ALONE);
                if listed.len() > 1 {
                    let reason = format!(
                        "{member} lists {} members after --force-new-cluster",
                        listed.len()
                    );
                    self.run.broken(checks::FORCED_ALONE, reason);
                }
            } else {
                // etcd ignores the flag in an empty directory, and starts from `--initial-cluster`.
                is_ignored = listed.len() > 1;
            }
        }
        if (is_served || stop_others) && !is_ignored {
            self.declare(&[(member, self.machines[&member].flags.peer_url.clone())]);
        }
        // This affects only the next start. The running process keeps its arguments.
        self.machine(member).flags.force = keep_flag;
        self.run.cluster.set_command_line(member, self.machines[&member].flags.clone());
        is_served
    }
}

enum Change {
    Add { learner: bool },
    Remove,
    Move(String),
}

/// Returns whether an error message guarantees that the change was not applied.
fn is_refusal(message: &str) -> bool {
    ["unhealthy cluster", "not enough started", "too many learner"]
        .iter()
        .any(|text| message.contains(text))
}
