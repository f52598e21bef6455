//! A membership change: its request, and how the member list shows it.

use mettle_api::etcdserverpb::Member as Listed;
use mettle_world::host::{moved_peer_url, peer_url};
use mettle_world::member::Member;
use tonic::Status;

use super::Operator;
use super::machines::Machines;

/// A change to the member on one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change<'a> {
    /// Adds a member with the peer URL in the machine's flags.
    Add {
        is_learner: bool,
    },
    Promote,
    Remove,
    /// Gives the member this peer URL.
    Move(&'a str),
}

impl Change<'_> {
    /// Returns whether the member's entry in a member list shows the change.
    pub(crate) fn is_shown(self, entry: Option<&Listed>) -> bool {
        match self {
            Change::Add { .. } => entry.is_some(),
            Change::Promote => entry.is_some_and(|it| !it.is_learner),
            Change::Remove => entry.is_none(),
            Change::Move(url) => entry.is_some_and(|it| it.peer_urls == [url]),
        }
    }
}

/// The response to a change.
#[derive(Debug)]
pub(crate) struct Accepted {
    pub(super) added: Option<Listed>,
    /// The new member list. It is empty after a removal.
    pub(super) members: Vec<Listed>,
}

/// Returns whether a listed member has a peer URL of this machine.
pub(crate) fn is_on(listed: &Listed, machine: Member) -> bool {
    listed.peer_urls.iter().any(|url| [peer_url(machine), moved_peer_url(machine)].contains(url))
}

impl<M: Machines> Operator<M> {
    /// Requests a change at `at`, once. `id` is that of the member on the machine `member`, unless it is to be added.
    pub(crate) async fn request(
        &self,
        at: Member,
        change: Change<'_>,
        (member, id): (Member, u64),
        deadline_ns: u64,
    ) -> Result<Accepted, Status> {
        let client = &self.client;
        let members = match change {
            Change::Add { is_learner } => {
                let url = self.flags(member).peer_url;
                let response = client.member_add(at, &url, is_learner, deadline_ns).await?;
                return Ok(Accepted { added: response.member, members: response.members });
            }
            Change::Promote => client.member_promote(at, id, deadline_ns).await?,
            Change::Remove => client.member_remove(at, id, deadline_ns).await.map(|()| vec![])?,
            Change::Move(url) => client.member_update(at, id, url, deadline_ns).await?,
        };
        Ok(Accepted { added: None, members })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_shows_in_the_entry_of_its_member() {
        let learner = Listed { peer_urls: vec!["a".into()], is_learner: true, ..Listed::default() };
        let voter = Listed { peer_urls: vec!["b".into()], ..Listed::default() };
        let shown = |it: Change<'_>| [None, Some(&learner), Some(&voter)].map(|at| it.is_shown(at));
        assert_eq!(shown(Change::Add { is_learner: true }), [false, true, true]);
        assert_eq!(shown(Change::Promote), [false, false, true]);
        assert_eq!(shown(Change::Remove), [true, false, false]);
        assert_eq!(shown(Change::Move("a")), [false, true, false]);
    }
}
