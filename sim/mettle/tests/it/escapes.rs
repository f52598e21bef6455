//! Code that would leave the simulation ends the run with an error. Each call is trapped before it has any effect.
#![allow(unsafe_code, reason = "makes raw system calls")]

use std::fs::File;
use std::net::{TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::OnceLock;

use crate::program::{error, program};

/// A directory that belongs to these tests.
const REAL: &str = env!("CARGO_TARGET_TMPDIR");

/// A simulated address is in 10.0.0.0/16. This one is reserved for documentation.
const OUTSIDE: &str = "192.0.2.1:80";

#[test]
fn a_connection_outside_the_simulated_network() {
    let sim = program(1, |_| Ok(TcpStream::connect(OUTSIDE).map(drop)?));
    let error = error(sim, "m1: connect: 192.0.2.1:80 is outside the simulated network");
    assert!(
        error.contains("escapes::a_connection_outside_the_simulated_network"),
        "no backtrace in {error}"
    );
}

#[test]
fn a_datagram_outside_the_simulated_network() {
    error(
        program(1, |_| Ok(UdpSocket::bind("0.0.0.0:0")?.send_to(b"x", OUTSIDE).map(drop)?)),
        "sendto: 192.0.2.1:80",
    );
}

#[test]
fn a_real_file() {
    let path = format!("{REAL}/escaped");
    let write = path.clone();
    error(program(1, move |_| Ok(std::fs::write(&write, "x")?)), "escaped is a real file");
    assert!(!std::fs::exists(path).unwrap());
}

#[test]
fn a_write_to_a_file_that_may_be_read() {
    let sim = program(1, |_| Ok(std::fs::write(format!("{REAL}/read-only"), "x")?));
    error(sim.allow_reading(REAL), "which may only be read");
}

#[test]
fn a_real_descriptor() {
    let file = File::create(format!("{REAL}/descriptor")).unwrap();
    error(
        program(1, move |_| Ok(file.sync_all()?)),
        "is real: it was opened outside the simulation",
    );
}

#[test]
fn a_descriptor_of_another_node() {
    static FILE: OnceLock<File> = OnceLock::new();
    error(
        program(3, |_| Ok(FILE.get_or_init(|| File::create("x").unwrap()).sync_all()?)),
        "a static shares it",
    );
}

#[test]
fn a_writable_shared_mapping() {
    let sim = program(1, |_| {
        let file = File::create_new("file")?;
        // SAFETY: the mapping is not used.
        unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                1,
                libc::PROT_WRITE,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        Ok(())
    });
    error(sim, "mmap: writes through a shared mapping");
}

#[test]
fn io_uring() {
    let sim = program(1, |_| {
        // SAFETY: the kernel rejects a null pointer.
        unsafe { libc::syscall(libc::SYS_io_uring_setup, 1, 0) };
        Ok(())
    });
    error(sim, "io_uring_setup is not simulated");
}

#[test]
fn a_child_process() {
    let sim = program(1, |_| {
        Ok(std::process::Command::new(format!("{REAL}/none")).status().map(drop)?)
    });
    error(sim, "clone is not simulated");
}

/// Makes a system call without arguments, and without libc.
fn raw(number: i64) -> i64 {
    let result;
    // SAFETY: the callers pass calls that take no arguments, and the clobbered registers are declared.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        std::arch::asm!("syscall", inlateout("rax") number => result, out("rcx") _, out("r11") _);
        #[cfg(target_arch = "aarch64")]
        std::arch::asm!("svc #0", in("x8") number, out("x0") result);
    }
    result
}

#[test]
fn an_unknown_call_that_bypasses_libc() {
    let sim = program(1, |_| {
        assert_eq!(
            raw(libc::SYS_getpid),
            i64::from(std::process::id()),
            "a known raw call is simulated"
        );
        raw(libc::SYS_restart_syscall);
        Ok(())
    });
    error(sim, &format!("system call {} is not simulated", libc::SYS_restart_syscall));
}

#[test]
fn a_thread_that_bypasses_pthread_create() {
    unsafe extern "C" {
        fn thrd_create(
            thread: *mut libc::pthread_t,
            main: extern "C" fn(usize) -> i32,
            argument: usize,
        ) -> i32;
    }
    extern "C" fn main(_: usize) -> i32 {
        0
    }
    let sim = program(1, |_| {
        // SAFETY: the signatures are those of C11, and the handle is a live local.
        unsafe { thrd_create(&mut 0, main, 0) };
        Ok(())
    });
    // The error is the creator's, so the thread has never run.
    error(sim, "m1: clone: a thread that `pthread_create` did not start");
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_thread_that_spins_on_memory() {
    let spin = |_| {
        loop {
            std::hint::spin_loop();
        }
    };
    error(program(1, spin), "a thread made no system call");
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_busy_thread_from_before_the_run() {
    static IS_OVER: OnceLock<()> = OnceLock::new();
    std::thread::spawn(|| {
        while IS_OVER.get().is_none() {
            std::hint::spin_loop();
        }
    });
    error(program(1, |_| Ok(())), "a thread that was started before the run is still busy");
    IS_OVER.get_or_init(|| ());
}
