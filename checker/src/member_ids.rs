//! Tracks the member ids that appear in each member's response headers.

use std::collections::BTreeMap;

use crate::history::{Record, Request, Response};

/// The open watch streams that have carried at most one member id.
///
/// A watch response is recorded when the client reads it, which may be after its sender was replaced. It only shows
/// that the id was in use at some time since the stream began.
#[derive(Debug, Default)]
pub(crate) struct StreamStarts {
    /// For each stream: the time of its first create request, and the member id of its responses.
    open: BTreeMap<u64, (u64, Option<u64>)>,
}

impl StreamStarts {
    /// Returns the earliest time at which the record's header can have been written. Records must be passed in call
    /// order.
    pub(crate) fn earliest_ns(&mut self, record: &Record) -> u64 {
        match (&record.request, record.response.as_ref().and_then(Response::header)) {
            (Request::WatchCreate(create), _) => {
                self.open.entry(create.stream).or_insert((record.call_ns, None));
            }
            (Request::WatchResponse(on), Some(header)) if header.member_id != 0 => {
                if let Some((start_ns, id)) = self.open.get_mut(&on.stream)
                    && *id.get_or_insert(header.member_id) == header.member_id
                {
                    return *start_ns;
                }
                // A stream is ordered, so a delay does not explain a change of id within it.
                self.open.remove(&on.stream);
            }
            (Request::WatchEnd(on), _) => {
                self.open.remove(&on.stream);
            }
            _ => {}
        }
        record.call_ns
    }
}

/// The member ids that one member has reported. `T` identifies the response that first carried each id.
#[derive(Clone, Debug)]
pub(crate) struct Identities<T> {
    told: BTreeMap<u64, Sighting<T>>,
}

#[derive(Clone, Copy, Debug)]
struct Sighting<T> {
    first: T,
    first_return_ns: u64,
    last_call_ns: u64,
}

impl<T> Default for Identities<T> {
    fn default() -> Self {
        Identities { told: BTreeMap::new() }
    }
}

impl<T: Copy> Identities<T> {
    /// Records a response with member id `id`. Returns a conflicting id, if any, and the response that first carried
    /// it. With `replaced`, two ids conflict only if the older one reappears after the newer one.
    pub(crate) fn seen(
        &mut self,
        id: u64,
        [call_ns, return_ns]: [u64; 2],
        what: T,
        replaced: bool,
    ) -> Option<(u64, T)> {
        let new = Sighting { first: what, first_return_ns: return_ns, last_call_ns: call_ns };
        let told = self.told.entry(id).or_insert(new);
        told.first_return_ns = told.first_return_ns.min(return_ns);
        told.last_call_ns = told.last_call_ns.max(call_ns);
        let own = *told;
        let mut others = self.told.iter().filter(|(other, _)| **other != id);
        let contradicts = |other: &Sighting<T>| {
            let comes_before =
                |a: &Sighting<T>, b: &Sighting<T>| a.first_return_ns < b.last_call_ns;
            !replaced || comes_before(other, &own) && comes_before(&own, other)
        };
        let (other, told) = others.find(|(_, other)| contradicts(other))?;
        Some((*other, told.first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_is_not_replaced_has_one_id() {
        let mut ids = Identities::default();
        assert_eq!(ids.seen(7, [0, 5], 'a', false), None);
        assert_eq!(ids.seen(7, [6, 9], 'b', false), None);
        assert_eq!(ids.seen(8, [10, 12], 'c', false), Some((7, 'a')));
    }

    #[test]
    fn an_id_that_was_replaced_never_comes_back() {
        let mut ids = Identities::default();
        assert_eq!(ids.seen(7, [0, 5], 'a', true), None);
        assert_eq!(ids.seen(8, [10, 12], 'b', true), None);
        assert_eq!(ids.seen(7, [11, 13], 'c', true), None, "the two calls overlap");
        assert_eq!(ids.seen(7, [13, 14], 'd', true), Some((8, 'b')));
    }
}
