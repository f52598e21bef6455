//! Directed test: only a random quorum is healed and the other members are frozen. Writes must succeed.
//!
//! Healing all members at once would hide a bug that makes the cluster depend on all of them. For one seed in three,
//! the leader is then asked to transfer leadership to a frozen member. That must fail, and writes must succeed again.

use mettle_observe::model::Role;
use mettle_scenarios::directed::DirectedTest;
use mettle_world::member::Member;
use mettle_world::stream::{FaultId, Stream};

use super::test::{Abort, Outcome, Test};
use crate::client::Client;
use crate::context::RunContext;
use crate::outcome::Miss;
use crate::phase::attempt::Attempt;

const FREEZE: FaultId = FaultId(DirectedTest::BareQuorum.id());

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let core = MinimalQuorum::start(test.run).ok_or(Abort::Needs("a quorum of intact voters"))?;
    let progress = core.progress(test.run, client).await;
    core.release(test.run);
    Ok(progress?)
}

/// A minimal quorum of running members, with the frozen members and the time at which they were frozen.
#[derive(Clone, Debug)]
pub struct MinimalQuorum {
    members: Vec<Member>,
    rest: Vec<Member>,
    from_ns: u64,
}

impl MinimalQuorum {
    /// Picks a random quorum of members with intact disks, starts them, and freezes the others. Returns `None` if a
    /// quorum needs every member, or if too few disks are intact.
    pub fn start(run: &RunContext) -> Option<MinimalQuorum> {
        let (refused, voters) = (run.cluster.refused(), run.model().voters());
        let (mut whole, mut rest) = (run.model().members(), run.model().members());
        whole.retain(|it| voters.contains(it) && !refused.contains(it) && run.budget.is_whole(*it));
        // A repaired arbiter may lack the entries that a data member has missed, and it cannot send a snapshot.
        whole.retain(|it| run.role_of(*it) != Role::Arbiter || !run.budget.was_damaged(*it));
        let mut stream = run.environment.streams_now().open("converge core", 0, 0);
        let members = drawn(run.all_voters().len() as u32, whole, &mut stream)?;
        rest.retain(|member| !members.contains(member));
        for member in &rest {
            run.cluster.set_aside(*member, FREEZE);
        }
        for member in &members {
            run.cluster.raise(*member);
        }
        let from_ns = run.now_ns();
        Some(MinimalQuorum { members, rest, from_ns })
    }

    /// Writes through each member of the quorum. The error describes the write that did not succeed in time.
    pub async fn progress(&self, run: &RunContext, client: &mut Client) -> Result<(), Miss> {
        self.writes(run, client, "after the faults were healed").await?;
        let tries_transfer =
            run.environment.streams_now().open("converge heir", 0, 0).below(3) == 0;
        if tries_transfer && !self.rest.is_empty() && run.capabilities().has_maintenance_api {
            for member in &self.members {
                // Only the leader attempts the transfer, which times out.
                let order = client.hand_over(*member, self.rest[0], run.spec.traffic.deadline_ns);
                let _ = run.check_transfer(*member, self.rest[0], order).await;
            }
            self.writes(run, client, "after a leadership transfer to a frozen member").await?;
        }
        Ok(())
    }

    async fn writes(&self, run: &RunContext, client: &mut Client, after: &str) -> Result<(), Miss> {
        let running =
            self.members.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
        let mut attempt = Attempt { run, deadline_ns: 0, puts: 0 };
        let result = attempt.recover(client, self.members.clone()).await;
        result.map_err(|Miss { members, reason }| {
            Miss::on(
                members,
                format!("{after}, with {running} running and all others frozen: {reason}"),
            )
        })
    }

    /// Resumes or starts all members.
    pub fn release(&self, run: &RunContext) {
        run.exempt_since(&self.rest, self.from_ns);
        run.cluster.raise_all();
    }
}

/// Picks a random minimal quorum from `whole`, the members with intact disks, and preserves their order.
fn drawn(members: u32, mut whole: Vec<Member>, stream: &mut Stream) -> Option<Vec<Member>> {
    let quorum = members as usize / 2 + 1;
    if quorum == members as usize || whole.len() < quorum {
        return None;
    }
    while whole.len() > quorum {
        whole.remove(stream.below(whole.len() as u64) as usize);
    }
    Some(whole)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use mettle_world::stream::Streams;

    use super::*;

    fn cores(members: u32, whole: &[u32]) -> BTreeSet<Option<Vec<Member>>> {
        let whole: Vec<Member> = whole.iter().copied().map(Member::of).collect();
        let of = |seed| Streams::new(seed).open("converge core", 0, 0);
        (0..100).map(|seed| drawn(members, whole.clone(), &mut of(seed))).collect()
    }

    #[test]
    fn every_intact_quorum_is_drawn_by_some_seed() {
        assert_eq!(cores(3, &[1, 2, 3]).len(), 3);
        assert_eq!(cores(5, &[1, 2, 3, 4, 5]).len(), 10);
        assert_eq!(cores(3, &[1, 3]), BTreeSet::from([Some(vec![Member::of(1), Member::of(3)])]));
        for (members, whole) in [(1, &[1][..]), (3, &[2][..]), (5, &[1, 4][..])] {
            assert_eq!(cores(members, whole), BTreeSet::from([None]));
        }
    }
}
