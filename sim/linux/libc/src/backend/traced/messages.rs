//! Receives the output of a traced process, and the messages of an isolated one.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};

use mettle_kernel::{Arg, Call, ExitStatus, Outcome, escape};
use mettle_world::host::Host;

use crate::backend::{output, panic};
use crate::command::Server;
use crate::outcome::Exit;
use crate::raw;
use crate::raw::message::MessageKind::{
    Caught, LongReply, Panicked, Request, Returned, Stack, Started,
};

/// Maximum size of a message, in MiB.
const MESSAGE_MIB: usize = 64;
/// How many lines of output are kept to explain an exit, and how many characters of each.
const TAIL: [usize; 2] = [20, 200];

thread_local! {
    static REQUESTER: Cell<Option<Host>> = const { Cell::new(None) };
}

/// Returns the host whose request the calling thread serves.
pub(crate) fn requester() -> Option<Host> {
    REQUESTER.get()
}

pub(super) struct Inbox {
    host: Host,
    server: Option<Server>,
    /// False while an isolated process still runs libtest, and the test's code before the simulation.
    pub(super) has_started: bool,
    /// The end that the process has asked for.
    pub(super) exit: Option<(Exit, ExitStatus)>,
    tail: VecDeque<String>,
    stack: Vec<u8>,
    long_replies: BTreeMap<usize, Vec<u8>>,
}

fn read(address: Arg, len: Arg) -> Outcome<Vec<u8>> {
    if len.size() > MESSAGE_MIB << 20 {
        return escape(format!("a reply, a state or an error has more than {MESSAGE_MIB} MiB"));
    }
    let mut bytes = Vec::new();
    address.read_into(len.size(), &mut bytes)?;
    Ok(bytes)
}

impl Inbox {
    pub(super) fn new(host: Host, server: Option<Server>) -> Inbox {
        let (tail, stack, long_replies) = Default::default();
        Inbox { host, has_started: server.is_none(), server, exit: None, tail, stack, long_replies }
    }

    pub(super) fn print(&mut self, line: &str) {
        if self.has_started {
            output::print(self.host, format!("{line}\n"));
        }
        if !line.trim().is_empty() {
            self.tail.truncate(TAIL[0] - 1);
            self.tail.push_front(line.chars().take(TAIL[1]).collect());
        }
    }

    /// Returns up to this many of the last lines.
    pub(super) fn tail(&self, lines: usize) -> Vec<&str> {
        self.tail.iter().take(lines).rev().map(String::as_str).collect()
    }

    /// Returns the stack that was sent last. Without one, it has no frames.
    pub(super) fn take_stack(&mut self) -> Backtrace {
        raw::backtrace_of(std::mem::take(&mut self.stack).as_chunks().0)
    }

    pub(super) fn receive(&mut self, call: Call) -> Outcome {
        let [kind, address, len, buffer, buffer_len, _] = call.args;
        let kinds = [Started, Request, LongReply, Caught, Stack, Returned, Panicked];
        let kind = kinds.into_iter().find(|it| *it as usize == kind.size());
        let (Some(kind), Some(server)) = (kind, &mut self.server) else {
            return escape("the message is of an unknown kind");
        };
        let bytes = read(address, len)?;
        let text = || String::from_utf8_lossy(&bytes).into_owned();
        match kind {
            Started => {
                self.has_started = true;
                self.tail.clear();
                return Ok(panic::state().unwinds.into());
            }
            Request => {
                REQUESTER.set(Some(self.host));
                let reply = server(&bytes);
                REQUESTER.set(None);
                let len = reply.len();
                if len <= buffer_len.size() {
                    buffer.write_bytes(&reply)?;
                } else {
                    self.long_replies.insert(address.size(), reply);
                }
                return Ok(len);
            }
            LongReply => {
                let reply = self.long_replies.remove(&address.size()).unwrap_or_default();
                buffer.write_bytes(&reply[..reply.len().min(buffer_len.size())])?;
            }
            Caught => panic::count_caught(self.host, &text()),
            Stack => self.stack = read(buffer, buffer_len)?,
            Returned => self.exit = Some((Exit::Ended(text()), ExitStatus::Returned)),
            Panicked => {
                self.stack = read(buffer, buffer_len)?;
                let exit = Exit::Panicked(text(), self.take_stack().into());
                self.exit = Some((exit, ExitStatus::Panicked));
            }
        }
        Ok(0)
    }
}
