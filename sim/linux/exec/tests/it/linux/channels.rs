//! Guests that pass descriptors, use named pipes, and watch files and processes.
#![allow(unsafe_op_in_unsafe_fn, reason = "nearly every line is a system call")]

use std::fs::{self, File};
use std::mem::zeroed;
use std::os::unix::fs::FileTypeExt;
use std::ptr::null;

use libc::*;

use super::{Guest, fork, outcome, wait};

pub(super) const GUESTS: &[Guest] = &[
    ("rights", rights),
    ("named-pipe", named_pipe),
    ("inotify", inotify),
    ("pidfd", pidfd),
    ("sigio", sigio),
];

unsafe fn events(fd: i32) -> i16 {
    let mut entry = pollfd { fd, events: POLLIN | POLLOUT, revents: 0 };
    poll(&raw mut entry, 1, 0);
    entry.revents
}

unsafe fn send_with(socket: i32, text: &str, descriptors: &[i32]) -> isize {
    let mut control = vec![16 + 4 * descriptors.len() as i32, 0, SOL_SOCKET, SCM_RIGHTS];
    control.extend(descriptors);
    let mut data = iovec { iov_base: text.as_ptr().cast_mut().cast(), iov_len: text.len() };
    let (msg_control, msg_controllen) = (control.as_mut_ptr().cast(), 4 * control.len());
    sendmsg(
        socket,
        &msghdr { msg_iov: &raw mut data, msg_iovlen: 1, msg_control, msg_controllen, ..zeroed() },
        0,
    )
}

/// Returns the length, the flags, and the descriptor flags of each passed descriptor, which it closes.
unsafe fn receive_with(socket: i32, room: usize, flags: i32) -> (isize, i32, Vec<i32>) {
    let (mut bytes, mut control) = ([0_u8; 9], [0_i32; 16]);
    let mut data = iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    let (msg_control, msg_controllen) = (control.as_mut_ptr().cast(), room);
    let mut header =
        msghdr { msg_iov: &raw mut data, msg_iovlen: 1, msg_control, msg_controllen, ..zeroed() };
    let len = recvmsg(socket, &raw mut header, flags);
    let descriptors = control.get(4..control[0] as usize / 4).unwrap_or_default();
    (len, header.msg_flags, descriptors.iter().map(|fd| fcntl(*fd, F_GETFD) + close(*fd)).collect())
}

unsafe fn rights() {
    for kind in [SOCK_STREAM, SOCK_DGRAM] {
        let (mut sockets, mut ends) = ([0; 2], [0; 2]);
        socketpair(AF_UNIX, kind | SOCK_NONBLOCK, 0, sockets.as_mut_ptr());
        pipe(ends.as_mut_ptr());
        let ([sender, receiver], [reader, writer]) = (sockets, ends);
        call!(send_with(sender, "a", &[999]), send_with(sender, "a", &[writer; 254]));
        call!(send_with(sender, "a", &[]), send_with(sender, "bb", &[writer, writer]));
        call!(
            send_with(sender, "ccc", &[writer; 3]),
            send_with(sender, "d", &[writer]),
            close(writer)
        );
        for (room, flags) in [(64, MSG_PEEK), (64, MSG_CMSG_CLOEXEC), (20, 0)] {
            show!(receive_with(receiver, room, flags), events(reader));
        }
        // The last writer is in a message that nobody has read.
        call!(close(receiver), events(reader));
    }
}

unsafe fn named_pipe() {
    let path = c"pipe".as_ptr();
    let mut bytes = [0_u8; 9];
    let buffer = bytes.as_mut_ptr().cast();
    call!(mkfifo(path, 0o600), mkfifo(path, 0o600), open(path, O_WRONLY | O_NONBLOCK));
    show!(fs::metadata("pipe").unwrap().file_type().is_fifo());
    let reader = open(path, O_RDONLY | O_NONBLOCK);
    call!(events(reader), read(reader, buffer, 9), lseek(reader, 0, SEEK_SET));
    let writers = [open(path, O_WRONLY), open(path, O_RDWR)];
    call!(
        read(reader, buffer, 9),
        write(writers[0], buffer, 2),
        write(writers[1], buffer, 3),
        events(writers[1])
    );
    call!(
        close(writers[0]),
        read(reader, buffer, 9),
        events(reader),
        close(writers[1]),
        events(reader),
        close(reader)
    );
    let child = fork(|| fs::write("pipe", "waited").is_err().into());
    show!(fs::read_to_string("pipe").unwrap(), wait(child));
    show!(
        File::options()
            .read(true)
            .write(true)
            .open("pipe")
            .unwrap()
            .metadata()
            .unwrap()
            .file_type()
            .is_fifo()
    );
}

/// Returns the watch, the mask, whether there is a cookie, and the name of each unread event.
unsafe fn notices(fd: i32) -> Vec<String> {
    let mut bytes = vec![0_u8; 4096];
    let len = read(fd, bytes.as_mut_ptr().cast(), bytes.len()).max(0) as usize;
    let mut rest = &bytes[..len];
    let mut all = Vec::new();
    while !rest.is_empty() {
        let libc::inotify_event { wd, mask, cookie, len } =
            rest.as_ptr().cast::<inotify_event>().read_unaligned();
        let name = String::from_utf8_lossy(&rest[16..][..len as usize]);
        all.push(format!("{wd} {mask:x} {} {}", cookie != 0, name.trim_end_matches('\0')));
        rest = &rest[16 + len as usize..];
    }
    all
}

unsafe fn inotify() {
    fs::create_dir("d").unwrap();
    let [directory, file] = [0; 2].map(|_| inotify_init1(IN_NONBLOCK));
    call!(
        inotify_add_watch(directory, c"none".as_ptr(), IN_CREATE),
        inotify_add_watch(1, c"d".as_ptr(), IN_CREATE)
    );
    call!(inotify_add_watch(directory, c"d".as_ptr(), IN_ALL_EVENTS), events(directory));
    fs::write("d/a", "text").unwrap();
    call!(events(directory), read(directory, [0_u8; 8].as_mut_ptr().cast(), 8));
    call!(inotify_add_watch(file, c"d/a".as_ptr(), IN_ALL_EVENTS | IN_ONLYDIR));
    call!(inotify_add_watch(file, c"d/a".as_ptr(), IN_ALL_EVENTS));
    fs::read("d/a").unwrap();
    call!(
        chmod(c"d/a".as_ptr(), 0o600),
        truncate(c"d/a".as_ptr(), 1),
        mkdir(c"d/e".as_ptr(), 0o700)
    );
    fs::rename("d/a", "d/b").unwrap();
    fs::remove_file("d/b").unwrap();
    show!(notices(directory), notices(file));
    call!(
        inotify_add_watch(directory, c"d".as_ptr(), IN_DELETE | IN_ONESHOT),
        rmdir(c"d/e".as_ptr())
    );
    call!(inotify_rm_watch(directory, 1), inotify_add_watch(directory, c"d".as_ptr(), IN_OPEN));
    call!(inotify_rm_watch(directory, 2));
    show!(notices(directory));
}

unsafe fn pidfd() {
    let signal = |fd: i64, signal: i32| {
        outcome(syscall(SYS_pidfd_send_signal, fd, signal, null::<siginfo_t>(), 0))
    };
    let child = fork(|| pause());
    call!(syscall(SYS_pidfd_open, 0, 0), syscall(SYS_pidfd_open, child, 1));
    let [fd, impatient] = [0, O_NONBLOCK].map(|flags| syscall(SYS_pidfd_open, child, flags));
    let mut info = zeroed::<siginfo_t>();
    call!(
        events(fd as i32),
        fcntl(fd as i32, F_GETFD),
        waitid(P_PIDFD, impatient as u32, &raw mut info, WEXITED)
    );
    show!(signal(1, 0), signal(fd, SIGTERM));
    let mut entry = pollfd { fd: fd as i32, events: POLLIN, revents: 0 };
    call!(
        poll(&raw mut entry, 1, -1),
        waitid(P_PIDFD, fd as u32, &raw mut info, WEXITED),
        info.si_status()
    );
    show!(signal(fd, 0));

    let mut fd = 0;
    if syscall(SYS_clone, CLONE_PIDFD | SIGCHLD, 0_usize, &raw mut fd) == 0 {
        _exit(7);
    }
    call!(waitid(P_PIDFD, fd, &raw mut info, WEXITED), info.si_status());
}

/// Takes a pending SIGIO, and returns its code.
unsafe fn taken_sigio(set: &sigset_t) -> Option<i32> {
    let mut info: siginfo_t = zeroed();
    (sigtimedwait(set, &raw mut info, &zeroed()) == SIGIO).then_some(info.si_code)
}

unsafe fn sigio() {
    let mut set = zeroed();
    sigaddset(&raw mut set, SIGIO);
    sigprocmask(SIG_BLOCK, &raw const set, std::ptr::null_mut());
    let (mut sockets, mut ends, on) = ([0; 2], [0; 2], 1);
    socketpair(AF_UNIX, SOCK_STREAM, 0, sockets.as_mut_ptr());
    pipe(ends.as_mut_ptr());
    call!(ioctl(eventfd(0, 0), FIOASYNC, &on), fcntl(ends[0], F_SETOWN, 4_000_000));
    for [reader, writer] in [sockets, ends] {
        let send = || write(writer, c"a".as_ptr().cast(), 1);
        call!(send(), ioctl(reader, FIOASYNC, &on), fcntl(reader, F_SETOWN, getpid()));
        show!(fcntl(reader, F_GETFL) & O_ASYNC, taken_sigio(&set));
        show!(send(), taken_sigio(&set), taken_sigio(&set));
        show!(fcntl(reader, F_SETFL, 0), send(), taken_sigio(&set));
        show!(fcntl(reader, F_SETFL, O_ASYNC), close(writer), taken_sigio(&set));
    }
}
