//! B+tree compaction: prunes unreachable changes and merges underfull nodes.

use std::sync::Arc;

use super::{Child, Node, Tree};
use crate::mvcc::index::entry::IndexEntry;
use crate::mvcc::index::node_items::{NodeItems, WIDTH};

impl Tree {
    /// Removes and returns the changes that compaction at `revision` makes unreachable. Stops at the next leaf boundary
    /// once it has `enough` of them.
    pub(in crate::mvcc::index) fn compact(
        &mut self,
        revision: i64,
        enough: usize,
    ) -> Vec<IndexEntry> {
        let mut gone = Vec::new();
        if self.root.below().compactable_at > revision {
            return gone;
        }
        Arc::make_mut(&mut self.root).compact(revision, enough, &mut gone);
        while let Node::Inner(children) = &*self.root
            && children.len() < 2
        {
            *self = children
                .items()
                .first()
                .map_or_else(Tree::default, |child| Tree { root: Arc::clone(&child.node) });
        }
        gone
    }
}

impl Child {
    /// Modifies the child's node and recomputes its statistics.
    fn change<T>(&mut self, change: impl FnOnce(&mut Node) -> T) -> T {
        let value = change(Arc::make_mut(&mut self.node));
        self.below = self.node.below();
        value
    }
}

impl Node {
    fn compact(&mut self, revision: i64, enough: usize, gone: &mut Vec<IndexEntry>) {
        match self {
            Node::Leaf(keys) => {
                keys.retain(|changes| {
                    changes.compactable_at() > revision || changes.compact(revision, gone)
                });
            }
            Node::Inner(children) => {
                let is_due = |child: &&mut Child| child.below.compactable_at <= revision;
                for child in children.items_mut().iter_mut().filter(is_due) {
                    if gone.len() >= enough {
                        break;
                    }
                    child.change(|node| node.compact(revision, enough, gone));
                }
                children.retain(|child| child.node.len() > 0);
                join(children);
            }
        }
    }

    /// Merges in the right sibling, whose separator key is `first`.
    fn append(&mut self, first: &[u8], right: Node) {
        match (self, right) {
            (Node::Leaf(keys), Node::Leaf(more)) => keys.append(more),
            (Node::Inner(children), Node::Inner(mut more)) => {
                // The sibling's first child is no longer first, so it needs a valid separator key.
                let (_, child) = more.remove(0);
                more.insert(0, first, child);
                children.append(more);
            }
            _ => unreachable!("sibling nodes have the same height"),
        }
    }
}

/// Merges adjacent children that together fill at most half a node.
fn join(children: &mut NodeItems<Child>) {
    let mut at = 1;
    while at < children.len() {
        let pair = &children.items()[at - 1..=at];
        if pair[0].node.len() + pair[1].node.len() > WIDTH / 2 {
            at += 1;
            continue;
        }
        let (first, right) = children.remove(at);
        let right = Arc::unwrap_or_clone(right.node);
        children.items_mut()[at - 1].change(|left| left.append(&first, right));
    }
}
