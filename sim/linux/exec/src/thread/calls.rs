//! The calls that the kernel leaves to its backend: memory, and the probes of a starting runtime.

use mettle_kernel::{
    Arg, Call, Failure, Guest as _, Notice, Outcome, PathUse, Sink, errno, escape, unsupported,
};
use mettle_ptrace::voidstar;

use super::{End, Thread, YIELDING_NS_MAX};

/// The calls that an older kernel, or one that is built without some part, lacks. Runtimes probe for them, and do without.
const ABSENT: [i64; 20] = [
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_clone3,
    libc::SYS_futex_waitv,
    libc::SYS_get_mempolicy,
    libc::SYS_io_uring_setup,
    libc::SYS_keyctl,
    libc::SYS_landlock_create_ruleset,
    libc::SYS_mbind,
    libc::SYS_membarrier,
    libc::SYS_mincore,
    libc::SYS_openat2,
    libc::SYS_perf_event_open,
    libc::SYS_pidfd_getfd,
    libc::SYS_pkey_alloc,
    libc::SYS_rseq,
    libc::SYS_sched_getattr,
    libc::SYS_seccomp,
    libc::SYS_set_mempolicy,
    libc::SYS_userfaultfd,
];

/// The calls that Docker denies to a container without further capabilities. Entry points try them, and go on.
const DENIED: [i64; 10] = [
    libc::SYS_clock_settime,
    libc::SYS_mount,
    libc::SYS_pivot_root,
    libc::SYS_setdomainname,
    libc::SYS_sethostname,
    libc::SYS_setns,
    libc::SYS_settimeofday,
    libc::SYS_swapoff,
    libc::SYS_umount2,
    libc::SYS_unshare,
];

const ROBUST_HEAD_BYTES: usize = 24;

/// Returns the path that a call uses, if it is one of the usual calls.
fn path_use(call: Call) -> Option<(Arg, PathUse)> {
    let [a, b, c, d, ..] = call.args;
    let open = |flags: Arg| match (flags.int() & libc::O_CREAT, flags.int() & libc::O_APPEND) {
        (0, _) => PathUse::Open,
        (_, 0) => PathUse::Create,
        _ => PathUse::Append,
    };
    Some(match call.number {
        libc::SYS_stat | libc::SYS_lstat | libc::SYS_access | libc::SYS_readlink => {
            (a, PathUse::Stat)
        }
        libc::SYS_newfstatat
        | libc::SYS_statx
        | libc::SYS_faccessat
        | libc::SYS_faccessat2
        | libc::SYS_readlinkat => (b, PathUse::Stat),
        libc::SYS_execve => (a, PathUse::Open),
        libc::SYS_open => (a, open(b)),
        libc::SYS_openat => (b, open(c)),
        libc::SYS_creat => (a, PathUse::Create),
        libc::SYS_rename => (b, PathUse::Create),
        libc::SYS_renameat | libc::SYS_renameat2 => (d, PathUse::Create),
        _ => return None,
    })
}

impl Thread<'_> {
    /// Ends the run if the harness's policy rejects the path of a call.
    pub(super) fn check_path(&self, call: Call) -> Result<(), End> {
        if let Some((path, usage)) = path_use(call)
            && let Some(policy) =
                self.caller.traced.view.used.policy.filter(|it| it.watches_paths())
            && let Ok(path) = path.string()
            && !policy.allows(&path, usage)
        {
            let path = String::from_utf8_lossy(&path);
            return Err(End::Escape(format!("the harness has rejected the use of {path:?}")));
        }
        Ok(())
    }

    pub(super) fn serve(&mut self, call: Call) -> Outcome {
        let [a, b, c, ..] = call.args;
        match call.number {
            libc::SYS_clone => self.clone(call.args),
            libc::SYS_fork => self.clone_with(libc::SIGCHLD),
            libc::SYS_vfork => self.clone_with(libc::CLONE_VM | libc::CLONE_VFORK | libc::SIGCHLD),
            libc::SYS_set_tid_address => {
                self.exit_word = a;
                Ok(self.sys.thread().tid)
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
            libc::SYS_set_robust_list if b.size() != ROBUST_HEAD_BYTES => errno(libc::EINVAL),
            libc::SYS_set_robust_list => {
                self.sys.thread().robust_list = a;
                Ok(0)
            }
            // musl asks this to find out whether robust mutexes work.
            libc::SYS_get_robust_list if a.int() == 0 => {
                b.write(self.sys.thread().robust_list)?;
                c.write(ROBUST_HEAD_BYTES as u64)?;
                Ok(0)
            }
            voidstar::REPORT_CALL => self.report_assertion(a, b.size()),
            number if ABSENT.contains(&number) => errno(libc::ENOSYS),
            number if DENIED.contains(&number) && self.caller.traced.view.image().is_some() => {
                errno(libc::EPERM)
            }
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

    /// Receives one JSON text from an SDK.
    fn report_assertion(&mut self, text: Arg, len: usize) -> Outcome {
        if len > Sink::Assertions.line_limit() {
            return escape("an assertion has more than 1 MiB, which is the limit");
        }
        let mut bytes = Vec::new();
        text.read_into(len, &mut bytes)?;
        self.caller.traced.notify(Notice::Assertion(&String::from_utf8_lossy(&bytes)));
        Ok(0)
    }

    pub(super) fn exit(&mut self) -> End {
        let me = self.sys.me;
        self.sys.abandon_mutexes(me);
        if self.exit_word.write(0_i32).is_ok() {
            self.sys.wake_joiner(self.exit_word);
        }
        self.sys.end_thread();
        self.guest().remove_thread(self.caller.registers);
        End::Thread
    }
}
