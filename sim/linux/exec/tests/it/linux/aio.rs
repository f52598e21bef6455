//! A guest that uses Linux's native asynchronous I/O.
#![allow(unsafe_op_in_unsafe_fn, reason = "nearly every line is a system call")]

use std::ptr::null;

use libc::*;

use super::Guest;

pub(super) const GUESTS: &[Guest] = &[("aio", aio)];

unsafe fn aio() {
    let file = open(c"file".as_ptr(), O_CREAT | O_RDWR, 0o600);
    let counter = eventfd(0, 0);
    let mut context = 0_u64;
    call!(syscall(SYS_io_setup, 0, &raw mut context), syscall(SYS_io_setup, 4, &raw mut context));
    call!(syscall(SYS_io_setup, 4, &raw mut context));
    let mut bytes = *b"written";
    let buffer = bytes.as_mut_ptr();
    let submit = |operation: u16, fd: i32, len: u64, offset: i64| {
        let mut request: iocb = std::mem::zeroed();
        request.aio_data = 7;
        request.aio_lio_opcode = operation;
        request.aio_fildes = fd as u32;
        request.aio_buf = if len == 0 { 0 } else { buffer as u64 };
        request.aio_nbytes = len;
        request.aio_offset = offset;
        request.aio_flags = 1;
        request.aio_resfd = counter as u32;
        syscall(SYS_io_submit, context, 1_i64, &[&raw mut request])
    };
    let mut events = [[0_i64; 4]; 4];
    let array = events.as_mut_ptr();
    let collect = |least: i64, timeout: *const timespec| {
        syscall(SYS_io_getevents, context, least, 4_i64, array, timeout)
    };
    // A write, a sync, and a read that reaches the end of the file.
    for (operation, len, offset) in [(1, 7, 2), (3, 0, 0), (0, 7, 6)] {
        call!(submit(operation, file, len, offset), collect(1, null()));
        show!((*array)[0], (*array)[2]);
    }
    let mut signals = 0;
    call!(eventfd_read(counter, &raw mut signals));
    show!(signals, bytes);
    call!(submit(1, 999, 1, 0), submit(1, file, 1, -1), submit(99, file, 0, 0));
    let millisecond = timespec { tv_sec: 0, tv_nsec: 1_000_000 };
    call!(collect(0, null()), collect(1, &raw const millisecond), collect(5, null()));
    call!(syscall(SYS_io_destroy, context), syscall(SYS_io_destroy, context), collect(0, null()));
}
