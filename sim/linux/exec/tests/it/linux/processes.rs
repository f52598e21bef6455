//! Guests that start, signal and wait for processes.
#![allow(unsafe_op_in_unsafe_fn, reason = "nearly every line is a system call")]

use std::fs::{self, File};
use std::io::{Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::ptr::{null, null_mut};

use libc::*;

use super::{Guest, block, fork, wait};

pub(super) const GUESTS: &[Guest] =
    &[("waits", waits), ("groups", groups), ("inherited", inherited), ("programs", programs)];

unsafe fn waits() {
    call!(waitpid(-1, null_mut(), 0), waitpid(-1, null_mut(), 0x1234));
    let parent = getpid();
    show!(wait(fork(|| 7)), wait(fork(|| (getppid() == parent).into())));
    show!(wait(fork(|| raise(SIGTERM))));

    let set = block(&[SIGCHLD]);
    let (child, mut info) = (fork(|| pause()), std::mem::zeroed::<siginfo_t>());
    call!(waitpid(child, null_mut(), WNOHANG), kill(child, 0), kill(child, SIGKILL));
    call!(waitid(P_PID, child as u32, &raw mut info, 0));
    call!(waitid(P_PID, child as u32, &raw mut info, WEXITED | WNOWAIT));
    show!(info.si_signo, info.si_code, info.si_status(), info.si_pid() == child);
    call!(kill(child, 0), sigwaitinfo(&raw const set, &raw mut info));
    show!(info.si_code, info.si_pid() == child, wait(child));
    call!(waitpid(child, null_mut(), 0));

    signal(SIGCHLD, SIG_IGN);
    fork(|| 0);
    call!(waitpid(-1, null_mut(), 0));
}

unsafe fn groups() {
    wait(fork(|| {
        show!(setsid() == getpid(), getpgrp() == getpid(), getsid(0) == getpid());
        call!(setsid(), setpgid(0, 0), setpgid(0, -1));
        let children = [fork(|| pause()), fork(|| pause())];
        call!(setpgid(children[1], children[0]), setpgid(children[0], 0));
        call!(setpgid(children[1], children[0]), setpgid(getppid(), 0));
        show!(getpgid(children[1]) == children[0], getsid(children[1]) == getpid());
        call!(kill(-children[0], SIGTERM));
        show!(waitpid(-children[0], null_mut(), 0) > 0, waitpid(-children[0], null_mut(), 0) > 0);
        call!(waitpid(-children[0], null_mut(), 0));
        0
    }));
}

unsafe fn inherited() {
    let mut file = File::create_new("file").unwrap();
    let (fd, mut private) = (file.as_raw_fd(), 1);
    let lock = flock { l_type: F_WRLCK as i16, ..std::mem::zeroed() };
    call!(fcntl(fd, F_SETLK, &lock), flock(fd, LOCK_EX));
    umask(0o27);
    alarm(100);
    wait(fork(|| {
        file.write_all(b"child").unwrap();
        *std::hint::black_box(&mut private) = 2;
        call!(fcntl(fd, F_SETLK, &lock), flock(fd, LOCK_EX | LOCK_NB));
        call!(umask(0), alarm(0), chdir(c"/".as_ptr()), close(fd));
        0
    }));
    show!(private, file.stream_position().unwrap(), fs::read_to_string("file").unwrap());

    let (mut reader, mut writer) = std::io::pipe().unwrap();
    let child = fork(|| writer.write(b"piped").unwrap() as i32);
    drop(writer);
    let mut text = String::new();
    show!(reader.read_to_string(&mut text).unwrap(), text, wait(child));

    call!(dup2(fd, 50), dup2(fd, 51), syscall(SYS_close_range, 51, 50, 0));
    call!(syscall(SYS_close_range, 51, 60, 0), fcntl(50, F_GETFD), fcntl(51, F_GETFD));
}

unsafe fn programs() {
    let create = |name: &str, text: &str, mode| {
        fs::write(name, text).unwrap();
        fs::set_permissions(name, fs::Permissions::from_mode(mode)).unwrap();
    };
    create("script", "#!/bin/sh -e\necho $0 $1 $A | tr a-z A-Z\nfalse\necho unreached\n", 0o755);
    create("orphan", "#!/none\n", 0o755);
    create("text", "text\n", 0o755);
    let empty = [null::<c_char>()];
    for path in [c"./none", c"./orphan", c"./text", c"/usr"] {
        call!(execve(path.as_ptr(), empty.as_ptr(), empty.as_ptr()));
    }
    let mut script = Command::new("./script");
    show!(script.arg("one").env_clear().env("A", "two").output().unwrap());
    show!(Command::new("./none").status().unwrap_err().kind());

    call!(dup2(1, 7), dup3(1, 8, O_CLOEXEC));
    signal(SIGUSR1, SIG_IGN);
    let text = c"kill -USR1 $$; echo kept >&7; (echo closed >&8) 2>/dev/null || exit 5";
    let words = [c"sh".as_ptr(), c"-c".as_ptr(), text.as_ptr(), null()];
    show!(wait(fork(|| execve(c"/bin/sh".as_ptr(), words.as_ptr(), empty.as_ptr()))));
    show!(wait(fork(|| {
        let shell = open(c"/bin/sh".as_ptr(), O_RDONLY | O_CLOEXEC);
        fexecve(shell, words.as_ptr(), empty.as_ptr())
    })));
}
