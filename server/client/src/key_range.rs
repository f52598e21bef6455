//! Key ranges, in the form that etcd's API uses.

use std::ops::Bound;

use bytes::Bytes;

/// As a key, the smallest one. As the end of a range, no end.
const ZERO: Bytes = Bytes::from_static(b"\0");

/// A single key, or a half-open interval of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key.
    pub key: Bytes,
    /// The key after the last one. Empty for a single key, and `\0` for no end.
    pub range_end: Bytes,
}

impl KeyRange {
    /// Returns the range of one key.
    pub fn key(key: impl Into<Bytes>) -> KeyRange {
        KeyRange { key: key.into(), range_end: Bytes::new() }
    }

    /// Returns the range of all keys that start with `prefix`. The empty prefix matches every key.
    pub fn prefix(prefix: impl Into<Bytes>) -> KeyRange {
        let key: Bytes = prefix.into();
        let range_end = key.iter().rposition(|byte| *byte < 0xff).map_or(ZERO, |last| {
            let mut end = key[..=last].to_vec();
            end[last] += 1;
            end.into()
        });
        KeyRange { key: if key.is_empty() { ZERO } else { key }, range_end }
    }

    /// Returns whether the range is inverted, and so contains no key.
    pub fn is_empty(&self) -> bool {
        !self.contains(&self.key)
    }

    /// Returns whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        std::ops::RangeBounds::<[u8]>::contains(&self.bounds(), key)
    }

    /// Returns whether this range contains every key of `other`.
    pub fn covers(&self, other: &KeyRange) -> bool {
        self.contains(&other.key)
            && match (self.bounds().1, other.bounds().1) {
                (Bound::Unbounded, _) | (_, Bound::Included(_)) => true,
                (Bound::Excluded(own), Bound::Excluded(end)) => end <= own,
                _ => false,
            }
    }

    pub(crate) fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let end = match &self.range_end[..] {
            [] => Bound::Included(&self.key[..]),
            [0] => Bound::Unbounded,
            end => Bound::Excluded(end),
        };
        (Bound::Included(&self.key[..]), end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_at_its_successor() {
        let end = |prefix: &'static [u8]| KeyRange::prefix(prefix).range_end;
        assert_eq!(
            [end(b"a/"), end(b"a\xff"), end(b"\xff"), end(b"")],
            [&b"a0"[..], b"b", b"\0", b"\0"]
        );
        assert!(
            KeyRange::prefix("a/").contains(b"a/\xff") && !KeyRange::prefix("a/").contains(b"a0")
        );
    }

    #[test]
    fn a_range_covers_only_what_lies_inside() {
        let (all, dir) = (KeyRange::prefix(""), KeyRange::prefix("a/"));
        assert!(
            all.covers(&dir)
                && all.covers(&all)
                && dir.covers(&dir)
                && dir.covers(&KeyRange::key("a/b"))
        );
        assert!(
            !dir.covers(&all)
                && !dir.covers(&KeyRange::prefix("a"))
                && !KeyRange::key("a/").covers(&dir)
        );
        assert!(!dir.covers(&KeyRange { key: "a/b".into(), range_end: ZERO }));
        assert!(KeyRange { key: "b".into(), range_end: "a".into() }.is_empty() && !dir.is_empty());
    }
}
