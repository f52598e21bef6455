//! A core alone: a quorum drawn by coins is healed, everybody else stands still, and writes succeed.
//!
//! When everything is healed at once, a cluster that needs every one of its members looks well. So
//! before that happens the core has to make progress by itself. Some cores are told then to have a member lead that
//! stands still: that cannot be, and they have to go on.

use mettle_scenarios::directed::DirectedTest;

use super::{Attempt, Script};
use crate::client::Client;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const FREEZE: FaultId = FaultId(DirectedTest::BareQuorum.id());

pub(super) struct BareQuorum;

impl Script for BareQuorum {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let Some(core) = Core::raise(attempt.run) else { return Ok(()) };
        let progress = core.progress(attempt.run, client).await;
        core.release(attempt.run);
        progress
    }
}

/// The members of a core, and since when the others stand still.
#[derive(Clone, Debug)]
pub struct Core {
    members: Vec<Member>,
    rest: Vec<Member>,
    from_ns: u64,
}

impl Core {
    /// Draws a core of members whose copies are whole, starts it, and freezes the others. `None` for a
    /// cluster without a minority, and where too few copies are whole.
    pub fn raise(run: &RunContext) -> Option<Core> {
        let refused = run.cluster.refused();
        let is_whole = |member: &Member| !refused.contains(member) && run.atlas.is_whole(*member);
        let whole: Vec<Member> = Member::all(run.plan.members).filter(is_whole).collect();
        let mut stream = run.environment.streams_now().open("converge core", 0, 0);
        let members = drawn(run.plan.members, whole, &mut stream)?;
        let rest: Vec<Member> =
            Member::all(run.plan.members).filter(|member| !members.contains(member)).collect();
        for member in &rest {
            run.cluster.set_aside(*member, FREEZE);
        }
        for member in &members {
            run.cluster.raise(*member);
        }
        let from_ns = run.environment.now_ns();
        Some(Core { members, rest, from_ns })
    }

    /// Writes through each member of the core; what was missing at the deadline, in words.
    pub async fn progress(&self, run: &RunContext, client: &mut Client) -> Result<(), String> {
        self.writes(run, client, "healed").await?;
        let has_heir = run.environment.streams_now().open("converge heir", 0, 0).below(3) == 0;
        if has_heir && run.custom.system.has_hashes() {
            self.hands_over_in_vain(run, client).await;
            self.writes(run, client, "left to lead again").await?;
        }
        Ok(())
    }

    /// Whoever leads is told to hand over to somebody who stands still.
    async fn hands_over_in_vain(&self, run: &RunContext, client: &Client) {
        let deadline_ns = run.plan.traffic.deadline_ns;
        for member in &self.members {
            // Only the leader tries; it says no after some time.
            let order = client.hand_over(*member, self.rest[0], deadline_ns);
            let _ = run.judge_handover(*member, self.rest[0], order).await;
        }
    }

    async fn writes(
        &self,
        run: &RunContext,
        client: &mut Client,
        after: &str,
    ) -> Result<(), String> {
        let deadline_ns = run.environment.now_ns() + run.plan.converge_ns;
        let mut attempt = Attempt { run, deadline_ns, puts: 0 };
        for member in &self.members {
            attempt.progress(client, *member).await.map_err(|reason| {
                let members: Vec<String> = self.members.iter().map(ToString::to_string).collect();
                format!("with {} {after} and all others frozen: {reason}", members.join(" and "))
            })?;
        }
        Ok(())
    }

    /// Everybody goes on.
    pub fn release(&self, run: &RunContext) {
        run.exempt_since(&self.rest, self.from_ns);
        run.cluster.raise_all();
    }
}

/// A quorum of `members` by coins, ascending.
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

    use super::*;
    use crate::stream::Streams;

    fn cores(members: u32, whole: &[u32]) -> BTreeSet<Option<Vec<Member>>> {
        let whole: Vec<Member> = whole.iter().copied().map(Member::of).collect();
        let of = |seed| Streams::new(seed).open("converge core", 0, 0);
        (0..100).map(|seed| drawn(members, whole.clone(), &mut of(seed))).collect()
    }

    #[test]
    fn every_quorum_of_whole_members_is_drawn_by_some_seed() {
        assert_eq!(cores(3, &[1, 2, 3]).len(), 3);
        assert_eq!(cores(5, &[1, 2, 3, 4, 5]).len(), 10);
        assert_eq!(cores(3, &[1, 3]), BTreeSet::from([Some(vec![Member::of(1), Member::of(3)])]));
        for (members, whole) in [(1, &[1][..]), (3, &[2][..]), (5, &[1, 4][..])] {
            assert_eq!(cores(members, whole), BTreeSet::from([None]));
        }
    }
}
