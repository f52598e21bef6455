//! One possible content of a store. What a crash has lost stays open until a read shows it, so the search never has to
//! guess.

use super::data::{Key, Value};

/// What is known about a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Status {
    /// Whether it may be absent already.
    pub(super) is_in_doubt: bool,
    /// Whether the next crash may lose it.
    pub(super) is_unflushed: bool,
}

impl Status {
    pub(super) const DURABLE: Status = Status { is_in_doubt: false, is_unflushed: false };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    key: Key,
    value: Option<Value>,
    /// The write, whose versions are kept or lost together.
    write: usize,
    status: Status,
}

/// The versions that a read may still return, by key, and then from old to new.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Versions(Vec<Version>);

impl Versions {
    fn end_of(&self, key: Key) -> usize {
        self.0.partition_point(|it| it.key <= key)
    }

    fn newest(&self, key: Key) -> Option<Version> {
        self.0[..self.end_of(key)].last().filter(|it| it.key == key).copied()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.0.iter().map(|it| it.key)
    }

    /// Returns a key's value, and whether that is in doubt.
    pub(super) fn get(&self, key: Key) -> (Option<Value>, bool) {
        self.newest(key).map_or((None, false), |it| (it.value, it.status.is_in_doubt))
    }

    pub(super) fn write(&mut self, write: usize, changes: &[(Key, Option<Value>)], status: Status) {
        for &(key, value) in changes {
            self.0.insert(self.end_of(key), Version { key, value, write, status });
        }
    }

    pub(super) fn flush(&mut self) {
        for version in &mut self.0 {
            version.status.is_unflushed = false;
        }
    }

    pub(super) fn crash(&mut self) {
        for Version { status, .. } in &mut self.0 {
            status.is_in_doubt |= status.is_unflushed;
        }
    }

    /// Adds each content to `possible` in which `key` has `value`. Returns the last value that it compared.
    pub(super) fn read(
        mut self,
        key: Key,
        value: Option<Value>,
        possible: &mut Vec<Versions>,
    ) -> Option<Value> {
        while let Some(newest) = self.newest(key).filter(|it| it.status.is_in_doubt) {
            if newest.value == value {
                let (mut kept, mut keys) = (self.clone(), 0);
                for version in kept.0.iter_mut().filter(|it| it.write == newest.write) {
                    version.status.is_in_doubt = false;
                    keys += 1;
                }
                possible.push(kept);
                // To lose a write of one key instead would allow no further reply.
                if keys == 1 {
                    return value;
                }
            }
            self.0.retain(|it| it.write != newest.write);
        }
        let (held, _) = self.get(key);
        if held == value {
            possible.push(self);
        }
        held
    }

    /// Drops what no read can return, so that equivalent contents are equal.
    pub(super) fn compact(&mut self) {
        let mut covered = None;
        self.0.reverse();
        self.0.retain_mut(|version| {
            if covered == Some(version.key) {
                return false;
            }
            if version.status != Status::DURABLE {
                return true;
            }
            (covered, version.write) = (Some(version.key), usize::MAX);
            version.value.is_some()
        });
        self.0.reverse();
    }

    /// Continues a digest.
    pub(super) fn digest(&self, mut digest: u128) -> u128 {
        const ODD: u128 = 0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645;
        let mut add = |word: u128| {
            digest = (digest ^ word).wrapping_mul(ODD).rotate_left(64).wrapping_mul(ODD);
        };
        add(self.0.len() as u128);
        for Version { key, value, write, status } in &self.0 {
            add(value.map_or(0, |Value(number, len)| u128::from(number) << 64 | len as u128));
            let flags = u128::from(status.is_in_doubt) << 1 | u128::from(status.is_unflushed);
            add((*write as u128) << 64 | u128::from(key.0) << 2 | flags);
        }
        digest
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.0.capacity() * size_of::<Version>()
    }
}
