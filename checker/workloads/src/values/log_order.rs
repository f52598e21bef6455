//! Checks that all reads of a log agree on its order, and that this follows real time.

use super::key::{Key, Read, Written};
use crate::operation::Span;
use crate::verdict::{Flaw, Flaws};

/// With `has_no_gaps`, each read must be a prefix of the longest.
pub(super) fn check(key: &Key, has_no_gaps: bool, flaws: &mut Flaws) {
    let Some(longest) = key.reads.iter().max_by_key(|read| read.values.len()) else { return };
    let mut ranks = vec![None; key.values.len()];
    for (rank, index) in longest.values.iter().enumerate().rev() {
        ranks[*index] = Some(rank);
    }
    let longest = longest.span.id;
    let mut latest_reads = vec![None; key.values.len()];
    for Read { span: Span { id, .. }, values, .. } in &key.reads {
        let mut latest_write: Option<Span> = None;
        let mut highest_rank = None;
        for (position, index) in values.iter().enumerate() {
            if latest_reads[*index].replace(id) == Some(id) {
                continue;
            }
            let value @ Written { name, write, .. } = &key.values[*index];
            let rank = ranks[*index];
            if let Some(later) =
                latest_write.filter(|later| value.known().is_some_and(|known| known < later.call))
            {
                flaws.add(Flaw::Reordered, name, || {
                    let sentence = format!(
                        "#{id} has {name} after the entry of #{}, which began when {name} was already written",
                        later.id
                    );
                    (sentence, [*id, later.id].into_iter().chain(write.map(|it| it.id)).collect())
                });
            } else if rank.is_some() && rank < highest_rank || has_no_gaps && rank != Some(position)
            {
                flaws.add(Flaw::Reordered, name, || {
                    let sentence = format!("#{id} and #{longest} disagree on the place of {name}");
                    (sentence, vec![*id, longest])
                });
            }
            highest_rank = highest_rank.max(rank);
            latest_write = latest_write.into_iter().chain(*write).max_by_key(|write| write.call);
        }
    }
}
