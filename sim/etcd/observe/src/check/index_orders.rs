//! Counts the orders of a member's indexes at each recovery, election and snapshot install, for a sweep's coverage.

use mettle_platform::hook::{Fact, RaftEvent};

use crate::check::{Check, Context, Event, register};
use crate::violation::MaybeViolation;

#[derive(Debug, Default)]
struct IndexOrders {
    /// The applied, commit and last index, once Raft runs.
    raft: Option<[u64; 3]>,
    /// The start and the last index of the recovered WAL.
    wal: [u64; 2],
}

register!(IndexOrders, Process, rank = 320);

impl Check for IndexOrders {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let count = |occasion: &str, indexes: &mut [(&str, u64)]| {
            at.model.count_seen(format!("order at {occasion}: {}", order(indexes)), 1);
        };
        match (event, self.raft) {
            (Event::Raft(RaftEvent::Tick(own) | RaftEvent::Hears(own, _)), _) => {
                self.raft = Some([own.applied, own.commit, own.last]);
            }
            (Event::Fact(Fact::Recovered { start, last, .. }), _) => self.wal = [start, last],
            (Event::Fact(Fact::StoreOpened { index }), None) => {
                let [start, last] = self.wal;
                count("recovery", &mut [("snapshot", start), ("applied", index), ("last", last)]);
            }
            // A defragmentation also replaces the store, but never by one beyond the commit index.
            (Event::Fact(Fact::StoreOpened { index }), Some([applied, commit, last]))
                if index > commit =>
            {
                count(
                    "install",
                    &mut [
                        ("applied", applied),
                        ("commit", commit),
                        ("last", last),
                        ("snapshot", index),
                    ],
                );
            }
            (Event::Fact(Fact::BecameLeader { .. }), Some([applied, commit, last])) => {
                count("election", &mut [("applied", applied), ("commit", commit), ("last", last)]);
            }
            _ => {}
        }
        None
    }
}

/// Returns a text such as `applied = commit < last`.
fn order(indexes: &mut [(&str, u64)]) -> String {
    indexes.sort_by_key(|(_, index)| *index);
    let sign = |pair: &[(&str, u64)]| if pair[0].1 == pair[1].1 { " = " } else { " < " };
    let rest = indexes.windows(2).flat_map(|pair| [sign(pair), pair[1].0]);
    std::iter::once(indexes[0].0).chain(rest).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn equal_indexes_keep_their_places() {
        assert_eq!(super::order(&mut [("b", 2), ("c", 1), ("a", 2)]), "c < b = a");
    }
}
