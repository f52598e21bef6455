//! A B+tree of keys: every node knows what lies below it, and a clone costs nothing.
//!
//! Nodes are shared between clones. Whoever changes a tree copies the nodes on the way to the change, if
//! a clone still needs them, so a clone stays what it was.
//!
//! The first key of a child parts it from the child before. The first child of a node has nobody before
//! it: its first key means nothing, and smaller keys are put there.

mod add;
mod compact;
mod walk;

use std::sync::Arc;

use super::changes::KeyChanges;
use super::keyed::Keyed;

/// Keys in order, each with its changes.
#[derive(Clone, Debug)]
pub(super) struct Tree {
    root: Arc<Node>,
}

#[derive(Clone, Debug)]
enum Node {
    Leaf(Keyed<KeyChanges>),
    /// Each child with its first key.
    Inner(Keyed<Child>),
}

#[derive(Clone, Debug)]
struct Child {
    below: Below,
    node: Arc<Node>,
}

/// What is known of all keys below a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Below {
    /// Keys that exist now.
    alive: u64,
    /// The newest revision at which a key appeared or went: from there on `alive` is true.
    turned: i64,
    /// The lowest revision at which a compaction may find something to drop.
    due: i64,
}

impl Below {
    const NOTHING: Below = Below { alive: 0, turned: 0, due: i64::MAX };

    fn of(changes: &KeyChanges) -> Below {
        let alive = u64::from(!changes.last().is_tombstone());
        Below { alive, turned: changes.turned(), due: changes.due() }
    }

    fn and(self, other: Below) -> Below {
        Below {
            alive: self.alive + other.alive,
            turned: self.turned.max(other.turned),
            due: self.due.min(other.due),
        }
    }
}

impl Default for Tree {
    fn default() -> Tree {
        Tree { root: Arc::new(Node::Leaf(Keyed::default())) }
    }
}

impl Tree {
    /// The changes of a key.
    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyChanges> {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Inner(children) => node = &children.items()[position(children, key)].node,
                Node::Leaf(keys) => return Some(&keys.items()[keys.find(key).ok()?]),
            }
        }
    }

    /// How many keys exist now.
    pub(super) fn alive(&self) -> u64 {
        self.root.below().alive
    }

    /// The newest revision at which a key appeared or went.
    pub(super) fn turned(&self) -> i64 {
        self.root.below().turned
    }

    /// How many keys of such a range exist at a revision.
    pub(super) fn count(&self, from: &[u8], end: Option<&[u8]>, revision: i64) -> u64 {
        if end.is_some_and(|end| end <= from) {
            return 0;
        }
        self.root.count(Some(from), end, revision)
    }

    /// Asserts that keys are in order and parted as the nodes say, and that each node knows what lies below.
    pub(super) fn check_invariants(&self) {
        self.root.check_invariants(None, None);
    }

    #[cfg(test)]
    pub(super) fn changes_mut(&mut self, key: &[u8]) -> Option<&mut KeyChanges> {
        let mut node = Arc::make_mut(&mut self.root);
        loop {
            match node {
                Node::Inner(children) => {
                    let at = position(children, key);
                    node = Arc::make_mut(&mut children.items_mut()[at].node);
                }
                Node::Leaf(keys) => {
                    let at = keys.find(key).ok()?;
                    return Some(&mut keys.items_mut()[at]);
                }
            }
        }
    }
}

/// The child in which a key belongs.
fn position(children: &Keyed<Child>, key: &[u8]) -> usize {
    position_from(children, 0, key)
}

/// The same, when it is no child before `from`.
fn position_from(children: &Keyed<Child>, from: usize, key: &[u8]) -> usize {
    children.place(from + 1, |first| first <= key) - 1
}

impl Node {
    fn below(&self) -> Below {
        match self {
            Node::Leaf(keys) => {
                keys.items().iter().fold(Below::NOTHING, |sum, changes| sum.and(Below::of(changes)))
            }
            Node::Inner(children) => {
                children.items().iter().fold(Below::NOTHING, |sum, child| sum.and(child.below))
            }
        }
    }

    fn len(&self) -> usize {
        match self {
            Node::Leaf(keys) => keys.len(),
            Node::Inner(children) => children.len(),
        }
    }

    /// The first key of a node that has one.
    fn first(&self) -> &[u8] {
        match self {
            Node::Leaf(keys) => keys.key(0),
            Node::Inner(children) => children.key(0),
        }
    }

    fn count(&self, from: Option<&[u8]>, end: Option<&[u8]>, revision: i64) -> u64 {
        match self {
            Node::Leaf(keys) => {
                let at = |key| keys.find(key).unwrap_or_else(|at| at);
                let (first, last) = (from.map_or(0, at), end.map_or(keys.len(), at));
                let found = keys.items()[first..last].iter();
                found.filter(|changes| changes.alive_at(revision).is_some()).count() as u64
            }
            Node::Inner(children) => {
                let first = from.map_or(0, |key| position(children, key));
                let last = end.map_or(children.len() - 1, |key| position(children, key));
                let counted = (first..=last).map(|at| {
                    let (from, end) = (from.filter(|_| at == first), end.filter(|_| at == last));
                    let child = &children.items()[at];
                    if from.is_none() && end.is_none() && child.below.turned <= revision {
                        return child.below.alive;
                    }
                    child.node.count(from, end, revision)
                });
                counted.sum()
            }
        }
    }

    fn check_invariants(&self, from: Option<&[u8]>, end: Option<&[u8]>) {
        match self {
            Node::Leaf(keys) => {
                for at in 0..keys.len() {
                    let key = keys.key(at);
                    let before = at.checked_sub(1).map(|before| keys.key(before));
                    assert!(before.is_none_or(|before| before < key), "{before:?} before {key:?}");
                    let belongs =
                        from.is_none_or(|from| from <= key) && end.is_none_or(|end| key < end);
                    assert!(belongs, "{key:?} lies between {from:?} and {end:?}");
                }
            }
            Node::Inner(children) => {
                for (at, child) in children.items().iter().enumerate() {
                    let from = if at == 0 { from } else { Some(children.key(at)) };
                    let is_last = at + 1 == children.len();
                    let end = if is_last { end } else { Some(children.key(at + 1)) };
                    child.node.check_invariants(from, end);
                    assert_eq!(child.below, child.node.below(), "what is known of a node");
                }
            }
        }
    }
}
