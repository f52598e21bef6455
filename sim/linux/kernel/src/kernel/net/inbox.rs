//! A socket's receive buffer.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use super::address::Route;
use crate::kernel::Outcome;
use crate::kernel::descriptor::ObjectId;
use crate::kernel::io::Buffers;

/// Linux's default size of a socket's buffer, in bytes.
pub(super) const BUFFER_BYTES: usize = 212_992;
/// About what Linux charges to a buffer for each packet, besides its bytes.
const PACKET_OVERHEAD: usize = 768;

#[derive(Default)]
pub(super) struct Inbox {
    /// Only a UDP datagram has a route.
    packets: VecDeque<(Bytes, Option<Route>)>,
    len: usize,
    /// The number of packets that have left it.
    removed: usize,
    /// The objects that packets of a Unix socket pass, each after the number of earlier packets.
    rights: VecDeque<(usize, Vec<ObjectId>)>,
}

impl Inbox {
    pub(super) fn bytes(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.packets.is_empty()
    }

    pub(super) fn memory(&self) -> usize {
        self.len + PACKET_OVERHEAD * self.packets.len()
    }

    pub(super) fn push(&mut self, bytes: Bytes, route: Option<Route>) {
        self.len += bytes.len();
        self.packets.push_back((bytes, route));
    }

    /// Lets the latest packet pass these objects.
    pub(super) fn attach(&mut self, objects: Vec<ObjectId>) {
        self.rights.push_back((self.removed + self.packets.len() - 1, objects));
    }

    /// Returns the position of the first packet that passes objects.
    fn first_with_rights(&self) -> Option<usize> {
        Some(self.rights.front()?.0 - self.removed)
    }

    /// Returns the objects that come with the first packet, or with the first `len` bytes of a stream.
    pub(super) fn rights_within(&mut self, len: Option<usize>, peeks: bool) -> Vec<ObjectId> {
        let is_reached = self.first_with_rights().is_some_and(|position| {
            let before = self.packets.iter().take(position).map(|(bytes, _)| bytes.len());
            len.map_or(position == 0, |len| before.sum::<usize>() < len)
        });
        let rights = match (is_reached, peeks) {
            (false, _) => None,
            (true, true) => self.rights.front().cloned(),
            (true, false) => self.rights.pop_front(),
        };
        rights.map(|(_, objects)| objects).unwrap_or_default()
    }

    pub(super) fn into_rights(self) -> impl Iterator<Item = ObjectId> {
        self.rights.into_iter().flat_map(|(_, objects)| objects)
    }

    pub(super) fn append(&mut self, later: Inbox) {
        self.len += later.len;
        self.packets.extend(later.packets);
    }

    pub(super) fn first(&self) -> Option<&(Bytes, Option<Route>)> {
        self.packets.front()
    }

    pub(super) fn joined(&self) -> Bytes {
        match self.first() {
            None => Bytes::new(),
            Some((bytes, _)) if bytes.len() == self.len => bytes.clone(),
            Some(_) => self.packets.iter().flat_map(|it| &it.0).copied().collect(),
        }
    }

    pub(super) fn pop(&mut self) {
        self.removed += 1;
        self.len -= self.packets.pop_front().map_or(0, |(bytes, _)| bytes.len());
    }

    /// Copies a stream's bytes into `buffers` from `start` on, and returns their number. As on Linux, it stops after a
    /// packet that passes objects.
    pub(super) fn copy(&self, buffers: &Buffers, start: usize) -> Outcome {
        let mut copied = 0;
        let count = self.first_with_rights().map_or(usize::MAX, |position| position + 1);
        for (bytes, _) in self.packets.iter().take(count) {
            let len = buffers.scatter_at(start + copied, bytes)?;
            copied += len;
            if len < bytes.len() {
                break;
            }
        }
        Ok(copied)
    }

    pub(super) fn consume(&mut self, mut len: usize) {
        self.len -= len;
        while let Some((bytes, _)) = self.packets.front_mut() {
            if len < bytes.len() {
                return bytes.advance(len);
            }
            len -= bytes.len();
            self.packets.pop_front();
            self.removed += 1;
        }
    }
}
