//! Gives the address of a dead member, which its cluster still lists, to a member of another cluster.

use mettle_observe::model::{Flags, Role};
use mettle_scenarios::checks::{MUST_SERVE, SAME_CONTENTS};
use mettle_world::host::peer_url;
use mettle_world::member::Member;

use super::process::Stop;
use super::{Drill, Outcome, with_urls};
use crate::action::operator::change::Change;
use crate::action::operator::oracle::{Directory, Node};
use crate::client::NO_DEADLINE;

impl Drill {
    pub(super) async fn reuse(&mut self) -> Outcome {
        let member = self.pick_node(|_| true);
        let partner = self.free_machine();
        let mut pair = [member, partner];
        pair.sort_unstable();
        let flags = Flags { cluster: with_urls(&pair), ..self.founding.clone() };
        // The same founders and token make the same cluster id, which nothing can tell apart.
        let is_founder = self.founding.cluster.iter().all(|(founder, _)| pair.contains(founder));
        if !self.can_spare(&[member]) || is_founder {
            return self.damage().await;
        }
        let node = *self.node(member);
        self.stop(&[member]).await;
        self.wipe(member);
        self.step(member, format!("give the address of {member} to a new cluster with {partner}"));
        for machine in pair {
            self.operator.machines.roles.insert(machine, Role::Data);
            self.separate_from_checks(machine);
        }
        if self.one_in(2) {
            for machine in [member, partner] {
                self.operator.set_flags(machine, flags.clone());
                self.boot(machine);
                self.pause(4 * self.election_ns).await;
            }
        } else {
            self.join_later(member, partner, flags).await?;
        }
        let list = async |drill: &Drill| drill.members(member, true).await;
        let listed = self
            .retry(MUST_SERVE, member, &format!("{member} does not serve its new cluster"), list)
            .await?;
        self.run.count_case(SAME_CONTENTS);
        if !listed.iter().any(|listed| listed.peer_urls == [peer_url(partner)]) {
            return Err((
                SAME_CONTENTS,
                Some(member),
                format!("{member} has joined the old cluster, which its flags do not name"),
            ));
        }
        self.provision(partner, Node::stopped(Role::Data, true, Directory::New));
        self.discard(&[partner]).await;
        self.stop_by(member, Stop::Kill).await;
        self.wipe(member);
        self.provision(member, Node::stopped(node.role, node.is_voter, Directory::Wiped));
        self.set_joining_flags(member);
        self.start_rest().await
    }

    /// Starts `member` with `existing`, before `partner` has founded the new cluster and added it.
    async fn join_later(&mut self, member: Member, partner: Member, flags: Flags) -> Outcome {
        self.operator.set_flags(member, Flags { existing: true, ..flags.clone() });
        self.boot(member);
        self.pause(4 * self.election_ns).await;
        self.operator.set_flags(partner, Flags { cluster: with_urls(&[partner]), ..flags });
        self.boot(partner);
        let add = async |drill: &Drill| {
            let change = Change::Add { is_learner: false };
            drill
                .within(
                    10 * drill.election_ns,
                    drill.operator.request(partner, change, (member, 0), NO_DEADLINE),
                )
                .await
        };
        self.retry(MUST_SERVE, partner, &format!("{partner} does not add {member}"), add)
            .await
            .map(drop)
    }
}
