//! The calls that the kernel leaves to its backend: memory, and the probes of a starting runtime.

use mettle_kernel::process::FIRST_ID;
use mettle_kernel::{Call, Failure, Guest as _, Outcome, errno, escape, unsupported};

use super::{End, Thread, YIELDING_NS_MAX};

/// The calls that an older kernel, or one that is built without some part, lacks. Runtimes probe for them, and do without.
const ABSENT: [i64; 21] = [
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_clone3,
    libc::SYS_get_mempolicy,
    libc::SYS_io_setup,
    libc::SYS_io_uring_setup,
    libc::SYS_keyctl,
    libc::SYS_landlock_create_ruleset,
    libc::SYS_mbind,
    libc::SYS_membarrier,
    libc::SYS_mincore,
    libc::SYS_openat2,
    libc::SYS_perf_event_open,
    libc::SYS_pidfd_open,
    libc::SYS_pidfd_send_signal,
    libc::SYS_pkey_alloc,
    libc::SYS_rseq,
    libc::SYS_sched_getattr,
    libc::SYS_seccomp,
    libc::SYS_set_mempolicy,
    libc::SYS_userfaultfd,
];

impl Thread<'_> {
    pub(super) fn serve(&mut self, call: Call) -> Outcome {
        let [a, b, c, ..] = call.args;
        match call.number {
            libc::SYS_clone => self.clone(call.args),
            libc::SYS_fork => self.clone_with(libc::SIGCHLD),
            libc::SYS_vfork => self.clone_with(libc::CLONE_VM | libc::CLONE_VFORK | libc::SIGCHLD),
            libc::SYS_set_tid_address => {
                self.exit_word = a;
                Ok(FIRST_ID + self.sys.me)
            }
            libc::SYS_sched_yield => {
                self.back_off(0, YIELDING_NS_MAX);
                Ok(0)
            }
            libc::SYS_munmap => {
                self.caller.forward(call).inspect(|_| self.sys.note_unmap(a.size(), b.size()))
            }
            libc::SYS_brk | libc::SYS_madvise | libc::SYS_arch_prctl | libc::SYS_sigaltstack => {
                self.caller.forward(call)
            }
            libc::SYS_mprotect => match self.caller.forward(call) {
                Err(Failure::Errno(libc::EACCES)) => {
                    escape("a shared mapping of a file must be writable from the start")
                }
                outcome => outcome,
            },
            libc::SYS_mremap => self
                .caller
                .forward(call)
                .inspect(|at| self.sys.note_remap([a.size(), b.size()], [*at, c.size()])),
            // The list matters only if a thread ends while it holds a robust mutex.
            libc::SYS_set_robust_list => Ok(0),
            number if ABSENT.contains(&number) => errno(libc::ENOSYS),
            // As on a file system without extended attributes.
            number if unsupported::name(number).ends_with("xattr") => errno(libc::EOPNOTSUPP),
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

    pub(super) fn exit(&mut self) -> End {
        if self.exit_word.write(0_i32).is_ok() {
            self.sys.wake_joiner(self.exit_word);
        }
        self.sys.end_thread();
        self.guest().remove_thread(self.caller.registers);
        End::Thread
    }
}
