//! The names of system calls, and the reasons why some are not simulated.

use std::ffi::c_long;

use super::{Outcome, escape};

pub fn name(number: c_long) -> &'static str {
    syscalls::Sysno::new(number as usize).map_or("unknown", |call| call.name())
}

pub fn is_call(name: &str) -> bool {
    name.parse::<syscalls::Sysno>().is_ok()
}

/// Returns the escape for a call that has no implementation.
pub fn reject(number: c_long) -> Outcome {
    let name = name(number);
    let reason = match name {
        "io_uring_setup" | "io_uring_enter" => "io_uring would use the real disk and network",
        "clone" | "fork" | "vfork" => "a child process needs a node without `.single_process()`",
        "execve" | "execveat" => "another program needs a node without `.single_process()`",
        _ if name.ends_with("xattr") => "the simulated disk has no extended attributes",
        "signalfd" | "signalfd4" | "alarm" | "setitimer" | "timer_create" | "shmget" | "semget"
        | "pidfd_open" | "io_setup" => "it needs a node without `.single_process()`",
        _ => return escape(format!("system call {number} is not simulated")),
    };
    escape(format!("{name} is not simulated: {reason}"))
}

/// Puts the name of a call before the reason of its escape, in place of a general name such as `open:`.
pub fn with_name(number: c_long, reason: &str) -> String {
    let name = name(number);
    match reason.split_once(' ') {
        Some((first, _)) if first == name => reason.to_owned(),
        Some((first, rest)) if first.ends_with(':') => format!("{name}: {rest}"),
        _ => format!("{name}: {reason}"),
    }
}

/// Returns whether a thread may wait for the effect of the call that has this escape. Letting such a call fail can make
/// a correct program hang.
pub fn may_be_awaited(reason: &str) -> bool {
    const PREFIXES: [&str; 15] = [
        "clone",
        "fcntl",
        "futex",
        "io_",
        "kill",
        "mq_",
        "msg",
        "recv",
        "rt_",
        "sem",
        "send",
        "setitimer",
        "tgkill",
        "timer",
        "tkill",
    ];
    PREFIXES.iter().any(|prefix| reason.starts_with(prefix))
}
