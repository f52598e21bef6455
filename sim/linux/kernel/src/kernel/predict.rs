//! Predicts the results of an event loop's frequent calls, so that a traced thread need not stop for them.
//!
//! Nothing else happens while a thread runs, so a prediction holds until its next stop.

use std::ffi::c_long;

use bytes::Bytes;

use super::Sys;
use super::descriptor::ObjectId;
use super::process::{Recent, ThreadId};
use super::scheduler::Wait;

const ANY: [u64; 2] = [0, u64::MAX];
const COUNT_MAX: u64 = i32::MAX as u64;
const WAKE: u64 = (libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG) as u64;
/// The longest read that is predicted, in bytes.
const READ_BYTES_MAX: usize = 512;

/// The result of a call that the thread may make. The first one that matches, and is not used up, applies.
pub struct Prediction {
    /// The least and greatest value of the call's number, and of its first five arguments.
    pub bounds: [[u64; 2]; 6],
    pub result: i64,
    /// What the call stores at its second argument.
    pub bytes: Bytes,
    effect: Option<Effect>,
}

#[derive(Clone, Copy)]
enum Effect {
    Read(ObjectId),
    Wake(ThreadId),
}

impl Prediction {
    fn new(number: c_long, first: u64, rest: [[u64; 2]; 4], result: i64) -> Prediction {
        let bounds = [[number as u64; 2], [first; 2], rest[0], rest[1], rest[2], rest[3]];
        Prediction { bounds, result, bytes: Bytes::new(), effect: None }
    }

    /// Returns whether it holds for more than one call.
    pub fn is_repeatable(&self) -> bool {
        self.effect.is_none()
    }
}

impl Sys<'_> {
    /// Appends predictions for the calling thread. Any prefix of them is valid too.
    pub fn predict(&mut self, all: &mut Vec<Prediction>) {
        self.settle();
        let Recent { poll, ready } = self.process().recent;
        if let Some((number, fd)) = poll
            && self.object(fd).is_ok_and(|id| self.is_idle_epoll(id))
        {
            let mask = if number == libc::SYS_epoll_pwait { [0; 2] } else { ANY };
            all.push(Prediction::new(number, fd as u64, [ANY, [1, COUNT_MAX], [0; 2], mask], 0));
        }
        for fd in ready.into_iter().flatten() {
            self.predict_reads(fd, all);
        }
        self.predict_wakes(all);
    }

    /// Predicts a read that empties a socket, and then reads that fail.
    fn predict_reads(&mut self, fd: i32, all: &mut Vec<Prediction>) {
        let Ok(id) = self.object(fd) else { return };
        // Two descriptors may share the socket.
        if all.iter().any(|it| matches!(it.effect, Some(Effect::Read(other)) if other == id)) {
            return;
        }
        let Some(bytes) = self.peek_unread(id, READ_BYTES_MAX) else { return };
        let rest = [[0, (1 << 47) - 1], [bytes.len().max(1) as u64, COUNT_MAX], ANY, ANY];
        let read = |result| Prediction::new(libc::SYS_read, fd as u64, rest, result);
        if let len @ 1.. = bytes.len() {
            all.push(Prediction { bytes, effect: Some(Effect::Read(id)), ..read(len as i64) });
        }
        all.push(read(-i64::from(libc::EAGAIN)));
    }

    /// Predicts the wakeups of futexes with one waiter. Among several, the seed would draw.
    fn predict_wakes(&self, all: &mut Vec<Prediction>) {
        let own = self.threads.iter().filter(|(_, it)| it.process == self.process_id());
        let mut waiters: Vec<_> = own
            .filter_map(|(id, it)| match it.wait {
                Wait::Futex(address, 1..) => Some((address as u64, *id)),
                _ => None,
            })
            .collect();
        waiters.sort_unstable();
        for same in waiters.chunk_by(|a, b| a.0 == b.0) {
            if let [(address, id)] = *same {
                let wake = Prediction::new(libc::SYS_futex, address, [[WAKE; 2], ANY, ANY, ANY], 1);
                all.push(Prediction { effect: Some(Effect::Wake(id)), ..wake });
            }
        }
    }

    /// Carries out a predicted call that the thread has made. No time may have passed.
    pub fn fulfil(&mut self, prediction: &Prediction) {
        match prediction.effect {
            Some(Effect::Read(id)) => {
                self.consume_unread(id, prediction.bytes.len());
                self.thread().short_sleeps = 0;
                self.thread().empty_polls = 0;
            }
            Some(Effect::Wake(id)) => {
                self.threads.entry(id).and_modify(|waiter| waiter.wait = Wait::Nothing);
            }
            None => {}
        }
    }
}
