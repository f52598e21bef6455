//! Reserves indeterminate writes that may already have taken effect in an earlier window of follow mode.

use std::collections::BTreeMap;

use super::ambiguity::{AmbiguousRevision, Writer, has_full_matching, together};
use crate::history::{Record, Request};

/// The possible writers of the revisions that earlier windows left ambiguous.
#[derive(Debug, Default)]
pub(crate) struct Reservations {
    /// The possible writers of each revision. Revisions that share a writer are in the same group.
    groups: Vec<Vec<Vec<Writer>>>,
    /// For each possible writer: the index of its group.
    at: BTreeMap<Writer, usize>,
    /// Maps the index of each reserved write to the writer that it represents.
    of: BTreeMap<u32, Writer>,
}

impl Reservations {
    /// Builds the reservations. `writes` must yield all indeterminate writes in call order.
    pub(in crate::linearizability) fn new<'a>(
        ambiguities: &[AmbiguousRevision],
        writes: impl Iterator<Item = &'a Record>,
    ) -> Self {
        if ambiguities.is_empty() {
            return Reservations::default();
        }
        let all: Vec<&[Writer]> =
            ambiguities.iter().map(|ambiguity| &ambiguity.among[..]).collect();
        let groups = together(&all).into_iter().map(|places| {
            places.into_iter().map(|place| ambiguities[place].among.clone()).collect::<Vec<_>>()
        });
        let groups: Vec<Vec<Vec<Writer>>> = groups.collect();
        let at = groups.iter().enumerate().flat_map(|(place, groups)| {
            groups.iter().flatten().map(move |writer| (*writer, place))
        });
        let at: BTreeMap<Writer, usize> = at.collect();
        let of = writes.enumerate().filter_map(|(number, record)| {
            let lease = match &record.request {
                Request::LeaseRevoke(lease) => Some(lease.id),
                Request::Put(put) if put.lease != 0 => Some(put.lease),
                _ => None,
            };
            let of_lease = lease.map(Writer::End).filter(|end| at.contains_key(end));
            let own = Some(Writer::Write(record.id)).filter(|own| at.contains_key(own));
            Some((number as u32, of_lease.or(own)?))
        });
        let of = of.collect();
        Reservations { groups, at, of }
    }

    /// Returns the writer that write `number` represents, if the write is reserved.
    pub(in crate::linearizability) fn of(&self, number: u32) -> Option<Writer> {
        self.of.get(&number).copied()
    }

    /// Returns whether every revision in the group of `one` can still get a distinct writer without
    /// using `one` or a `claimed` writer.
    pub(in crate::linearizability) fn is_satisfiable_without(
        &self,
        one: Writer,
        claimed: impl Fn(Writer) -> bool,
    ) -> bool {
        let groups = &self.groups[self.at[&one]];
        let groups: Vec<&[Writer]> = groups.iter().map(|group| &group[..]).collect();
        has_full_matching(&groups, |other| other == one || claimed(other))
    }
}
