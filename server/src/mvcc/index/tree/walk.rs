//! Walks over the keys of a tree in their order.

use std::slice;

use super::{Child, Node, Tree, position};
use crate::mvcc::index::changes::KeyChanges;
use crate::mvcc::index::keyed::Keyed;

impl Tree {
    /// The keys from one on, up to the end, which is excluded.
    pub(in crate::mvcc::index) fn walk<'a>(
        &'a self,
        from: &[u8],
        end: Option<&'a [u8]>,
    ) -> Walk<'a> {
        let mut walk = Walk { ways: Vec::new(), leaf: None, end };
        walk.enter(&self.root, Some(from));
        walk
    }
}

/// Walks over keys in order, and shows the changes of each.
pub(in crate::mvcc::index) struct Walk<'a> {
    /// What is still to be visited of the nodes above the leaf.
    ways: Vec<slice::Iter<'a, Child>>,
    /// The leaf, and how far it is visited.
    leaf: Option<(&'a Keyed<KeyChanges>, usize)>,
    end: Option<&'a [u8]>,
}

impl<'a> Walk<'a> {
    /// Goes down to the leaf of the first key, or the first leaf.
    fn enter(&mut self, mut node: &'a Node, from: Option<&[u8]>) {
        loop {
            match node {
                Node::Inner(children) => {
                    let at = from.map_or(0, |key| position(children, key));
                    self.ways.push(children.items()[at + 1..].iter());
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
            match self.ways.last_mut()?.next() {
                Some(child) => self.enter(&child.node, None),
                None => {
                    self.ways.pop();
                }
            }
        }
    }
}
