//! A segment tree, which finds the next large number of a list in logarithmic time.

use std::ops::Range;

#[derive(Clone)]
pub(super) struct Maxima {
    /// Each node has the maximum of its children `2 * node` and `2 * node + 1`. The second half are the leaves.
    nodes: Vec<u64>,
}

impl Maxima {
    pub(super) fn new(numbers: impl ExactSizeIterator<Item = u64>) -> Maxima {
        let leaves = numbers.len().next_power_of_two();
        let mut nodes = vec![0; leaves];
        nodes.extend(numbers);
        nodes.resize(2 * leaves, 0);
        for node in (1..leaves).rev() {
            nodes[node] = nodes[2 * node].max(nodes[2 * node + 1]);
        }
        Maxima { nodes }
    }

    pub(super) fn get(&self, index: usize) -> u64 {
        self.nodes[self.nodes.len() / 2 + index]
    }

    pub(super) fn set(&mut self, index: usize, number: u64) {
        let mut node = self.nodes.len() / 2 + index;
        self.nodes[node] = number;
        while node > 1 {
            node /= 2;
            self.nodes[node] = self.nodes[2 * node].max(self.nodes[2 * node + 1]);
        }
    }

    /// Returns the first of these indexes whose number is greater than `floor`.
    pub(super) fn first_above(&self, indexes: Range<usize>, floor: u64) -> Option<usize> {
        if indexes.is_empty() {
            return None;
        }
        let leaves = self.nodes.len() / 2;
        let mut node = leaves + indexes.start;
        while self.nodes[node] <= floor {
            // Climb while this is a right child, and then go to the right neighbour.
            node >>= node.trailing_ones();
            if node == 0 {
                return None;
            }
            node += 1;
        }
        while node < leaves {
            node = 2 * node + usize::from(self.nodes[2 * node] <= floor);
        }
        Some(node - leaves).filter(|index| *index < indexes.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_what_a_scan_finds() {
        for len in 0..10 {
            let mut numbers: Vec<u64> = (0..len as u64).map(|index| index * 7 % 5).collect();
            let mut maxima = Maxima::new(numbers.iter().copied());
            for changed in 0..len {
                numbers[changed] = (numbers[changed] + 2) % 4;
                maxima.set(changed, numbers[changed]);
                for (start, floor) in (0..=len).flat_map(|at| (0..5).map(move |it| (at, it))) {
                    let indexes = start..len - changed % 2;
                    let scanned = indexes.clone().find(|index| numbers[*index] > floor);
                    assert_eq!(maxima.first_above(indexes, floor), scanned);
                }
            }
        }
    }
}
