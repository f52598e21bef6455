//! Guests that use what a runtime expects of its machine.
#![allow(unsafe_op_in_unsafe_fn, reason = "nearly every line is a system call")]

use std::ffi::CStr;
use std::fs;
use std::io::{Read, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener, UnixStream};
use std::ptr::{null, null_mut};

use libc::*;

use super::Guest;

pub(super) const GUESTS: &[Guest] = &[
    ("users", users),
    ("capabilities", capabilities),
    ("socket-tables", socket_tables),
    ("usual-files", files),
    ("interfaces", interfaces),
    ("unix", sockets),
];

/// Without root, it compares the errors.
unsafe fn users() {
    let ids = || {
        let [mut user, mut group] = [[0; 3]; 2];
        getresuid(&raw mut user[0], &raw mut user[1], &raw mut user[2]);
        getresgid(&raw mut group[0], &raw mut group[1], &raw mut group[2]);
        // Only root's group is known.
        (user, (user[0] < 10).then_some(group))
    };
    call!(
        setgroups(1, &4),
        setgid(1),
        setregid(2, 3),
        setresgid(!0, !0, 5),
        getgroups(-1, null_mut())
    );
    call!(setresuid(1, 2, 0), setgroups(0, null()), setgid(6));
    show!(ids());
    call!(setuid(0), setreuid(3, 4));
    show!(ids());
    call!(setuid(0), setuid(3), setreuid(!0, 5), geteuid());
    show!(ids());
}

/// Without root, it compares the errors.
unsafe fn capabilities() {
    const KILL: u32 = 1 << 5;
    let header = [0x2008_0522_u32, 0];
    let set = |sets: [u32; 3]| syscall(SYS_capset, &header, &[sets, [0; 3]]);
    let get = || {
        let mut sets = [[0_u32; 3]; 2];
        syscall(SYS_capget, &header, &mut sets);
        sets[0].map(|set| set & KILL)
    };
    let control =
        |option, first: c_ulong, second: c_ulong| prctl(option, first, second, 0_u64, 0_u64);
    call!(
        control(PR_CAPBSET_READ, 99, 0),
        control(PR_SET_KEEPCAPS, 1, 0),
        control(PR_GET_KEEPCAPS, 0, 0),
        setuid(5)
    );
    show!(get());
    call!(set([KILL, 0, 0]), set([KILL; 3]), control(PR_CAPBSET_DROP, 5, 0));
    call!(
        control(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE as _, 5),
        control(PR_CAP_AMBIENT, PR_CAP_AMBIENT_IS_SET as _, 5)
    );
    call!(
        set([0; 3]),
        control(PR_CAP_AMBIENT, PR_CAP_AMBIENT_IS_SET as _, 5),
        set([KILL; 3]),
        setuid(0)
    );
    show!(get());
}

unsafe fn socket_tables() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let local = format!("0100007F:{:04X}", address.port());
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let rows = table.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
    let listening: Vec<_> = rows.filter(|row| row[1] == local && row[3] == "0A").collect();
    show!(listening.len(), &listening[0][2..5]);
}

unsafe fn files() {
    show!(fs::read_link("/proc/self/exe").unwrap().is_absolute());
    show!(fs::read_link("/proc/self/cwd").unwrap() == std::env::current_dir().unwrap());
    show!(fs::read("/proc/self/cmdline").unwrap().ends_with(b"--guest\0usual-files\0"));
    show!(fs::read_to_string("/proc/self/stat").unwrap().split(' ').count());
    show!(fs::read("/proc/sys/kernel/random/uuid").unwrap().len());
    show!(fs::read_dir("/proc/self/task").unwrap().count());
    show!(fs::metadata("/dev/null").unwrap().file_type().is_char_device());
    show!(CStr::from_ptr((*getpwuid(0)).pw_name), CStr::from_ptr((*getgrgid(0)).gr_name));
    show!(fs::canonicalize("/bin/sh").unwrap(), fs::metadata("/bin/sh").unwrap().len());
    show!(fs::read_dir("/usr").unwrap().count(), fs::read("/bin/sh/x").unwrap_err().kind());
    call!(sched_get_priority_max(SCHED_FIFO), sched_get_priority_min(SCHED_OTHER));
    call!(sched_get_priority_max(99), isatty(1), times(&mut std::mem::zeroed()).signum());
}

unsafe fn interfaces() {
    let (mut entry, mut addresses) = (null_mut(), Vec::new());
    call!(getifaddrs(&raw mut entry));
    while let Some(it) = entry.as_ref() {
        let address = it.ifa_addr.cast::<sockaddr_in>().as_ref();
        if let Some(address) = address.filter(|it| it.sin_family == AF_INET as u16) {
            let mask = (*it.ifa_netmask.cast::<sockaddr_in>()).sin_addr.s_addr;
            addresses.push((CStr::from_ptr(it.ifa_name), address.sin_addr.s_addr, mask));
        }
        entry = it.ifa_next;
    }
    show!(addresses[0], if_nametoindex(c"lo".as_ptr()), if_nametoindex(c"none".as_ptr()));
    let (fd, mut request) = (socket(AF_INET, SOCK_DGRAM, 0), std::mem::zeroed::<ifreq>());
    call!(ioctl(fd, SIOCGIFFLAGS, &mut request));
    request.ifr_name[..2].copy_from_slice(&b"lo".map(|it| it as c_char));
    call!(ioctl(fd, SIOCGIFFLAGS, &mut request), request.ifr_ifru.ifru_flags);
    let (mut value, mut len) = (7, 4);
    for (level, name) in [(SOL_IP, IP_FREEBIND), (SOL_SOCKET, SO_DONTROUTE)] {
        call!(setsockopt(fd, level, name, (&raw const value).cast(), len));
        call!(getsockopt(fd, level, name, (&raw mut value).cast(), &raw mut len), value);
    }
}

unsafe fn sockets() {
    let kind = |error: std::io::Error| error.kind();
    let listener = UnixListener::bind("socket").unwrap();
    show!(fs::metadata("socket").unwrap().file_type().is_socket());
    show!(UnixListener::bind("socket").map(drop).map_err(kind));
    show!(UnixStream::connect("none").map(drop).map_err(kind));
    let mut client = UnixStream::connect("socket").unwrap();
    client.write_all(b"early").unwrap();
    let ((mut server, peer), mut text) = (listener.accept().unwrap(), String::new());
    show!(peer, client.peer_addr().unwrap(), server.local_addr().unwrap());
    drop((client, listener));
    show!(server.read_to_string(&mut text).unwrap(), text, server.write(b"x").map_err(kind));
    show!(UnixStream::connect("socket").map(drop).map_err(kind));

    let name = SocketAddr::from_abstract_name(format!("mettle-test-{}", getpid())).unwrap();
    let listener = UnixListener::bind_addr(&name).unwrap();
    show!(UnixStream::connect_addr(&name).is_ok());
    drop(listener);
    show!(UnixStream::connect_addr(&name).map(drop).map_err(kind));

    let (receiver, sender) = (UnixDatagram::bind("a").unwrap(), UnixDatagram::bind("b").unwrap());
    show!(sender.send_to(b"one", "a").unwrap(), sender.send(b"two").map_err(kind));
    show!(receiver.recv_from(&mut [0; 2]).unwrap());
}
