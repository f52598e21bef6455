//! A suspended machine receives nothing. Afterwards its peers retransmit, each connection at its own time.

use std::task::Waker;

use mettle_world::net::{EndId, Network, Read};

use super::inbox::Inbox;
use crate::kernel::now_ns;

/// How many segments arrive one by one, before all the rest.
const STEPS: u64 = 50;

#[derive(Default)]
pub(super) struct CatchUp {
    /// What has been taken back from the inbox.
    backlog: Inbox,
    /// When the next segment may arrive (ns).
    next_ns: u64,
    gap_ns: u64,
    end_ns: u64,
}

impl CatchUp {
    /// Delivers `unread`, and what follows it, gradually from `next_ns` on.
    pub(super) fn restart(&mut self, mut unread: Inbox, next_ns: u64, length_ns: u64) {
        unread.append(std::mem::take(&mut self.backlog));
        let (gap_ns, end_ns) = (length_ns / STEPS, next_ns + length_ns);
        *self = CatchUp { backlog: unread, next_ns, gap_ns, end_ns };
    }

    pub(super) fn is_over(&self) -> bool {
        self.end_ns <= now_ns() && self.backlog.is_empty()
    }

    /// Like [`Network::read`], but paced.
    pub(super) fn read(
        &mut self,
        net: &mut Network,
        end: EndId,
        room: usize,
        waker: &Waker,
    ) -> Read {
        // A failed connection delivers its backlog at once, and then the error.
        if now_ns() < self.next_ns
            && let Ok(failure_ns) = net.poll_failure(now_ns(), end, waker)
        {
            return Read::Wait(Some(self.next_ns.min(failure_ns.unwrap_or(u64::MAX))));
        }
        let read = match self.backlog.first() {
            Some((bytes, _)) => Read::Bytes(bytes.clone()),
            None => net.read(now_ns(), end, room, waker),
        };
        if matches!(read, Read::Bytes(_)) {
            self.backlog.pop();
            self.next_ns = self.end_ns.min(now_ns() + self.gap_ns);
        }
        read
    }
}
