//! Tracks revisions whose effect is known but that more than one write could have produced.
//!
//! Follow mode discards a window once the effect of all its revisions is known. Two indeterminate
//! writes may have the same effect at an unclaimed revision. For example, the same key may be removed
//! by a single-key delete, a range delete, or the end of a lease that has no other keys. The store is
//! the same in each case; only the set of writes left for later revisions differs. Such a revision is
//! **ambiguous**, and has several **possible writers**. A set of ambiguous revisions is satisfiable if
//! each can be assigned a distinct writer. A later revision may use a possible writer if the set
//! remains satisfiable without it.
//!
//! All operations that need the same lease count as a single writer: if any of them takes effect
//! later, the lease did not end at the ambiguous revision.
//!
//! No precision is lost. At each unclaimed revision of a discarded window, every write that the
//! evidence allows was tried, and either had the same effect as the chosen write or contradicted the
//! evidence. So every valid order leaves the same store, and the valid orders are exactly the
//! assignments of distinct writers to the unclaimed revisions.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Record, Request};

/// A write or lease end that may have produced a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Writer {
    /// The write of the record with this id.
    Write(u64),
    /// The end of this lease, by revocation or expiry.
    End(i64),
}

impl Writer {
    /// Returns the writer that `record` represents.
    pub(crate) fn of(record: &Record) -> Self {
        match &record.request {
            Request::LeaseRevoke(lease) => Writer::End(lease.id),
            _ => Writer::Write(record.id),
        }
    }

    /// Returns the lease that this writer ends, if any.
    pub(crate) fn ended(self) -> Option<i64> {
        match self {
            Writer::End(lease) => Some(lease),
            Writer::Write(_) => None,
        }
    }
}

/// A revision and the writes that could have produced it.
#[derive(Clone, Debug)]
pub(crate) struct AmbiguousRevision {
    pub(crate) revision: i64,
    /// A time by which the actual writer must have been called.
    pub(crate) by: u64,
    pub(crate) among: Vec<Writer>,
    /// Whether one of the possible writers is a revocation that a client requested.
    pub(crate) asked: bool,
    /// The record id, if a single record is the only possible writer.
    pub(crate) only: Option<u64>,
}

/// The writes that could have produced one unclaimed revision.
#[derive(Clone, Debug)]
pub(crate) struct Attribution {
    /// The revision and its possible writers, in call order.
    pub(crate) ambiguity: AmbiguousRevision,
    /// Whether all possible writers have identical requests, so that the choice among them does not matter.
    pub(crate) alike: bool,
}

/// The writers that are known up to some revision, and the revisions that remain ambiguous.
#[derive(Debug, Default)]
pub(crate) struct Settled {
    /// Writers that have definitely taken effect and so cannot produce a later revision.
    pub(crate) spent: BTreeSet<Writer>,
    /// Revisions whose writer is known.
    pub(crate) made: Vec<(AmbiguousRevision, Writer)>,
    pub(crate) ambiguities: Vec<AmbiguousRevision>,
}

impl Settled {
    /// Combines the ambiguous revisions of earlier windows with the `attributions` of the current one.
    /// `alive(lease, revision)` returns whether a put used the lease after that revision.
    pub(crate) fn new(
        ambiguities: &[AmbiguousRevision],
        attributions: impl Iterator<Item = Attribution>,
        alive: impl Fn(i64, i64) -> bool,
    ) -> Self {
        let mut settled = Settled { ambiguities: ambiguities.to_vec(), ..Settled::default() };
        for Attribution { ambiguity, alike } in attributions {
            // Among identical requests, use up the one called last: it is a candidate for the fewest other
            // revisions.
            let last = ambiguity.among.iter().rfind(|writer| !settled.spent.contains(writer));
            // A lease id that was granted more than once may already be in `spent`.
            let last = last.or(ambiguity.among.first());
            match last.copied() {
                Some(writer) if alike => settled.make(ambiguity, writer),
                _ => settled.ambiguities.push(ambiguity),
            }
        }
        for ambiguity in &mut settled.ambiguities {
            let revision = ambiguity.revision;
            ambiguity
                .among
                .retain(|writer| !matches!(writer, Writer::End(id) if alive(*id, revision)));
        }
        settled.narrow();
        settled
    }

    fn make(&mut self, ambiguity: AmbiguousRevision, writer: Writer) {
        self.spent.insert(writer);
        self.spent.extend(ambiguity.only.map(Writer::Write));
        self.made.push((ambiguity, writer));
    }

    /// Eliminates impossible writers, and resolves the revisions that have only one writer left.
    fn narrow(&mut self) {
        loop {
            let spent = &self.spent;
            for ambiguity in &mut self.ambiguities {
                ambiguity.among.retain(|writer| !spent.contains(writer));
            }
            let count = self.ambiguities.len();
            let (sole, open): (Vec<AmbiguousRevision>, Vec<AmbiguousRevision>) =
                std::mem::take(&mut self.ambiguities)
                    .into_iter()
                    .partition(|ambiguity| ambiguity.among.len() < 2);
            self.ambiguities = open;
            for ambiguity in sole {
                if let Some(writer) = ambiguity.among.first().copied() {
                    self.make(ambiguity, writer);
                }
            }
            if self.ambiguities.len() == count && !self.exclude() {
                break;
            }
        }
        self.close();
    }

    /// Removes a writer from a revision if choosing it would leave another revision with no writer.
    /// Returns whether any was removed.
    fn exclude(&mut self) -> bool {
        let mut wrong: Vec<(usize, Writer)> = Vec::new();
        for places in self.together() {
            let groups: Vec<&[Writer]> =
                places.iter().map(|place| &self.ambiguities[*place].among[..]).collect();
            for (own, place) in places.iter().enumerate() {
                for writer in groups[own] {
                    let mut groups = groups.clone();
                    groups[own] = std::slice::from_ref(writer);
                    if !has_full_matching(&groups, |_| false) {
                        wrong.push((*place, *writer));
                    }
                }
            }
        }
        for (place, writer) in &wrong {
            self.ambiguities[*place].among.retain(|other| other != writer);
        }
        !wrong.is_empty()
    }

    /// Resolves the revisions whose possible writers are all used in every assignment. None of these
    /// writers can take effect later.
    fn close(&mut self) {
        let mut closed: BTreeSet<usize> = BTreeSet::new();
        for places in self.together() {
            let groups: Vec<&[Writer]> =
                places.iter().map(|place| &self.ambiguities[*place].among[..]).collect();
            let needed = |writer: &Writer| {
                writer.ended().is_none() && !has_full_matching(&groups, |other| other == *writer)
            };
            let all = places.iter().zip(&groups).filter(|(_, group)| group.iter().all(needed));
            closed.extend(all.map(|(place, _)| *place));
        }
        for place in closed.into_iter().rev() {
            let done = self.ambiguities.remove(place);
            self.spent.extend(done.among);
        }
    }

    /// Groups the indexes of ambiguous revisions that share possible writers.
    fn together(&self) -> Vec<Vec<usize>> {
        let groups: Vec<&[Writer]> =
            self.ambiguities.iter().map(|ambiguity| &ambiguity.among[..]).collect();
        let mut all = together(&groups);
        all.retain(|places| places.len() > 1);
        all
    }
}

/// Returns the connected components of `groups`, as indexes. Two groups are connected if they share a writer.
pub(super) fn together(groups: &[&[Writer]]) -> Vec<Vec<usize>> {
    let mut holders: BTreeMap<Writer, Vec<usize>> = BTreeMap::new();
    for (place, group) in groups.iter().enumerate() {
        for writer in *group {
            holders.entry(*writer).or_default().push(place);
        }
    }
    let mut seen = vec![false; groups.len()];
    let mut all = Vec::new();
    for first in 0..groups.len() {
        let (mut open, mut own) = (vec![first], Vec::new());
        while let Some(place) = open.pop() {
            if !std::mem::replace(&mut seen[place], true) {
                own.push(place);
                open.extend(groups[place].iter().flat_map(|writer| &holders[writer]));
            }
        }
        own.sort_unstable();
        if !own.is_empty() {
            all.push(own);
        }
    }
    all
}

/// Returns whether each group can be assigned a distinct writer that is not `barred`. Uses bipartite
/// matching with augmenting paths.
pub(super) fn has_full_matching(groups: &[&[Writer]], barred: impl Fn(Writer) -> bool) -> bool {
    let mut matching = Matching { groups, barred, group_of: BTreeMap::new() };
    (0..groups.len()).all(|group| matching.augment(group, &mut BTreeSet::new()))
}

/// A partial matching of groups to writers.
struct Matching<'a, Barred> {
    groups: &'a [&'a [Writer]],
    barred: Barred,
    group_of: BTreeMap<Writer, usize>,
}

impl<Barred: Fn(Writer) -> bool> Matching<'_, Barred> {
    /// Searches for an augmenting path from `group`. `seen` holds the writers already visited.
    fn augment(&mut self, group: usize, seen: &mut BTreeSet<Writer>) -> bool {
        let groups = self.groups;
        for writer in groups[group] {
            if (self.barred)(*writer) || !seen.insert(*writer) {
                continue;
            }
            let holder = self.group_of.get(writer).copied();
            if holder.is_none_or(|holder| self.augment(holder, seen)) {
                self.group_of.insert(*writer, group);
                return true;
            }
        }
        false
    }
}
