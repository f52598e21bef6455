//! The guests for the mechanisms that save stops.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Returns the result of `read`, and whether it was a prepared answer: that leaves the stack pointer in r11.
fn read(fd: i32, buffer: *mut u8, len: usize) -> (i64, bool) {
    let (result, distance, carry): (i64, u64, u8);
    let mut after = (fd, buffer, len);
    // SAFETY: the buffer has that length, or is not mapped.
    unsafe {
        std::arch::asm!(
            "stc", "mov eax, 0", "syscall", "setc cl", "sub r11, rsp",
            out("rax") result, out("cl") carry, out("r11") distance,
            inout("rdi") after.0, inout("rsi") after.1, inout("rdx") after.2,
        );
    }
    assert_eq!((after, carry), ((fd, buffer, len), 1));
    (result, distance == 0)
}

pub(crate) fn event_loop() {
    let listener = TcpListener::bind("127.0.0.1:1").unwrap();
    let mut writer = TcpStream::connect("127.0.0.1:1").unwrap();
    let (reader, _) = listener.accept().unwrap();
    reader.set_nonblocking(true).unwrap();
    let (fd, mut event) =
        (reader.as_raw_fd(), libc::epoll_event { events: libc::EPOLLIN as u32, u64: 0 });
    // SAFETY: `event` is valid for one entry.
    let mut wait = unsafe {
        let epoll = libc::epoll_create1(0);
        libc::epoll_ctl(epoll, libc::EPOLL_CTL_ADD, fd, &raw mut event);
        move |ms| libc::epoll_wait(epoll, &raw mut event, 1, ms)
    };
    let (mut bytes, mut answered) = ([0; 9], 0);
    for round in 0..20 {
        assert_eq!([wait(0), wait(1)], [0, 0]);
        writer.write_all(&[0, round, 7]).unwrap();
        assert_eq!([wait(-1), wait(0)], [1, 1]);
        assert_eq!(read(fd, std::ptr::dangling_mut(), 9), (-i64::from(libc::EFAULT), false));
        assert_eq!(read(fd, bytes.as_mut_ptr(), 1), (1, false));
        for expected in [2, -libc::EAGAIN, -libc::EAGAIN] {
            let (result, is_answer) = read(fd, bytes.as_mut_ptr(), 9);
            assert_eq!((result, &bytes[..3]), (expected.into(), &[round, 7, 0][..]));
            answered += u32::from(is_answer);
        }
    }
    assert!(answered > 40, "{answered}");
    // Time passes in a loop of answered calls, so the end of the stream arrives.
    drop(writer);
    while read(fd, bytes.as_mut_ptr(), 9).0 != 0 {}
}

pub(crate) fn short_sleeps() {
    let mean_us = |count, us| {
        let begun = Instant::now();
        (0..count).for_each(|_| sleep(Duration::from_micros(us)));
        begun.elapsed().as_micros() / count
    };
    assert!((3_000..6_000).contains(&mean_us(100, 20)));
    assert!((150..160).contains(&mean_us(100, 100)));
    println!("work");
    assert!((70..80).contains(&mean_us(8, 20)));
}
