//! The guests. A failed assertion shows as an exit code.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::ptr::null_mut;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use mettle_exec::Command;

const SECOND: Duration = Duration::from_secs(1);
static FLAG: AtomicBool = AtomicBool::new(false);

pub(crate) fn command(name: &str) -> Command {
    Command::new(std::env::current_exe().unwrap()).args(["--guest", name])
}

pub(crate) fn run(name: &str) {
    match name {
        "threads" => threads(),
        "spin" => spin(),
        "machine" => machine(),
        "signals" => signals(),
        "store" => store(),
        "rot" => rot(),
        "event-loop" => crate::speed::event_loop(),
        "short-sleeps" => crate::speed::short_sleeps(),
        "workers" => workers(),
        "readers" => readers(),
        "relay" => relay(),
        "etcd-puts" => etcd_puts(),
        "sleep" => sleep(10 * SECOND),
        "lines" => print!("a\n\n{}", "b".repeat(20_000)),
        "temporary" => println!("{}", File::create_new("/tmp/a").is_ok()),
        "overflow" => drop(std::thread::spawn(|| overflow(&[0; 1000])).join()),
        _ if crate::linux::run(name) => {}
        // SAFETY: these end the process, or use only a static.
        _ => unsafe {
            let futex = |operation: i32| libc::syscall(libc::SYS_futex, &WORD, operation, 1, 0);
            match name {
                "message-queue" => _ = libc::msgget(libc::IPC_PRIVATE, 0),
                "crash" => std::ptr::dangling_mut::<u8>().write_volatile(0),
                "futex-wait" => _ = futex(libc::FUTEX_WAIT),
                "futex-wake" => assert_eq!(futex(libc::FUTEX_WAKE), 0),
                _ => panic!("no guest is called {name}"),
            }
        },
    }
}

static WORD: i32 = 1;

fn overflow(outer: &[u8; 1000]) {
    let own = std::hint::black_box(*outer);
    if own[0] == 0 {
        overflow(&own);
    }
    std::hint::black_box(own);
}

fn threads() {
    let (order, latest) = (Mutex::new(String::new()), Mutex::new(Instant::now()));
    let work = |name| {
        for _ in 0..20 {
            order.lock().unwrap().push(name);
            std::thread::yield_now();
            let mut latest = latest.lock().unwrap();
            assert!(std::mem::replace(&mut *latest, Instant::now()) < *latest);
        }
    };
    scope(|scope| {
        for thread in ['a', 'b', 'c'].map(|name| scope.spawn(move || work(name))) {
            thread.join().unwrap();
        }
    });
    println!("{}", order.lock().unwrap());
}

fn spin() {
    std::thread::spawn(|| {
        let begun = Instant::now();
        while begun.elapsed() < SECOND / 1000 {}
        FLAG.store(true, SeqCst);
    });
    while !FLAG.load(SeqCst) {
        std::hint::spin_loop();
    }
}

fn machine() {
    for path in [
        "/etc/shadow",
        "/proc/self/maps",
        "/usr/lib/os-release",
        "/lib/../bin/sh",
        env!("CARGO_MANIFEST_DIR"),
    ] {
        assert_eq!(File::open(path).unwrap_err().kind(), ErrorKind::NotFound, "{path}");
    }
    assert_eq!(std::env::vars().collect::<Vec<_>>(), [("A".into(), "b".into())]);
    assert_eq!(fs::read("/opt/given").unwrap(), b"text");
    assert_eq!(fs::write("/opt/given", "").unwrap_err().kind(), ErrorKind::ReadOnlyFilesystem);
    assert_eq!(fs::read("/etc/app/config").unwrap(), b"old");
    fs::write("/etc/app/config.tmp", "new").unwrap();
    fs::rename("/etc/app/config.tmp", "/etc/app/config").unwrap();
    assert_eq!(fs::read("/etc/app/config").unwrap(), b"new");
    let [first, second] = ["a", "b"].map(|name| File::create(name).unwrap());
    assert_eq!([first.as_raw_fd(), second.as_raw_fd()], [3, 4]);
    drop(first);
    assert_eq!(File::open("a").unwrap().as_raw_fd(), 3);
    // SAFETY: nothing owns descriptor 1, and the kernel checks the pointer.
    unsafe {
        assert_eq!(libc::write(4, std::ptr::dangling(), 1), -1);
        assert_eq!(*libc::__errno_location(), libc::EFAULT);
        assert_eq!(libc::dup2(4, 1), 1);
    }
    println!("redirected");
    assert_eq!(fs::read("b").unwrap(), b"redirected\n");
}

fn signals() {
    extern "C" fn handle(signal: i32) {
        println!("signal {signal}");
    }
    for (signal, sa_flags) in [(libc::SIGURG, libc::SA_RESTART), (libc::SIGTERM, 0)] {
        // SAFETY: the handler interrupts only the read below.
        unsafe {
            let sa_sigaction = handle as *const () as usize;
            let action = libc::sigaction { sa_sigaction, sa_flags, ..std::mem::zeroed() };
            libc::sigaction(signal, &raw const action, null_mut());
        }
    }
    let (mut reader, _writer) = std::io::pipe().unwrap();
    assert_eq!(reader.read(&mut [0]).unwrap_err().kind(), ErrorKind::Interrupted);
}

/// Maps a durable file of two pages of dots.
fn mapped(protection: i32) -> (File, *mut u8) {
    let file = File::create_new("mapped").unwrap();
    file.write_all_at(&[b'.'; 8192], 0).unwrap();
    file.sync_all().unwrap();
    // SAFETY: it creates a new mapping.
    let start =
        unsafe { libc::mmap(null_mut(), 8192, protection, libc::MAP_SHARED, file.as_raw_fd(), 0) };
    (file, start.cast())
}

fn store() {
    let ((file, start), mut read) = (mapped(libc::PROT_READ | libc::PROT_WRITE), [0; 3]);
    // SAFETY: all offsets are within the mapping.
    unsafe {
        start.write_volatile(b'a');
        file.write_all_at(b"b", 1).unwrap();
        start.add(2).write_volatile(start.add(1).read_volatile() + 1);
        file.read_exact_at(&mut read, 0).unwrap();
        assert_eq!(&read, b"abc");
        start.add(3).write_volatile(b'd');
        assert_eq!(libc::msync(start.cast(), 8192, libc::MS_SYNC), 0);
        start.add(4).write_volatile(b'e');
    }
    sleep(10 * SECOND);
}

fn rot() {
    let (_, start) = mapped(libc::PROT_READ);
    sleep(2 * SECOND);
    // SAFETY: all offsets are within the mapping.
    let changed = (0..8192).filter(|at| unsafe { start.add(*at).read_volatile() } != b'.');
    println!("{}", changed.count());
}

/// Passes what one connection brings back to its host, on another.
fn relay() {
    let (mut from, peer) = TcpListener::bind("0.0.0.0:1").unwrap().accept().unwrap();
    std::io::copy(&mut from, &mut TcpStream::connect((peer.ip(), 2)).unwrap()).unwrap();
}

fn etcd_puts() {
    let body = r#"{"key":"YQ==","value":"YQ=="}"#;
    let request = format!(
        "POST /v3/kv/put HTTP/1.1\r\nHost: m1\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = BufReader::new(TcpStream::connect("m1:2379").unwrap());
    let (begun, mut reply) = (Instant::now(), Vec::new());
    for count in 1..=2100 {
        stream.get_mut().write_all(request.as_bytes()).unwrap();
        reply.clear();
        stream.skip_until(b'{').unwrap();
        stream.read_until(b'}', &mut reply).unwrap();
        sleep((SECOND * count / 35).saturating_sub(begun.elapsed()));
    }
    println!("{}", String::from_utf8_lossy(&reply));
}

/// Prints without a lock, which a frozen thread would keep.
#[inline(never)]
fn say(line: &str) {
    // SAFETY: the length is that of the string.
    unsafe { libc::write(1, line.as_ptr().cast(), line.len()) };
}

fn workers() {
    let work = |line| loop {
        say(line);
        std::hint::black_box(std::time::SystemTime::now());
        sleep(SECOND / 100);
    };
    std::thread::spawn(move || work("a\n"));
    work("b\n");
}

/// Prints each read from two connections.
fn readers() {
    scope(|scope| {
        for stream in TcpListener::bind("0.0.0.0:1").unwrap().incoming().take(2) {
            scope.spawn(|| {
                let (mut stream, mut bytes) = (stream.unwrap(), [0; 9]);
                while let len @ 1.. = stream.read(&mut bytes).unwrap() {
                    println!("{}", bytes[..len].escape_ascii());
                }
            });
        }
    });
}
