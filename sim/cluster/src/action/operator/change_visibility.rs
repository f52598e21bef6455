//! Checks that an acknowledged membership change is visible to a linearizable `MemberList` on every member.

use futures_util::future::join_all;
use mettle_api::etcdserverpb::Member as Listed;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::Operator;

/// An acknowledged membership change.
#[derive(Clone, Copy, Debug)]
pub(super) enum Changed<'c> {
    /// The member with this id was added.
    Added(u64),
    /// The member with this id was removed. Ids are never reused.
    Removed(u64),
    /// The member with this id has a new peer URL.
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
    /// Queries all members concurrently, except `at`, which acknowledged the change, and `whose`, its subject. Failed
    /// calls are not retried, because a moment later even a stale read would show the change.
    pub(super) async fn is_listed_everywhere(
        &self,
        at: Member,
        whose: Member,
        changed: Changed<'_>,
    ) {
        if self.run.model().epoch().is_none() {
            return;
        }
        let others =
            self.run.model().members().into_iter().filter(|other| ![at, whose].contains(other));
        let calls = others.map(async |it| (it, self.client.member_list(it, true, SECOND).await));
        let (change, defect) = match changed {
            Changed::Added(id) => (format!("the addition of {id:016x}"), "omits that member"),
            Changed::Removed(id) => (format!("the removal of {id:016x}"), "still has that member"),
            Changed::Moved(id, url) => {
                (format!("{id:016x}'s new peer URL {url}"), "does not show that URL")
            }
        };
        for (other, listed) in join_all(calls).await {
            let Ok(listed) = listed else { continue };
            let reason = format!(
                "{at} acknowledged {change}, but a later linearizable MemberList on {other} {defect}"
            );
            self.run.verify(checks::CHANGE_LISTED, changed.is_in(&listed.members), reason);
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
