//! The final `HashKV` checks: all members must return the same hash, and a put must change it.

use mettle_api::etcdserverpb::HashKvResponse;
use mettle_world::member::Member;

use crate::client::Client;
use crate::outcome::Convergence;
use crate::outcome::Miss;
use crate::phase::attempt::Attempt;
use crate::sabotage::sabotaged;

/// A member's `HashKV` response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    member: Member,
    revision: i64,
    compact_revision: i64,
    hash: u32,
}

impl State {
    fn differs(&self, other: &State) -> bool {
        *self != State { member: self.member, ..*other }
    }

    /// Returns whether the hashes differ at the same compact revision, which means that the stores have diverged.
    fn contradicts(&self, other: &State) -> bool {
        self.hash != other.hash
            && self.compact_revision == other.compact_revision
            && !sabotaged!("hashes never contradict")
    }
}

impl Attempt<'_> {
    /// Checks that all members return the same hash at `revision`, and that they agree on a different hash after one
    /// more put. Returns the revision after that put.
    pub(super) async fn hashes(
        &mut self,
        client: &mut Client,
        members: &[Member],
        revision: i64,
    ) -> Result<i64, Convergence> {
        let before = self.agree(client, members, revision).await?;
        if let Some(first) = members.first() {
            self.progress(client, *first).await.map_err(Convergence::Missed)?;
        }
        let revision = self.read(client, members).await.map_err(Convergence::Missed)?;
        let after = self.agree(client, members, revision).await?;
        match unchanged(&before, &after) {
            Some(miss) => Err(Convergence::HashInsensitive(miss)),
            None => Ok(revision),
        }
    }

    /// Waits until all members report the same current revision, compact revision, and hash at `revision`.
    async fn agree(
        &self,
        client: &Client,
        members: &[Member],
        revision: i64,
    ) -> Result<Vec<State>, Convergence> {
        let mut is_retry = false;
        loop {
            let mut states = Vec::new();
            let mut missing = None;
            for member in members {
                let mut result = client.hash_kv(*member, revision, self.call_ns()).await;
                // At the compact revision, a member may return the hash from before the compaction, which etcd keeps
                // only in memory. The hash of the current revision is always computed.
                if is_retry
                    && let Ok(current) = client.hash_kv(*member, 0, self.call_ns()).await
                    && current.header.is_some_and(|header| header.revision == revision)
                {
                    result = Ok(current);
                }
                match result {
                    Ok(HashKvResponse { header, compact_revision, hash, .. }) => {
                        let revision = header.unwrap_or_default().revision;
                        states.push(State { member: *member, revision, compact_revision, hash });
                    }
                    Err(status) => {
                        let why = status.message();
                        let reason =
                            format!("HashKV at revision {revision} failed at {member}: {why}");
                        missing = Some(Miss::on([*member], reason));
                    }
                }
            }
            if let Some(miss) = first_pair(&states, State::contradicts) {
                return Err(Convergence::HashesDiffer(miss));
            }
            let missing = missing.or_else(|| first_pair(&states, State::differs));
            let Some(miss) = missing else { return Ok(states) };
            is_retry = states.iter().any(|state| state.compact_revision == revision);
            self.retry(client, miss.members, miss.reason).await.map_err(Convergence::Missed)?;
        }
    }
}

/// Returns a finding for the first member whose hash is unchanged after a put, at the same compact revision. Both
/// lists have the same members in the same order.
fn unchanged(before: &[State], after: &[State]) -> Option<Miss> {
    let (was, is) = before.iter().zip(after).find(|(was, is)| {
        was.revision < is.revision
            && was.compact_revision == is.compact_revision
            && was.hash == is.hash
    })?;
    let reason = format!(
        "{} returned the same hash {:08x} at revisions {} and {}, although a put changed the store in between",
        is.member, is.hash, was.revision, is.revision
    );
    Some(Miss::on([is.member], reason))
}

/// Describes the first pair of members for which `apart` is true. All pairs are compared, because two members can
/// conflict while the first member is comparable with neither.
fn first_pair(states: &[State], apart: impl Fn(&State, &State) -> bool) -> Option<Miss> {
    let (first, other) = states.iter().enumerate().find_map(|(place, first)| {
        Some((first, states[place + 1..].iter().find(|other| apart(first, other))?))
    })?;
    let describe = |State { member, revision, compact_revision, hash }: &State| {
        format!(
            "{member} has {hash:08x} (revision {revision}, compact revision {compact_revision})"
        )
    };
    let reason = format!("HashKV responses differ: {}, {}", describe(first), describe(other));
    Some(Miss::on([first.member, other.member], reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn states(all: &[(i64, i64, u32)]) -> Vec<State> {
        let all = Member::all(all.len() as u32).zip(all);
        all.map(|(member, &(revision, compact_revision, hash))| State {
            member,
            revision,
            compact_revision,
            hash,
        })
        .collect()
    }

    #[test]
    fn equal_states_are_not_reported() {
        assert_eq!(first_pair(&states(&[(9, 4, 1), (9, 4, 1)]), State::differs), None);
        assert_eq!(first_pair(&[], |_, _| true), None);
    }

    #[test]
    fn the_first_differing_pair_is_reported() {
        let states = states(&[(9, 4, 0xa), (9, 4, 0xa), (8, 4, 0xb), (7, 4, 0xc)]);
        assert_eq!(
            first_pair(&states, State::differs).unwrap().reason,
            "HashKV responses differ: m1 has 0000000a (revision 9, compact revision 4), m3 has 0000000b \
             (revision 8, compact revision 4)"
        );
    }

    #[test]
    fn all_pairs_are_compared() {
        let states = states(&[(9, 4, 0xa), (9, 5, 0xb), (9, 5, 0xc)]);
        let told = first_pair(&states, State::contradicts).unwrap().reason;
        assert!(told.starts_with("HashKV responses differ: m2"), "{told}");
    }

    #[test]
    fn a_put_must_change_the_hash() {
        let (before, after) = (states(&[(9, 4, 1), (9, 4, 1)]), states(&[(10, 4, 2), (10, 4, 1)]));
        assert_eq!(
            unchanged(&before, &after).unwrap().reason,
            "m2 returned the same hash 00000001 at revisions 9 and 10, although a put changed the store in between"
        );
        let compacted_further = states(&[(10, 6, 1), (10, 6, 1)]);
        assert_eq!(unchanged(&before, &compacted_further), None);
    }

    #[test]
    fn hashes_differ_only_when_both_are_equally_compacted() {
        assert!(states(&[(9, 4, 1), (9, 4, 2)])[0].contradicts(&states(&[(9, 4, 2)])[0]));
        assert!(!states(&[(9, 4, 1)])[0].contradicts(&states(&[(9, 6, 2)])[0]));
    }
}
