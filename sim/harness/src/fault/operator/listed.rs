//! Whoever asks for the members after an answer to a change reads the change, at whichever member.

use futures_util::future::join_all;
use mettle_api::etcdserverpb::Member as Listed;
use mettle_scenarios::checks;

use super::{Operator, SECOND_NS};
use crate::member::Member;

/// A change that was answered.
#[derive(Clone, Copy, Debug)]
pub(super) enum Changed<'c> {
    /// The member with this id was added.
    Added(u64),
    /// The member with this id was removed. No other one ever has its id.
    Removed(u64),
    /// The member with this id has this peer URL from now on. It moves once.
    Moved(u64, &'c str),
}

impl Changed<'_> {
    fn is_in(self, listed: &[Listed]) -> bool {
        let has = |id| listed.iter().any(|member| member.id == id);
        match self {
            Changed::Added(id) => has(id),
            Changed::Removed(id) => !has(id),
            Changed::Moved(id, url) => {
                listed.iter().any(|member| member.id == id && member.peer_urls == [url])
            }
        }
    }
}

impl Operator<'_> {
    /// Asks all members at once but the one that answered the change, and the one that comes or goes. Who does not answer
    /// is not asked again: a moment later every member knows by itself.
    pub(super) async fn is_listed_everywhere(
        &self,
        at: Member,
        whose: Member,
        changed: Changed<'_>,
    ) {
        let others =
            Member::all(self.run.plan.members).filter(|other| ![at, whose].contains(other));
        let asked = others.map(async |other| {
            let listed = self.client.member_list(other, true, SECOND_NS).await;
            (other, listed)
        });
        for (other, listed) in join_all(asked).await {
            let Ok(listed) = listed else { continue };
            self.run.looked(checks::CHANGE_LISTED);
            if !changed.is_in(&listed.members) {
                let (changed, listed) = match changed {
                    Changed::Added(id) => {
                        (format!("the addition of {id:016x}"), "does not list it")
                    }
                    Changed::Removed(id) => (format!("the removal of {id:016x}"), "lists it"),
                    Changed::Moved(id, url) => {
                        (format!("the move of {id:016x} to {url}"), "lists it elsewhere")
                    }
                };
                let reason = format!(
                    "{at} had answered {changed}, and {other}, asked after that for what the cluster knows, {listed}"
                );
                self.run.broken(checks::CHANGE_LISTED, reason);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_shows_by_the_id_of_its_member() {
        let listed = [Listed { id: 7, peer_urls: vec!["a".to_owned()], ..Listed::default() }];
        assert!(Changed::Added(7).is_in(&listed) && Changed::Removed(8).is_in(&listed));
        assert!(!Changed::Added(8).is_in(&listed) && !Changed::Removed(7).is_in(&listed));
        assert!(Changed::Moved(7, "a").is_in(&listed) && !Changed::Moved(7, "b").is_in(&listed));
    }
}
