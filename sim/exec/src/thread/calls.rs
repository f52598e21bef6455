//! The calls that the kernel leaves to its backend: threads, memory, and the probes of a starting runtime.

use libc::{CLONE_CHILD_CLEARTID, CLONE_CHILD_SETTID, CLONE_PARENT_SETTID, CLONE_SETTLS};
use mettle_kernel::process::FIRST_ID;
use mettle_kernel::{Arg, Call, Failure, Guest as _, Outcome, errno, escape, unsupported};

use super::{End, Thread, YIELDING_NS_MAX};
use crate::guest::{NewThread, Pause, as_escape};

/// What a thread shares with its creator.
const SHARED: i32 =
    libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND | libc::CLONE_THREAD;
const OPTIONAL: i32 = CLONE_SETTLS
    | CLONE_PARENT_SETTID
    | CLONE_CHILD_SETTID
    | CLONE_CHILD_CLEARTID
    | libc::CLONE_SYSVSEM
    | libc::CLONE_DETACHED;

impl Thread<'_> {
    pub(super) fn serve(&mut self, call: Call) -> Outcome {
        let [a, b, c, ..] = call.args;
        match call.number {
            libc::SYS_clone if a.int() & libc::CLONE_THREAD == 0 => {
                unsupported::reject(libc::SYS_fork)
            }
            libc::SYS_clone => self.clone_thread(call.args),
            libc::SYS_set_tid_address => {
                self.exit_word = a;
                Ok(FIRST_ID + self.sys.me)
            }
            libc::SYS_sched_yield => {
                self.back_off(0, YIELDING_NS_MAX);
                Ok(0)
            }
            libc::SYS_brk
            | libc::SYS_munmap
            | libc::SYS_madvise
            | libc::SYS_arch_prctl
            | libc::SYS_sigaltstack => self.caller.forward(call),
            libc::SYS_mprotect => match self.caller.forward(call) {
                Err(Failure::Errno(libc::EACCES)) => {
                    escape("a shared mapping of a file must be writable from the start")
                }
                outcome => outcome,
            },
            libc::SYS_mremap => self
                .caller
                .forward(call)
                .inspect(|at| self.sys.note_remap(a.size(), *at..at + c.size())),
            // The list matters only if a thread ends while it holds a robust mutex. The parent is hidden, as in a container.
            libc::SYS_set_robust_list | libc::SYS_getppid => Ok(0),
            // Programs disarm timers that they have never set.
            libc::SYS_setitimer if c == Arg::NULL && b.read::<[u64; 4]>()?[2..] == [0; 2] => Ok(0),
            // Runtimes probe for these, and for the sockets of nscd and journald. They do without.
            libc::SYS_clone3 | libc::SYS_rseq | libc::SYS_membarrier => errno(libc::ENOSYS),
            libc::SYS_socket if a.int() == libc::AF_UNIX => errno(libc::EAFNOSUPPORT),
            // Go's gRPC reads these statistics for its debugging pages, and ignores an error.
            libc::SYS_getsockopt if [b.int(), c.int()] == [libc::SOL_TCP, libc::TCP_INFO] => {
                errno(libc::ENOPROTOOPT)
            }
            number => match &self.caller.traced.channel {
                Some(channel) if channel.borrow().number == number => {
                    (channel.borrow_mut().receive)(call)
                }
                _ => self.sys.serve(call),
            },
        }
    }

    fn clone_thread(
        &mut self,
        [flags, stack, parent_word, child_word, tls, _]: [Arg; 6],
    ) -> Outcome {
        if flags.int() & !OPTIONAL != SHARED {
            return escape(format!("the flags {:#x} are not simulated", flags.int()));
        }
        let given = |flag, argument| (flags.int() & flag != 0).then_some(argument);
        let process = self.sys.process_id();
        let Some(id) = self.sys.clone_thread(process) else { return errno(libc::EAGAIN) };
        let tls = given(CLONE_SETTLS, tls).map(|it| it.size() as u64);
        let registers = self
            .guest()
            .clone_thread(self.caller.registers, stack.size() as u64, tls)
            .map_err(as_escape)?;
        for word in given(CLONE_PARENT_SETTID, parent_word)
            .into_iter()
            .chain(given(CLONE_CHILD_SETTID, child_word))
        {
            // Linux ignores an invalid address here.
            let _ = word.write((FIRST_ID + id) as i32);
        }
        let exit_word = given(CLONE_CHILD_CLEARTID, child_word).unwrap_or(Arg::NULL);
        self.caller.pause(&mut self.sys, Pause::Cloned(NewThread { id, registers, exit_word }));
        Ok(FIRST_ID + id)
    }

    pub(super) fn exit(&mut self) -> End {
        if self.exit_word.write(0_i32).is_ok() {
            self.sys.wake_futex(self.exit_word, u32::MAX, 1);
        }
        self.sys.end_thread();
        self.guest().remove_thread(self.caller.registers);
        End::Thread
    }
}
