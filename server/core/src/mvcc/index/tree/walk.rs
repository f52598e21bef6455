//! In-order iteration over the B+tree.

use std::slice;

use super::{Child, Node, Tree, position};
use crate::mvcc::index::changes::KeyChanges;
use crate::mvcc::index::node_items::NodeItems;

impl Tree {
    /// Iterates over the keys in `[from, end)`.
    pub(in crate::mvcc::index) fn walk<'a>(
        &'a self,
        from: &[u8],
        end: Option<&'a [u8]>,
    ) -> Walk<'a> {
        let mut walk = Walk { ancestors: Vec::new(), leaf: None, end };
        walk.enter(&self.root, Some(from));
        walk
    }
}

/// An iterator over the changes of each key, in key order.
pub(in crate::mvcc::index) struct Walk<'a> {
    /// The unvisited children of each ancestor of the current leaf.
    ancestors: Vec<slice::Iter<'a, Child>>,
    /// The current leaf and the next position in it.
    leaf: Option<(&'a NodeItems<KeyChanges>, usize)>,
    end: Option<&'a [u8]>,
}

impl<'a> Walk<'a> {
    /// Like `next`, but also returns the key.
    pub(in crate::mvcc::index) fn next_with_key(&mut self) -> Option<(&'a [u8], &'a KeyChanges)> {
        let changes = self.next()?;
        self.leaf.map(|(keys, next)| (keys.key(next - 1), changes))
    }

    /// Descends to the leaf that covers `from`, or to the leftmost leaf.
    fn enter(&mut self, mut node: &'a Node, from: Option<&[u8]>) {
        loop {
            match node {
                Node::Inner(children) => {
                    let at = from.map_or(0, |key| position(children, key));
                    self.ancestors.push(children.items()[at + 1..].iter());
                    node = &children.items()[at].node;
                }
                Node::Leaf(keys) => {
                    let at = from.map_or(0, |key| keys.find(key).unwrap_or_else(|at| at));
                    self.leaf = Some((keys, at));
                    return;
                }
            }
        }
    }
}

impl<'a> Iterator for Walk<'a> {
    type Item = &'a KeyChanges;

    fn next(&mut self) -> Option<&'a KeyChanges> {
        loop {
            if let Some((keys, at)) = &mut self.leaf
                && let Some(changes) = keys.items().get(*at)
            {
                let is_in = self.end.is_none_or(|end| keys.key(*at) < end);
                *at += 1;
                return is_in.then_some(changes);
            }
            match self.ancestors.last_mut()?.next() {
                Some(child) => self.enter(&child.node, None),
                None => {
                    self.ancestors.pop();
                }
            }
        }
    }
}
