//! Hashes at the end of a run: all members say one, and it shows what was written.

use super::{Attempt, RETRY_NS};
use crate::client::Client;
use crate::member::Member;
use crate::outcome::Convergence;
use crate::sabotage::sabotaged;

/// What one member says of its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    revision: i64,
    compact_revision: i64,
    hash: u32,
}

impl State {
    /// Whether the two cannot both be right: equally compacted, they must say the same hash.
    fn contradicts(&self, other: &State) -> bool {
        self.hash != other.hash
            && self.compact_revision == other.compact_revision
            && !sabotaged!("hashes never contradict")
    }
}

impl Attempt<'_> {
    /// All members say the same hash at `revision`, and after one more put the same other one. The
    /// revision of that put.
    pub(super) async fn hashes(
        &mut self,
        client: &mut Client,
        members: &[Member],
        revision: i64,
    ) -> Result<i64, Convergence> {
        let missed = |reason| Convergence::Missed { reason };
        let before = self.agree(client, members, revision).await?;
        if let Some(first) = members.first() {
            self.progress(client, *first).await.map_err(missed)?;
        }
        let revision = self.read(client, members).await.map_err(missed)?;
        let after = self.agree(client, members, revision).await?;
        match unchanged(&before, &after) {
            Some(reason) => Err(Convergence::HashInsensitive { reason }),
            None => Ok(revision),
        }
    }

    /// Every member stands at `revision`, and all say the same hash.
    async fn agree(
        &self,
        client: &Client,
        members: &[Member],
        revision: i64,
    ) -> Result<Vec<(Member, State)>, Convergence> {
        loop {
            let mut states = Vec::new();
            let mut missing = None;
            for member in members {
                match client.hash_kv(*member, revision, self.call_ns()).await {
                    Ok(answer) => {
                        let state = State {
                            revision: answer.header.map_or(0, |header| header.revision),
                            compact_revision: answer.compact_revision,
                            hash: answer.hash,
                        };
                        states.push((*member, state));
                    }
                    Err(status) => {
                        missing = Some(format!(
                            "{member} has no hash at revision {revision}: {}",
                            status.message()
                        ));
                    }
                }
            }
            if let Some(reason) = first_pair(&states, State::contradicts) {
                return Err(Convergence::HashesDiffer { reason });
            }
            let missing = missing.or_else(|| first_pair(&states, |a, b| a != b));
            let Some(reason) = missing else { return Ok(states) };
            if self.late() {
                return Err(Convergence::Missed { reason });
            }
            client.pause(RETRY_NS).await;
        }
    }
}

/// The first member whose hash is what it was, though both stores are equally compacted and one has a
/// put more; in words.
fn unchanged(before: &[(Member, State)], after: &[(Member, State)]) -> Option<String> {
    let same = |(member, was): &(Member, State)| {
        let (_, is) = after.iter().find(|(other, _)| other == member)?;
        let changed = was.revision < is.revision && was.compact_revision == is.compact_revision;
        (changed && was.hash == is.hash).then(|| {
            format!(
                "{member} has the hash {:08x} at revision {} and at revision {}, though a put lies \
                 between",
                is.hash, was.revision, is.revision
            )
        })
    };
    before.iter().find_map(same)
}

/// The first two members whose states are apart, in words: any two, since a third one may agree with
/// neither.
fn first_pair(
    states: &[(Member, State)],
    apart: impl Fn(&State, &State) -> bool,
) -> Option<String> {
    let mut pairs = states
        .iter()
        .enumerate()
        .flat_map(|(place, first)| states[place + 1..].iter().map(move |other| (first, other)));
    let ((first, a), (other, b)) = pairs.find(|((_, a), (_, b))| apart(a, b))?;
    let say = |member: &Member, state: &State| {
        let State { revision, compact_revision, hash } = state;
        format!("{member} at revision {revision}, compacted at {compact_revision}: {hash:08x}")
    };
    Some(format!("hash of {}, of {}", say(first, a), say(other, b)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn states(all: &[(i64, i64, u32)]) -> Vec<(Member, State)> {
        let state = |&(revision, compact_revision, hash): &(i64, i64, u32)| State {
            revision,
            compact_revision,
            hash,
        };
        Member::all(all.len() as u32).zip(all.iter().map(state)).collect()
    }

    #[test]
    fn equal_members_are_no_pair() {
        assert_eq!(first_pair(&states(&[(9, 4, 1), (9, 4, 1)]), |a, b| a != b), None);
        assert_eq!(first_pair(&[], |_, _| true), None);
    }

    #[test]
    fn the_first_member_that_is_apart_is_named_with_both_states() {
        let states = states(&[(9, 4, 0xa), (9, 4, 0xa), (8, 4, 0xb), (7, 4, 0xc)]);
        assert_eq!(
            first_pair(&states, |a, b| a != b).unwrap(),
            "hash of m1 at revision 9, compacted at 4: 0000000a, of m3 at revision 8, compacted at \
             4: 0000000b"
        );
    }

    #[test]
    fn any_two_members_may_be_apart() {
        let states = states(&[(9, 4, 0xa), (9, 5, 0xb), (9, 5, 0xc)]);
        let told = first_pair(&states, State::contradicts).unwrap();
        assert!(told.starts_with("hash of m2"), "{told}");
    }

    #[test]
    fn a_hash_shows_a_put() {
        let (before, after) = (states(&[(9, 4, 1), (9, 4, 1)]), states(&[(10, 4, 2), (10, 4, 1)]));
        assert_eq!(
            unchanged(&before, &after).unwrap(),
            "m2 has the hash 00000001 at revision 9 and at revision 10, though a put lies between"
        );
        assert_eq!(unchanged(&before, &states(&[(10, 6, 1), (10, 6, 1)])), None, "more is gone");
    }

    #[test]
    fn hashes_differ_only_when_both_are_equally_compacted() {
        assert!(states(&[(9, 4, 1), (9, 4, 2)])[0].1.contradicts(&states(&[(9, 4, 2)])[0].1));
        assert!(!states(&[(9, 4, 1)])[0].1.contradicts(&states(&[(9, 6, 2)])[0].1));
    }
}
