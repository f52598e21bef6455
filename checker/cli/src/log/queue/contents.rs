//! The state of a queue. The search keeps one state per operation, so states share their elements.
//!
//! A state points into a linked list of all values that were ever enqueued, newest first. Each node also has a jump
//! pointer, as in a skew-binary random-access list, so that the head of the queue is found in logarithmic time.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::rc::Rc;

/// The elements of a queue.
#[derive(Clone, Default)]
pub(crate) struct Contents {
    newest: Option<Rc<Node>>,
    /// The number of values that have left the queue, which is the position of its head.
    removed: usize,
    /// The XOR of the elements' hashes.
    digest: u128,
}

struct Node {
    value: u64,
    /// The number of values that were enqueued before this one.
    position: usize,
    previous: Option<Rc<Node>>,
    /// An earlier node; `None` only in the first.
    jump: Option<Rc<Node>>,
}

impl Contents {
    /// The most that one step allocates: a node and its reference counts.
    pub(super) const STEP_BYTES: usize = size_of::<Node>() + 2 * size_of::<usize>();

    pub(super) fn digest(&self) -> u128 {
        self.digest
    }

    /// Returns the queue with `value` at its end.
    pub(super) fn pushed(&self, value: u64) -> Contents {
        let previous = self.newest.clone();
        let position = previous.as_ref().map_or(0, |it| it.position + 1);
        let jump = previous.as_ref().map(|it| Rc::clone(it.double_jump().unwrap_or(it)));
        let node = Node { value, position, previous, jump };
        Contents { digest: self.digest ^ node.hash(), newest: Some(Rc::new(node)), ..*self }
    }

    /// Returns the queue without its head, if it has one.
    pub(super) fn popped(&self) -> Contents {
        self.without(self.head())
    }

    /// Like [`Contents::popped`], but only if the head is `expected`.
    pub(super) fn dequeued(&self, expected: Option<u64>) -> Option<Contents> {
        let head = self.head();
        (head.map(|it| it.value) == expected).then(|| self.without(head))
    }

    fn without(&self, head: Option<&Node>) -> Contents {
        let Some(head) = head else { return self.clone() };
        let (removed, digest) = (self.removed + 1, self.digest ^ head.hash());
        Contents { newest: self.newest.clone(), removed, digest }
    }

    fn head(&self) -> Option<&Node> {
        let mut node = self.newest.as_deref().filter(|it| it.position >= self.removed)?;
        while node.position > self.removed {
            let jump = node.jump.as_deref().filter(|it| it.position >= self.removed);
            node = jump.or(node.previous.as_deref())?;
        }
        Some(node)
    }
}

impl Node {
    /// Returns the node two jumps back, if both jumps have the same length.
    fn double_jump(&self) -> Option<&Rc<Node>> {
        let first = self.jump.as_ref()?;
        let second = first.jump.as_ref()?;
        (self.position - first.position == first.position - second.position).then_some(second)
    }

    fn hash(&self) -> u128 {
        let half = |salt: u8| {
            let mut hasher = DefaultHasher::new();
            (salt, self.position, self.value).hash(&mut hasher);
            u128::from(hasher.finish())
        };
        half(0) << 64 | half(1)
    }
}

impl Drop for Node {
    /// Frees the list in a loop, because recursion would overflow the stack.
    fn drop(&mut self) {
        self.jump = None;
        let mut next = self.previous.take();
        while let Some(mut node) = next.and_then(Rc::into_inner) {
            next = node.previous.take();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_returns_its_values_in_order_and_is_freed_without_recursion() {
        let values = 0..50_000;
        let full = values.clone().fold(Contents::default(), |queue, value| queue.pushed(value));
        let empty = values.fold(full, |queue, value| queue.dequeued(Some(value)).expect("FIFO"));
        assert!(empty.dequeued(None).is_some() && empty.dequeued(Some(0)).is_none());
        assert_eq!(empty.digest(), Contents::default().digest());
    }

    #[test]
    fn the_digest_depends_on_the_order_of_the_elements_and_not_on_those_that_left() {
        let of =
            |values: [u64; 3]| values.into_iter().fold(Contents::default(), |q, it| q.pushed(it));
        assert_ne!(of([1, 2, 3]).digest(), of([1, 3, 2]).digest());
        assert_eq!(of([1, 2, 3]).popped().digest(), of([9, 2, 3]).popped().digest());
    }
}
