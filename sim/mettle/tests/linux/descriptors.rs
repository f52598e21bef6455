//! epoll, `select`, timers, pipes and duplicated descriptors.

use std::fs::{self, File};
use std::io::{Read, Write, pipe};
use std::net::Shutdown;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileTypeExt;
use std::ptr::null_mut;

use libc::{EPOLL_CTL_ADD, EPOLL_CTL_MOD, EPOLLET, EPOLLIN};

use crate::driver::{checked, snippets};
use crate::files::open;
use crate::sockets::{available, code, connection, events, receive};
use crate::world::{M1, expect, note, scaled_ms, sleep_ms, start};

fn watch(
    epoll: i32,
    operation: i32,
    fd: &impl AsRawFd,
    events: i32,
    data: u64,
) -> Result<i32, i32> {
    let mut event = libc::epoll_event { events: events as u32, u64: data };
    // SAFETY: the event is a live local.
    checked(unsafe { libc::epoll_ctl(epoll, operation, fd.as_raw_fd(), &raw mut event) })
}

fn next(epoll: i32) -> Option<(u32, u64)> {
    let mut event = libc::epoll_event { events: 0, u64: 0 };
    // SAFETY: there is room for one event.
    (unsafe { libc::epoll_wait(epoll, &raw mut event, 1, scaled_ms(20).as_millis() as i32) } == 1)
        .then_some((event.events, event.u64))
}

fn arm(timer: &File, first_ms: i64, every_ms: i64) -> Result<i32, i32> {
    let [it_value, it_interval] =
        [first_ms, every_ms].map(|ms| libc::timespec { tv_sec: 0, tv_nsec: ms * 1_000_000 });
    // SAFETY: the setting outlives the call.
    checked(unsafe {
        libc::timerfd_settime(
            timer.as_raw_fd(),
            0,
            &libc::itimerspec { it_interval, it_value },
            null_mut(),
        )
    })
}

fn count(mut file: &File) -> Result<u64, i32> {
    let mut bytes = [0; 8];
    code(file.read_exact(&mut bytes)).map(|()| u64::from_ne_bytes(bytes))
}

snippets! { polling:
    modes |_| {
        [0, EPOLLET, EPOLLET | libc::EPOLLRDHUP, EPOLLET | libc::EPOLLOUT, libc::EPOLLONESHOT].map(|mode| {
            let ((mut client, server), epoll) = (connection().unwrap(), libc::epoll_create1(0));
            client.set_nodelay(true).unwrap();
            [0, 1, 1, 2, 3, 4, 2].map(|step| {
                match step {
                    0 => _ = watch(epoll, EPOLL_CTL_ADD, &server, EPOLLIN | mode, 1),
                    1 => client.write_all(b"xy").unwrap(),
                    2 => _ = receive(&server, 1, 0),
                    3 => client.shutdown(Shutdown::Write).unwrap(),
                    _ => _ = watch(epoll, EPOLL_CTL_MOD, &server, EPOLLIN | mode, 2),
                }
                next(epoll)
            })
        })
    }
    levels_take_turns |_| {
        let epoll = libc::epoll_create1(0);
        ([1, 2, 3].map(|data| watch(epoll, EPOLL_CTL_ADD, &libc::eventfd(1, 0), EPOLLIN, data)), [(); 5].map(|()| next(epoll)))
    }
    nested |_| {
        let ([outer, inner], (mut reader, mut writer)) = ([0, 0].map(|flags| libc::epoll_create1(flags)), pipe()?);
        let links = [(inner, reader.as_raw_fd()), (outer, inner), (inner, outer), (inner, inner)];
        let added = links.map(|(epoll, fd)| watch(epoll, EPOLL_CTL_ADD, &fd, EPOLLIN, 0));
        (added, next(outer), writer.write(b"x")?, next(outer), events(&outer), reader.read(&mut [0])?, events(&outer), next(outer))
    }
    timers |_| {
        let (timer, epoll) = (File::from_raw_fd(libc::timerfd_create(libc::CLOCK_MONOTONIC, 0)), libc::epoll_create1(0));
        watch(epoll, EPOLL_CTL_ADD, &timer, EPOLLIN | EPOLLET, 0).unwrap();
        let once = (arm(&timer, 5, 0), count(&timer), next(epoll), arm(&timer, 1, 0), next(epoll), next(epoll));
        (once, arm(&timer, 2, 2), sleep_ms(21), count(&timer).map(|it| it >= 10), arm(&timer, 0, 0), next(epoll))
    }
    select_outlasts_1024_descriptors |_| {
        let round = |_| {
            let ((reader, writer), mut sets) = (pipe().unwrap(), [std::mem::zeroed(); 2]);
            let (fds, [reads, writes]) = ([reader.as_raw_fd(), writer.as_raw_fd()], &mut sets);
            libc::FD_SET(fds[0], reads);
            libc::FD_SET(fds[1], writes);
            let ready = libc::select(fds[0].max(fds[1]) + 1, reads, writes, null_mut(), null_mut());
            (ready, libc::FD_ISSET(fds[0], reads), libc::FD_ISSET(fds[1], writes))
        };
        (0..520).map(round).collect::<std::collections::BTreeSet<_>>()
    }
    select_times_out |_| {
        let mut time = libc::timeval { tv_sec: 0, tv_usec: 2000 };
        (libc::select(0, null_mut(), null_mut(), null_mut(), &raw mut time), time.tv_usec)
    }
}

snippets! { pipes_and_duplicates:
    directions |_| {
        let (reader, mut writer) = pipe()?;
        let mut reader = File::from(std::os::fd::OwnedFd::from(reader));
        let wrong = (code(reader.write(b"x")), receive(&reader, 1, 0), reader.metadata()?.file_type().is_fifo());
        (wrong, events(&reader), writer.write(b"xy")?, available(&writer), drop(writer), events(&reader), reader.read(&mut [0; 4])?, events(&reader))
    }
    capacity |_| {
        let (reader, mut writer) = pipe()?;
        libc::fcntl(writer.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK);
        let size = libc::fcntl(reader.as_raw_fd(), libc::F_SETPIPE_SZ, 65_000);
        (size, [65_530, 10, 6].map(|len| code(writer.write(&vec![0; len]))), events(&writer), drop(reader), code(writer.write(b"x")))
    }
    full_counter |_| {
        let mut counter = File::from_raw_fd(libc::eventfd(2, libc::EFD_NONBLOCK));
        ([0, 1, 3].map(|less| code(counter.write(&(u64::MAX - less).to_ne_bytes()))), events(&counter), code(counter.read(&mut [0])), count(&counter))
    }
    replacing_closes |directory| {
        let ((reader, mut writer), file) = (pipe()?, File::create(directory.join("log"))?);
        let is_same = libc::dup2(file.as_raw_fd(), writer.as_raw_fd()) == writer.as_raw_fd();
        drop(file);
        (is_same, writer.write(b"x")?, events(&reader), fs::read(directory.join("log"))?)
    }
    redirected_output |_| {
        let ((reader, writer), saved) = (pipe()?, libc::dup(2));
        (libc::dup2(writer.as_raw_fd(), 2), libc::write(2, b"x".as_ptr().cast(), 1), libc::dup2(saved, 2), drop(writer), std::io::read_to_string(reader)?)
    }
    negative_lengths |directory| {
        let ((socket, _peer), file, zero) = (connection()?, open(directory.join("f"), libc::O_CREAT)?, open("/dev/zero", 0)?);
        let mut byte = 0_u8;
        let part = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: usize::MAX };
        [socket.as_raw_fd(), file.as_raw_fd(), zero.as_raw_fd()].map(|fd| {
            [checked(libc::write(fd, part.iov_base, part.iov_len)), checked(libc::read(fd, part.iov_base, part.iov_len)), checked(libc::writev(fd, &raw const part, 1))]
        })
    }
    mapped_zeros |_| {
        [File::open("/dev/zero")?, open("/dev/zero", 0)?].map(|zero| [libc::MAP_PRIVATE, libc::MAP_SHARED].map(|flags| {
            let map = libc::mmap(null_mut(), 1, libc::PROT_READ | libc::PROT_WRITE, flags, zero.as_raw_fd(), 0);
            checked(map as isize).map(|_| map.cast::<u8>().replace(1))
        }))
    }
    flags |_| {
        let zero = File::open("/dev/zero")?;
        let fd = zero.as_raw_fd();
        let chosen = [libc::dup3(fd, 900, libc::O_CLOEXEC), libc::fcntl(fd, libc::F_DUPFD, 900), libc::dup3(fd, fd, 0)];
        (count(&zero), chosen, [fd, libc::dup(fd), 900, 901].map(|fd| libc::fcntl(fd, libc::F_GETFD)), libc::close(900), events(&900))
    }
}

#[test]
fn select_stays_within_its_sets() {
    fn main() {
        // The last word lies behind the `fd_set`.
        let (mut words, mut time) = ([0_u64; 17], libc::timespec { tv_sec: 0, tv_nsec: 0 });
        words[16] = u64::MAX;
        let pipes: Vec<_> = (0..400).map(|_| pipe().unwrap()).collect();
        drop(pipes);
        let mut select = || {
            // SAFETY: the words cover the count.
            note(unsafe {
                libc::pselect(
                    1088,
                    words.as_mut_ptr().cast(),
                    null_mut(),
                    null_mut(),
                    &raw mut time,
                    null_mut(),
                )
            });
        };
        select();
        // SAFETY: the call takes no pointer.
        unsafe { libc::dup2(1, 1030) };
        select();
    }
    expect(&["0", "escape: pselect6: descriptor 1030 does not fit"], async |world| {
        start(world, M1, main).await;
    });
}
