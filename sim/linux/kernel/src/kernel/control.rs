//! `fcntl` and `ioctl`.

use super::descriptor::{DescriptorKind, Object};
use super::guest::Sink;
use super::{Outcome, Sys, errno, escape};
use crate::raw::Arg;

/// The size of the kernel's `termios`.
const TERMIOS_BYTES: usize = 36;
const F_SETSIG: i32 = 10;
const F_SETOWN_EX: i32 = 15;

impl Sys<'_> {
    pub(super) fn fcntl(&mut self, fd: i32, command: i32, argument: Arg) -> Outcome {
        if matches!(command, libc::F_DUPFD | libc::F_DUPFD_CLOEXEC) {
            let flags = if command == libc::F_DUPFD { 0 } else { libc::O_CLOEXEC };
            return self.duplicate(fd, argument.int(), flags);
        }
        let id = self.object(fd)?;
        let flags = &mut self.get(id)?.flags;
        match command {
            libc::F_GETFD => return Ok(usize::from(*self.closes_on_exec(fd)?)),
            libc::F_GETFL => return Ok(*flags as usize),
            libc::F_SETFL => {
                let settable = libc::O_NONBLOCK | libc::O_APPEND | libc::O_DIRECT | libc::O_NOATIME;
                *flags = *flags & !settable | argument.int() & settable;
                self.set_async(id, argument.int() & libc::O_ASYNC != 0)?;
            }
            libc::F_SETFD => *self.closes_on_exec(fd)? = argument.int() & libc::FD_CLOEXEC != 0,
            libc::F_GETPIPE_SZ => return self.pipe_capacity(id),
            libc::F_SETPIPE_SZ => return self.resize_pipe(id, argument.int() as u32),
            libc::F_SETOWN => self.set_owner(id, argument.int())?,
            libc::F_SETLEASE | libc::F_NOTIFY | F_SETSIG | F_SETOWN_EX => {
                return escape(
                    "signals for descriptors, other than SIGIO to a process, are not simulated",
                );
            }
            libc::F_GETLK
            | libc::F_SETLK
            | libc::F_SETLKW
            | libc::F_OFD_GETLK
            | libc::F_OFD_SETLK
            | libc::F_OFD_SETLKW => return self.record_lock(fd, command, argument),
            _ => return errno(libc::EINVAL),
        }
        Ok(0)
    }

    pub(super) fn ioctl(&mut self, fd: i32, request: Arg, argument: Arg) -> Outcome {
        let id = self.object(fd)?;
        self.settle();
        let Object { flags, kind, .. } = self.get(id)?;
        match request.int() as libc::Ioctl {
            libc::FIONBIO if argument.read::<i32>()? == 0 => *flags &= !libc::O_NONBLOCK,
            libc::FIONBIO => *flags |= libc::O_NONBLOCK,
            request @ (libc::FIOCLEX | libc::FIONCLEX) => {
                *self.closes_on_exec(fd)? = request == libc::FIOCLEX;
            }
            libc::FIOASYNC => {
                let is_set = self.set_async(id, argument.read::<i32>()? != 0)?;
                return if is_set { Ok(0) } else { errno(libc::ENOTTY) };
            }
            request if matches!(kind, DescriptorKind::File(_)) => {
                return self.file_ioctl(fd, request, argument);
            }
            libc::FIONREAD => argument.write(match kind {
                DescriptorKind::Socket(socket) => socket.available(),
                DescriptorKind::Pipe(_) => self.pipe_len(id),
                DescriptorKind::Inotify(inotify) => Ok(inotify.unread_bytes()),
                _ => errno(libc::ENOTTY),
            }? as i32)?,
            // A C library flushes each line for a terminal. Otherwise a kill would lose the assertions in its buffer.
            libc::TCGETS if matches!(kind, DescriptorKind::Output(Sink::Assertions)) => {
                argument.write_bytes(&[0; TERMIOS_BYTES])?;
            }
            // The range is that of the requests for sockets and interfaces.
            request @ 0x8900..=0x89ff if matches!(kind, DescriptorKind::Socket(_)) => {
                return self.interface_ioctl(request, argument);
            }
            request @ libc::TIOCOUTQ if matches!(kind, DescriptorKind::Socket(_)) => {
                return escape(format!("request {request:#x} is not simulated"));
            }
            _ => return errno(libc::ENOTTY),
        }
        Ok(0)
    }
}
