//! B+tree insertion, with splitting of overfull nodes.

use std::iter::Peekable;
use std::sync::Arc;

use super::{Child, Node, SubtreeStats, Tree, position_from};
use crate::mvcc::index::changes::KeyChanges;
use crate::mvcc::index::entry::IndexEntry;
use crate::mvcc::index::node_items::{NodeItems, WIDTH};

/// A key and its new index entry.
type Change<'a> = (&'a [u8], IndexEntry);

/// The result of inserting changes into a subtree.
struct Added {
    /// The combined statistics of the affected keys, before and after each change.
    before: SubtreeStats,
    after: SubtreeStats,
    /// The new right sibling, if the node was split.
    right: Option<Node>,
}

impl Added {
    const NOTHING: Added =
        Added { before: SubtreeStats::NOTHING, after: SubtreeStats::NOTHING, right: None };

    fn note(&mut self, before: SubtreeStats, after: SubtreeStats) {
        (self.before, self.after) = (self.before.and(before), self.after.and(after));
    }
}

impl SubtreeStats {
    /// Updates the statistics incrementally. This works because insertion never lowers `last_create_or_delete` or
    /// raises `compactable_at`.
    fn after(self, Added { before, after, .. }: &Added) -> SubtreeStats {
        SubtreeStats { alive: self.alive + after.alive - before.alive, ..self.and(*after) }
    }
}

impl Tree {
    /// Inserts changes, which must be sorted by key.
    pub(in crate::mvcc::index) fn add<'a>(&mut self, changes: impl Iterator<Item = Change<'a>>) {
        let mut changes = changes.peekable();
        while changes.peek().is_some() {
            let added = Arc::make_mut(&mut self.root).add(&mut changes, None);
            let Some(right) = added.right else { continue };
            let mut children = NodeItems::default();
            insert(&mut children, 0, std::mem::take(self).root);
            insert(&mut children, 1, Arc::new(right));
            self.root = Arc::new(Node::Inner(children));
        }
    }
}

impl Child {
    fn add<'a>(
        &mut self,
        changes: &mut Peekable<impl Iterator<Item = Change<'a>>>,
        end: Option<&[u8]>,
    ) -> Added {
        let added = Arc::make_mut(&mut self.node).add(changes, end);
        let is_split = added.right.is_some();
        self.below = if is_split { self.node.below() } else { self.below.after(&added) };
        added
    }
}

impl Node {
    /// Inserts changes until a key reaches the exclusive bound `end`, or until the node splits.
    fn add<'a>(
        &mut self,
        changes: &mut Peekable<impl Iterator<Item = Change<'a>>>,
        end: Option<&[u8]>,
    ) -> Added {
        let (mut added, mut at) = (Added::NOTHING, 0);
        let is_here = |(key, _): &Change<'a>| end.is_none_or(|end| *key < end);
        match self {
            Node::Leaf(keys) => {
                while added.right.is_none()
                    && let Some((key, entry)) = changes.next_if(is_here)
                {
                    let (before, after);
                    (at, before, after) = add_to(keys, at, key, entry);
                    added.note(before, after);
                    added.right = split(keys, at).map(Node::Leaf);
                }
            }
            Node::Inner(children) => {
                while added.right.is_none()
                    && let Some((key, _)) = changes.peek().filter(|change| is_here(change))
                {
                    at = position_from(children, at, key);
                    let (child, next) = children.item_and_next(at);
                    let below = child.add(changes, next.or(end));
                    added.note(below.before, below.after);
                    if let Some(right) = below.right {
                        insert(children, at + 1, Arc::new(right));
                        added.right = split(children, at + 1).map(Node::Inner);
                    }
                }
            }
        }
        added
    }
}

/// Inserts a change at or after position `from`. Returns the key's position and its statistics before and after.
fn add_to(
    keys: &mut NodeItems<KeyChanges>,
    from: usize,
    key: &[u8],
    entry: IndexEntry,
) -> (usize, SubtreeStats, SubtreeStats) {
    match keys.find_from(from, key) {
        Ok(at) => {
            let changes = &mut keys.items_mut()[at];
            let before = SubtreeStats::of(changes);
            changes.push(entry);
            (at, before, SubtreeStats::of(changes))
        }
        Err(at) => {
            let changes = KeyChanges::new(entry);
            let after = SubtreeStats::of(&changes);
            keys.insert(at, key, changes);
            (at, SubtreeStats::NOTHING, after)
        }
    }
}

/// Inserts `node` as the child at position `at`.
fn insert(children: &mut NodeItems<Child>, at: usize, node: Arc<Node>) {
    let child = Child { below: node.below(), node: Arc::clone(&node) };
    children.insert(at, node.first(), child);
}

/// Splits a node that is overfull after an insertion at `at`, and returns the right part. An insertion at the end moves
/// only that item, so that ascending keys produce full nodes.
fn split<T>(items: &mut NodeItems<T>, at: usize) -> Option<NodeItems<T>> {
    let len = items.len();
    let is_rising = at + 1 == len;
    (len > WIDTH).then(|| {
        let mut right = items.split_off(if is_rising { len - 1 } else { len / 2 });
        if is_rising {
            right.reserve_full_node();
        }
        right
    })
}
