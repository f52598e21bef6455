//! Descriptors that refer to a process. One becomes readable when its process ends.

use super::descriptor::DescriptorKind;
use super::family::Selection;
use super::process::ProcessId;
use super::{Outcome, Sys, errno, escape};
use crate::raw::{Arg, Call};

impl Sys<'_> {
    /// Serves a call about these descriptors, or returns `None` for any other.
    pub(super) fn pidfd_call(
        &mut self,
        Call { number, args: [a, b, c, d, ..] }: Call,
    ) -> Option<Outcome> {
        Some(match number {
            _ if !self.is_isolated() => return None,
            libc::SYS_pidfd_open if a.int() <= 0 || b.int() & !libc::O_NONBLOCK != 0 => {
                errno(libc::EINVAL)
            }
            libc::SYS_pidfd_open => {
                self.by_pid(a.int()).and_then(|process| self.add_pidfd(process, b.int()))
            }
            libc::SYS_pidfd_send_signal if d.int() != 0 => errno(libc::EINVAL),
            libc::SYS_pidfd_send_signal => self.signal_through(a.int(), b.int(), c),
            _ => return None,
        })
    }

    pub fn add_pidfd(&mut self, process: ProcessId, flags: i32) -> Outcome {
        let fd =
            self.add(DescriptorKind::Process(process), libc::O_RDWR | libc::O_CLOEXEC | flags)?;
        let id = self.last_object;
        let mut pidfds = std::mem::take(&mut self.processes[process].family.pidfds);
        pidfds.retain(|pidfd| self.objects.contains_key(pidfd));
        pidfds.push(id);
        self.processes[process].family.pidfds = pidfds;
        Ok(fd)
    }

    /// Also returns whether the descriptor blocks.
    pub(super) fn process_of_pidfd(&mut self, fd: i32) -> Outcome<(ProcessId, bool)> {
        let object = &self.objects[&self.object(fd)?];
        let DescriptorKind::Process(process) = object.kind else { return errno(libc::EBADF) };
        Ok((process, object.blocks()))
    }

    fn signal_through(&mut self, fd: i32, signal: i32, info: Arg) -> Outcome {
        let process = match self.process_of_directory(fd) {
            Some(process) => process,
            None => self.process_of_pidfd(fd)?.0,
        };
        if info != Arg::NULL {
            return escape("a signal with its own information is not simulated");
        }
        if !self.select(self.process_id(), Selection::All).contains(&process) {
            return errno(libc::ESRCH);
        }
        self.send_signal(process, None, signal)
    }
}
