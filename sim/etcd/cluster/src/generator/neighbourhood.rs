//! Draws keys and ranges from a few consecutive keys, so that any two ranges are often equal, nested, overlapping,
//! adjacent or apart.

use mettle_checker::history::Blob;
use mettle_world::stream::Stream;

use super::{KeyNames, Span};

/// The number of keys that serve as bounds.
const WIDTH: u32 = 6;

/// A few consecutive keys.
#[derive(Clone, Copy)]
pub(super) struct Neighbourhood {
    keys: KeyNames,
    first: u32,
}

impl Neighbourhood {
    pub(super) fn draw(keys: KeyNames, stream: &mut Stream) -> Neighbourhood {
        // Most keys of a large key space never exist, but the first ones are hot.
        let first = if stream.below(2) == 0 { 0 } else { keys.draw(stream).saturating_sub(2) };
        Neighbourhood { keys, first }
    }

    pub(super) fn key(self, stream: &mut Stream) -> Blob {
        self.keys.name(self.first + stream.below(WIDTH.into()) as u32)
    }

    /// Draws a key, its immediate successor, or a prefix of it.
    fn bound(self, stream: &mut Stream) -> Blob {
        let key = self.key(stream);
        match stream.below(10) {
            0 | 1 => [&key[..], &[0]].concat().into(),
            2 if key.len() > 1 => key[..key.len() - 1].into(),
            _ => key,
        }
    }

    /// Draws a range. It may be a single key, empty, inverted, or unbounded at either end.
    pub(super) fn span(self, stream: &mut Stream) -> Span {
        let mut bounds = [self.bound(stream), self.bound(stream)];
        bounds.sort();
        let [low, high] = bounds;
        match stream.below(16) {
            0..=2 => Span::one(&self.key(stream)),
            3 => Span::new(&high, &low),
            4 => Span { key: high, ..Span::everything() },
            5 => Span { range_end: low, ..Span::everything() },
            _ => Span::new(&low, &high),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use mettle_scenarios::settings::Traffic;
    use mettle_world::stream::Streams;

    use super::*;

    #[test]
    fn two_ranges_take_all_thirteen_relations_of_intervals() {
        let keys = KeyNames::new(&Traffic { keys: 2000, ..Traffic::default() });
        let (mut stream, mut relations) = (Streams::new(1).open("test", 0, 0), BTreeSet::new());
        for _ in 0..2000 {
            let near = Neighbourhood::draw(keys, &mut stream);
            let [a, b] =
                [near.span(&mut stream), near.span(&mut stream)].map(|it| [it.key, it.range_end]);
            if a[0] < a[1] && b[0] < b[1] {
                relations.insert(a.map(|bound| [bound.cmp(&b[0]), bound.cmp(&b[1])]));
            }
        }
        assert_eq!(relations.len(), 13);
    }
}
