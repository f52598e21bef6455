//! The calls that start a thread, a process or another program.

use libc::{CLONE_CHILD_CLEARTID, CLONE_CHILD_SETTID, CLONE_PARENT_SETTID, CLONE_SETTLS};
use mettle_kernel::{Arg, Call, Outcome, errno, escape};
use mettle_ptrace::{Error, ThreadId};

use super::Thread;
use crate::guest::{NewThread, Pause, Space, as_escape};
use crate::start;

/// What a thread shares with its creator, and what the child of a `vfork` does.
const THREAD: i32 =
    libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND | libc::CLONE_THREAD;
const VFORK: i32 = libc::CLONE_VM | libc::CLONE_VFORK;
const OPTIONAL: i32 = CLONE_SETTLS
    | CLONE_PARENT_SETTID
    | CLONE_CHILD_SETTID
    | CLONE_CHILD_CLEARTID
    | libc::CLONE_PIDFD
    | libc::CLONE_SYSVSEM
    | libc::CLONE_DETACHED;

impl Thread<'_> {
    pub(super) fn clone_with(&mut self, flags: i32) -> Outcome {
        self.clone(Call::remote(libc::SYS_clone, [flags as usize, 0, 0, 0, 0, 0]).args)
    }

    pub(super) fn clone(
        &mut self,
        [flags, stack, parent_word, child_word, tls, _]: [Arg; 6],
    ) -> Outcome {
        let (shared, exit_signal) =
            (flags.int() & !(OPTIONAL | libc::CSIGNAL), flags.int() & libc::CSIGNAL);
        let wants_pidfd = flags.int() & libc::CLONE_PIDFD != 0;
        if wants_pidfd {
            self.sys.check_descriptor_limit()?;
        }
        let (process, id) = match shared {
            _ if exit_signal > 64 => return errno(libc::EINVAL),
            _ if wants_pidfd && flags.int() & (libc::CLONE_THREAD | CLONE_PARENT_SETTID) != 0 => {
                return errno(libc::EINVAL);
            }
            0 | VFORK => self.sys.fork(exit_signal, shared == VFORK)?,
            THREAD => {
                let process = self.sys.process_id();
                (process, self.sys.clone_thread(process).map_or_else(|| errno(libc::EAGAIN), Ok)?)
            }
            _ => return escape(format!("the flags {:#x} are not simulated", flags.int())),
        };
        let given = |flag, argument| (flags.int() & flag != 0).then_some(argument);
        let (own, stack) = (self.caller.registers, stack.size() as u64);
        let tls = given(CLONE_SETTLS, tls).map(|it| it.size() as u64);
        let copied = match shared {
            0 => {
                self.guest().fork(own, stack, tls).map(|guest| (Space::new(guest), ThreadId::MAIN))
            }
            _ => {
                self.guest().clone_thread(own, stack, tls).map(|it| (self.caller.space.clone(), it))
            }
        };
        let (space, registers) = copied.map_err(|error| self.abandon(error))?;
        let tid = self.sys.threads[&id].tid;
        let words = [
            (self.caller.space, given(CLONE_PARENT_SETTID, parent_word)),
            (&space, given(CLONE_CHILD_SETTID, child_word)),
        ];
        for (space, word) in words.into_iter().filter_map(|(space, word)| Some((space, word?))) {
            // Linux ignores an invalid address here.
            let _ = space.0.borrow().write(word.size() as u64, &(tid as i32).to_ne_bytes());
        }
        let exit_word = given(CLONE_CHILD_CLEARTID, child_word).unwrap_or(Arg::NULL);
        self.caller
            .pause(&mut self.sys, Pause::Cloned(NewThread { id, space, registers, exit_word }));
        if wants_pidfd {
            parent_word.write(self.sys.add_pidfd(process, 0)? as i32)?;
        }
        if shared == VFORK {
            self.sys.await_own_memory(process);
        }
        Ok(tid)
    }

    /// Ends the run, because the kernel has a thread that the real machine cannot provide.
    fn abandon(&mut self, error: Error) -> mettle_kernel::Failure {
        self.caller.pause(&mut self.sys, Pause::Failed(error.to_string()));
        as_escape(error)
    }

    /// Serves `exec`, and returns the main thread of the new program.
    pub(super) fn execute(&mut self, call: Call) -> Outcome<NewThread> {
        let (executable, process) = (self.sys.executable_of(call)?, self.sys.process_id());
        let (seed, user) = (self.sys.schedule(process).below(u64::MAX), self.sys.user());
        let guest = match start::load(&executable, seed, user, &self.caller.traced.view) {
            Err(Error::Program { .. }) => return errno(libc::ENOEXEC),
            loaded => loaded.map_err(as_escape)?,
        };
        self.sys.replace_program(&executable);
        Ok(NewThread {
            id: self.sys.me,
            space: Space::new(guest),
            registers: ThreadId::MAIN,
            exit_word: Arg::NULL,
        })
    }
}
