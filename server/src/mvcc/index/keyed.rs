//! A few items in the order of their keys. The keys lie behind one another in one piece of memory, so a search
//! touches few places, and a copy needs one piece more, however many keys there are.

/// Most items of a node. Few in tests, so that small trees are high.
pub(super) const WIDTH: usize = if cfg!(test) { 4 } else { 16 };

/// Room is made for so many more items at a time.
const FEW: usize = 4;

/// See the head of the file. One item more than [`WIDTH`] has room, until the node is split.
#[derive(Clone, Debug)]
pub(super) struct Keyed<T> {
    /// Where in `bytes` each key ends; it begins where the one before ends.
    ends: [u32; WIDTH + 1],
    bytes: Vec<u8>,
    items: Vec<T>,
}

impl<T> Default for Keyed<T> {
    fn default() -> Keyed<T> {
        Keyed { ends: [0; WIDTH + 1], bytes: Vec::new(), items: Vec::new() }
    }
}

impl<T> Keyed<T> {
    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    pub(super) fn items(&self) -> &[T] {
        &self.items
    }

    pub(super) fn items_mut(&mut self) -> &mut [T] {
        &mut self.items
    }

    /// An item, and the key of the next one.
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

    /// The first place from `from` on whose key is not before the one that is looked for.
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

    /// Where a key is, or where it would be.
    pub(super) fn find(&self, key: &[u8]) -> Result<usize, usize> {
        self.find_from(0, key)
    }

    /// The same, when that is not before `from`.
    pub(super) fn find_from(&self, from: usize, key: &[u8]) -> Result<usize, usize> {
        let at = self.place(from, |before| before < key);
        if at < self.len() && self.key(at) == key { Ok(at) } else { Err(at) }
    }

    pub(super) fn insert(&mut self, at: usize, key: &[u8], item: T) {
        let (start, count) = (self.start(at), self.len());
        // Nodes are many: what a vector would keep for more would be much of the memory.
        if self.bytes.capacity() < self.bytes.len() + key.len() {
            self.bytes.reserve_exact(FEW.min(WIDTH + 1 - count) * key.len());
        }
        self.bytes.extend_from_slice(key);
        self.bytes[start..].rotate_right(key.len());
        self.ends.copy_within(at..count, at + 1);
        self.ends[at] = start as u32;
        self.ends[at..=count].iter_mut().for_each(|end| *end += key.len() as u32);
        if self.items.capacity() == count {
            self.items.reserve_exact(FEW.min(WIDTH + 1 - count));
        }
        self.items.insert(at, item);
    }

    /// Makes room for a whole node with keys as long as those that are here.
    pub(super) fn make_room(&mut self) {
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

    /// Keeps the items of which `keep` says so.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        for at in (0..self.len()).rev() {
            if !keep(&mut self.items[at]) {
                self.remove(at);
            }
        }
    }

    /// Splits off everything from `at` on.
    pub(super) fn split_off(&mut self, at: usize) -> Keyed<T> {
        let (start, count) = (self.start(at), self.len());
        let mut right = Keyed { items: self.items.split_off(at), ..Keyed::default() };
        right.bytes = self.bytes.split_off(start);
        for (end, old) in right.ends.iter_mut().zip(&self.ends[at..count]) {
            *end = old - start as u32;
        }
        if right.len() > FEW {
            // What stays moves into less memory: the allocator would keep the old for a vector that only shrinks.
            (self.bytes, self.items) = (self.bytes.clone(), self.items.drain(..).collect());
        }
        right
    }

    /// Adds what comes behind everything that is here.
    pub(super) fn append(&mut self, right: Keyed<T>) {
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

    impl<T: Copy> Keyed<T> {
        fn pairs(&self) -> Vec<(Vec<u8>, T)> {
            (0..self.len()).map(|at| (self.key(at).to_vec(), self.items[at])).collect()
        }
    }

    proptest! {
        /// Keys of any length, the empty one too, beside a vector of pairs.
        #[test]
        fn keys_stay_with_their_items(
            steps in prop::collection::vec((0..4u8, 0..=WIDTH, ".{0,3}"), 0..40),
        ) {
            let (mut keyed, mut pairs) = (Keyed::default(), Vec::new());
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
