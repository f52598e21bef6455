//! A copy-on-write B+tree of keys, with aggregate statistics for each subtree.
//!
//! Clones share nodes, so cloning is O(1). A modification copies the shared nodes on its path from the root.
//!
//! In an inner node, each child's key separates it from the previous child. The first child's key is ignored, and
//! smaller keys are inserted into that child.

mod add;
mod compact;
mod walk;

use std::sync::Arc;

use super::changes::KeyChanges;
use super::node_items::NodeItems;

/// An ordered map from keys to their changes.
#[derive(Clone, Debug)]
pub(super) struct Tree {
    root: Arc<Node>,
}

#[derive(Clone, Debug)]
enum Node {
    Leaf(NodeItems<KeyChanges>),
    /// Children by separator key.
    Inner(NodeItems<Child>),
}

#[derive(Clone, Debug)]
struct Child {
    below: SubtreeStats,
    node: Arc<Node>,
}

/// Aggregate statistics of the keys in a subtree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SubtreeStats {
    /// The number of live keys.
    alive: u64,
    /// The last revision at which a key was created or deleted. `alive` is valid from this revision on.
    last_create_or_delete: i64,
    /// The lowest revision at which a compaction may prune something in the subtree.
    compactable_at: i64,
}

impl SubtreeStats {
    const NOTHING: SubtreeStats =
        SubtreeStats { alive: 0, last_create_or_delete: 0, compactable_at: i64::MAX };

    fn of(changes: &KeyChanges) -> SubtreeStats {
        let alive = u64::from(!changes.last().is_tombstone());
        SubtreeStats {
            alive,
            last_create_or_delete: changes.last_create_or_delete(),
            compactable_at: changes.compactable_at(),
        }
    }

    fn and(self, other: SubtreeStats) -> SubtreeStats {
        SubtreeStats {
            alive: self.alive + other.alive,
            last_create_or_delete: self.last_create_or_delete.max(other.last_create_or_delete),
            compactable_at: self.compactable_at.min(other.compactable_at),
        }
    }
}

impl Default for Tree {
    fn default() -> Tree {
        Tree { root: Arc::new(Node::Leaf(NodeItems::default())) }
    }
}

impl Tree {
    /// Returns the changes of `key`.
    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyChanges> {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Inner(children) => node = &children.items()[position(children, key)].node,
                Node::Leaf(keys) => return Some(&keys.items()[keys.find(key).ok()?]),
            }
        }
    }

    /// Returns the number of live keys.
    pub(super) fn alive(&self) -> u64 {
        self.root.below().alive
    }

    /// Returns the last revision at which any key was created or deleted.
    pub(super) fn last_create_or_delete(&self) -> i64 {
        self.root.below().last_create_or_delete
    }

    /// Counts the keys in `[from, end)` that exist at `revision`.
    pub(super) fn count(&self, from: &[u8], end: Option<&[u8]>, revision: i64) -> u64 {
        if end.is_some_and(|end| end <= from) {
            return 0;
        }
        self.root.count(Some(from), end, revision)
    }

    /// Asserts that keys are sorted and within their separators, and that all subtree statistics are correct.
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

/// Returns the position of the child that covers `key`.
fn position(children: &NodeItems<Child>, key: &[u8]) -> usize {
    position_from(children, 0, key)
}

/// Like `position`, but searches only from child `from` on.
fn position_from(children: &NodeItems<Child>, from: usize, key: &[u8]) -> usize {
    children.place(from + 1, |first| first <= key) - 1
}

impl Node {
    fn below(&self) -> SubtreeStats {
        match self {
            Node::Leaf(keys) => keys
                .items()
                .iter()
                .fold(SubtreeStats::NOTHING, |sum, changes| sum.and(SubtreeStats::of(changes))),
            Node::Inner(children) => children
                .items()
                .iter()
                .fold(SubtreeStats::NOTHING, |sum, child| sum.and(child.below)),
        }
    }

    fn len(&self) -> usize {
        match self {
            Node::Leaf(keys) => keys.len(),
            Node::Inner(children) => children.len(),
        }
    }

    /// Returns the first key of a non-empty node.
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
                    if from.is_none()
                        && end.is_none()
                        && child.below.last_create_or_delete <= revision
                    {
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
                    assert!(
                        before.is_none_or(|before| before < key),
                        "keys out of order: {before:?} precedes {key:?}"
                    );
                    let belongs =
                        from.is_none_or(|from| from <= key) && end.is_none_or(|end| key < end);
                    assert!(belongs, "key {key:?} is outside its node's range {from:?}..{end:?}");
                }
            }
            Node::Inner(children) => {
                for (at, child) in children.items().iter().enumerate() {
                    let from = if at == 0 { from } else { Some(children.key(at)) };
                    let is_last = at + 1 == children.len();
                    let end = if is_last { end } else { Some(children.key(at + 1)) };
                    child.node.check_invariants(from, end);
                    assert_eq!(child.below, child.node.below(), "stale subtree statistics");
                }
            }
        }
    }
}
