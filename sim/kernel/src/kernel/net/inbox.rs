//! A socket's receive buffer.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use super::address::Route;
use crate::kernel::Outcome;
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
        self.len -= self.packets.pop_front().map_or(0, |(bytes, _)| bytes.len());
    }

    /// Copies a stream's bytes into `buffers` from `start` on, and returns their number.
    pub(super) fn copy(&self, buffers: &Buffers, start: usize) -> Outcome {
        let mut copied = 0;
        for (bytes, _) in &self.packets {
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
        }
    }
}
