//! The contents of a B+tree node: a few items sorted by key.
//!
//! All keys are concatenated in one buffer, so a search is cache-friendly and a clone needs one allocation for them.

/// The maximum number of items in a node. Small in tests, so that small trees have several levels.
pub(super) const WIDTH: usize = if cfg!(test) { 4 } else { 16 };

/// The number of items by which the capacity grows at a time.
const GROWTH_STEP: usize = 4;

/// Items sorted by key. There is space for one item beyond [`WIDTH`], until the node is split.
#[derive(Clone, Debug)]
pub(super) struct NodeItems<T> {
    /// The end offset of each key in `bytes`. Each key starts where the previous one ends.
    ends: [u32; WIDTH + 1],
    bytes: Vec<u8>,
    items: Vec<T>,
}

impl<T> Default for NodeItems<T> {
    fn default() -> NodeItems<T> {
        NodeItems { ends: [0; WIDTH + 1], bytes: Vec::new(), items: Vec::new() }
    }
}

impl<T> NodeItems<T> {
    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    pub(super) fn items(&self) -> &[T] {
        &self.items
    }

    pub(super) fn items_mut(&mut self) -> &mut [T] {
        &mut self.items
    }

    /// Returns the item at `at` and the key of the following item.
    pub(super) fn item_and_next(&mut self, at: usize) -> (&mut T, Option<&[u8]>) {
        let next = self.ends[..self.items.len()].get(at + 1);
        let next = next.map(|end| &self.bytes[self.ends[at] as usize..*end as usize]);
        (&mut self.items[at], next)
    }

    fn start(&self, at: usize) -> usize {
        if at == 0 { 0 } else { self.ends[at - 1] as usize }
    }

    pub(super) fn key(&self, at: usize) -> &[u8] {
        &self.bytes[self.start(at)..self.ends[at] as usize]
    }

    /// Returns the first position at or after `from` whose key does not satisfy `is_before`.
    pub(super) fn place(&self, from: usize, is_before: impl Fn(&[u8]) -> bool) -> usize {
        let (mut low, mut high) = (from, self.len());
        while low < high {
            let middle = low.midpoint(high);
            if is_before(self.key(middle)) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Returns the position of `key`, or as an error the position at which it would be inserted.
    pub(super) fn find(&self, key: &[u8]) -> Result<usize, usize> {
        self.find_from(0, key)
    }

    /// Like `find`, but searches only from position `from` on.
    pub(super) fn find_from(&self, from: usize, key: &[u8]) -> Result<usize, usize> {
        let at = self.place(from, |before| before < key);
        if at < self.len() && self.key(at) == key { Ok(at) } else { Err(at) }
    }

    pub(super) fn insert(&mut self, at: usize, key: &[u8], item: T) {
        let (start, count) = (self.start(at), self.len());
        // Grow in small steps: there are many nodes, so doubling the capacity would waste much memory.
        if self.bytes.capacity() < self.bytes.len() + key.len() {
            self.bytes.reserve_exact(GROWTH_STEP.min(WIDTH + 1 - count) * key.len());
        }
        self.bytes.extend_from_slice(key);
        self.bytes[start..].rotate_right(key.len());
        self.ends.copy_within(at..count, at + 1);
        self.ends[at] = start as u32;
        self.ends[at..=count].iter_mut().for_each(|end| *end += key.len() as u32);
        if self.items.capacity() == count {
            self.items.reserve_exact(GROWTH_STEP.min(WIDTH + 1 - count));
        }
        self.items.insert(at, item);
    }

    /// Reserves capacity for a full node, assuming the current average key length.
    pub(super) fn reserve_full_node(&mut self) {
        let more = WIDTH + 1 - self.len();
        self.items.reserve_exact(more);
        self.bytes.reserve_exact(more * self.bytes.len() / self.len());
    }

    pub(super) fn remove(&mut self, at: usize) -> (Vec<u8>, T) {
        let (start, end, count) = (self.start(at), self.ends[at] as usize, self.len());
        let key: Vec<u8> = self.bytes.drain(start..end).collect();
        self.ends.copy_within(at + 1..count, at);
        self.ends[at..count - 1].iter_mut().for_each(|end| *end -= key.len() as u32);
        (key, self.items.remove(at))
    }

    /// Keeps only the items for which `keep` returns true.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        for at in (0..self.len()).rev() {
            if !keep(&mut self.items[at]) {
                self.remove(at);
            }
        }
    }

    /// Splits off everything from `at` on.
    pub(super) fn split_off(&mut self, at: usize) -> NodeItems<T> {
        let (start, count) = (self.start(at), self.len());
        let mut right = NodeItems { items: self.items.split_off(at), ..NodeItems::default() };
        right.bytes = self.bytes.split_off(start);
        for (end, old) in right.ends.iter_mut().zip(&self.ends[at..count]) {
            *end = old - start as u32;
        }
        if right.len() > GROWTH_STEP {
            // Reallocate the left part, because the allocator would not release memory for an in-place shrink.
            (self.bytes, self.items) = (self.bytes.clone(), self.items.drain(..).collect());
        }
        right
    }

    /// Appends `right`, whose keys must all be greater than this node's.
    pub(super) fn append(&mut self, right: NodeItems<T>) {
        let (start, count) = (self.bytes.len() as u32, self.len());
        for (end, old) in self.ends[count..].iter_mut().zip(&right.ends[..right.len()]) {
            *end = old + start;
        }
        self.bytes.extend(right.bytes);
        self.items.extend(right.items);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    impl<T: Copy> NodeItems<T> {
        fn pairs(&self) -> Vec<(Vec<u8>, T)> {
            (0..self.len()).map(|at| (self.key(at).to_vec(), self.items[at])).collect()
        }
    }

    proptest! {
        /// Compares with a vector of pairs, for keys of varying length including the empty key.
        #[test]
        fn keys_stay_with_their_items(
            steps in prop::collection::vec((0..4u8, 0..=WIDTH, ".{0,3}"), 0..40),
        ) {
            let (mut keyed, mut pairs) = (NodeItems::default(), Vec::new());
            for (number, (step, at, key)) in steps.into_iter().enumerate() {
                let at = at.min(pairs.len());
                match step {
                    0 | 1 if pairs.len() <= WIDTH => {
                        keyed.insert(at, key.as_bytes(), number);
                        pairs.insert(at, (key.into_bytes(), number));
                    }
                    2 if at < pairs.len() => prop_assert_eq!(keyed.remove(at), pairs.remove(at)),
                    3 => {
                        let right = keyed.split_off(at);
                        prop_assert_eq!(right.pairs(), &pairs[at..]);
                        prop_assert_eq!(keyed.pairs(), &pairs[..at]);
                        keyed.append(right);
                    }
                    _ => {
                        keyed.retain(|item| *item % 3 != 0);
                        pairs.retain(|(_, item)| item % 3 != 0);
                    }
                }
                prop_assert_eq!(keyed.pairs(), &pairs[..]);
            }
        }
    }
}
