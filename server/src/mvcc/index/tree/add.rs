//! Adds changes to a tree. A node that gets too wide is split.

use std::iter::Peekable;
use std::sync::Arc;

use super::{Below, Child, Node, Tree, position_from};
use crate::mvcc::index::changes::KeyChanges;
use crate::mvcc::index::entry::IndexEntry;
use crate::mvcc::index::keyed::{Keyed, WIDTH};

/// A change of a key.
type Change<'a> = (&'a [u8], IndexEntry);

/// What came of changes.
struct Added {
    /// What was known of the key of each before it, and what was known after it.
    before: Below,
    after: Below,
    /// The right part of the node, when it had to be split.
    right: Option<Node>,
}

impl Added {
    const NOTHING: Added = Added { before: Below::NOTHING, after: Below::NOTHING, right: None };

    fn note(&mut self, before: Below, after: Below) {
        (self.before, self.after) = (self.before.and(before), self.after.and(after));
    }
}

impl Below {
    /// The same after changes below: no key turns earlier than before, or is due later.
    fn after(self, Added { before, after, .. }: &Added) -> Below {
        Below { alive: self.alive + after.alive - before.alive, ..self.and(*after) }
    }
}

impl Tree {
    /// Adds changes, in the order of their keys, to their keys.
    pub(in crate::mvcc::index) fn add<'a>(&mut self, changes: impl Iterator<Item = Change<'a>>) {
        let mut changes = changes.peekable();
        while changes.peek().is_some() {
            let added = Arc::make_mut(&mut self.root).add(&mut changes, None);
            let Some(right) = added.right else { continue };
            let mut children = Keyed::default();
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
    /// Adds the next changes, up to the end, which is excluded, or until the node is split.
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

/// Adds a change to its key, which is at `from` or behind. Says where the key is, and what was and is known of it.
fn add_to(
    keys: &mut Keyed<KeyChanges>,
    from: usize,
    key: &[u8],
    entry: IndexEntry,
) -> (usize, Below, Below) {
    match keys.find_from(from, key) {
        Ok(at) => {
            let changes = &mut keys.items_mut()[at];
            let before = Below::of(changes);
            changes.push(entry);
            (at, before, Below::of(changes))
        }
        Err(at) => {
            let changes = KeyChanges::new(entry);
            let after = Below::of(&changes);
            keys.insert(at, key, changes);
            (at, Below::NOTHING, after)
        }
    }
}

/// Makes a node a child.
fn insert(children: &mut Keyed<Child>, at: usize, node: Arc<Node>) {
    let child = Child { below: node.below(), node: Arc::clone(&node) };
    children.insert(at, node.first(), child);
}

/// The right part of a node that is too wide now that something is at `at`. Keys that rise fill their nodes.
fn split<T>(items: &mut Keyed<T>, at: usize) -> Option<Keyed<T>> {
    let len = items.len();
    let is_rising = at + 1 == len;
    (len > WIDTH).then(|| {
        let mut right = items.split_off(if is_rising { len - 1 } else { len / 2 });
        if is_rising {
            right.make_room();
        }
        right
    })
}
