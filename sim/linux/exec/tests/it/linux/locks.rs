//! Guests that use the rarer futex operations, robust mutexes, semaphores and record locks.
#![allow(unsafe_op_in_unsafe_fn, reason = "nearly every line is a system call")]

use std::fs::File;
use std::mem::zeroed;
use std::os::fd::AsRawFd;
use std::ptr::null_mut;

use libc::*;

use super::{Guest, fork, wait};

pub(super) const GUESTS: &[Guest] = &[
    ("requeue", requeue),
    ("inheritance", inheritance),
    ("robust", robust),
    ("semaphores", semaphores),
    ("lock-cycle", lock_cycle),
];

unsafe fn shared<T>() -> *mut T {
    mmap(null_mut(), 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0).cast()
}

/// Waits for another process, however slow the real machine is.
unsafe fn until(mut holds: impl FnMut() -> bool) {
    while !holds() {
        usleep(1000);
    }
}

unsafe fn requeue() {
    let first = shared::<i32>();
    let second = first.add(1);
    let children = [0; 3].map(|_| fork(|| syscall(SYS_futex, first, FUTEX_WAIT, 0, 0) as i32));
    let mut moved = 0;
    until(|| {
        moved += syscall(SYS_futex, first, FUTEX_REQUEUE, 0, 9_usize, second);
        moved == 3
    });
    call!(
        syscall(SYS_futex, first, FUTEX_WAKE, 9),
        syscall(SYS_futex, first, FUTEX_REQUEUE, -1, 0_usize, second)
    );
    call!(syscall(SYS_futex, second, FUTEX_CMP_REQUEUE, 1, 1_usize, first, 7));
    call!(syscall(SYS_futex, second, FUTEX_CMP_REQUEUE, 1, 1_usize, first, 0));
    let add_if = |old| FUTEX_OP(FUTEX_OP_ADD, 5, FUTEX_OP_CMP_EQ, old);
    call!(syscall(SYS_futex, first, FUTEX_WAKE_OP, 1, 1_usize, second, add_if(9)), *second);
    call!(syscall(SYS_futex, first, FUTEX_WAKE_OP, 1, 1_usize, second, add_if(5)), *second);
    show!(children.map(wait));
    call!(syscall(SYS_futex, first, 2, 0), syscall(SYS_futex, first, 99, 0));
}

unsafe fn inheritance() {
    let word = shared::<u32>();
    let operate =
        |operation: i32, timeout: *const timespec| syscall(SYS_futex, word, operation, 0, timeout);
    let (never, past) = (null_mut(), timespec { tv_sec: 1, tv_nsec: 0 });
    call!(
        operate(FUTEX_UNLOCK_PI, never),
        operate(FUTEX_LOCK_PI, never),
        operate(FUTEX_LOCK_PI, never)
    );
    show!(*word == getpid() as u32);
    let child = fork(|| {
        call!(operate(FUTEX_TRYLOCK_PI, never), operate(FUTEX_LOCK_PI, &raw const past));
        word.add(1).write_volatile(1);
        call!(operate(FUTEX_LOCK_PI, never));
        show!(*word & FUTEX_TID_MASK == getpid() as u32);
        operate(FUTEX_UNLOCK_PI, never) as i32
    });
    until(|| word.add(1).read_volatile() == 1);
    usleep(5000);
    show!([operate(FUTEX_UNLOCK_PI, never), wait(child).into(), (*word).into()]);

    let condition = word.add(2);
    let child = fork(|| {
        let result = syscall(SYS_futex, condition, FUTEX_WAIT_REQUEUE_PI, 0, never, word);
        i32::from(result != 0 || *word & FUTEX_TID_MASK != getpid() as u32)
    });
    until(|| syscall(SYS_futex, condition, FUTEX_CMP_REQUEUE_PI, 1, 0_usize, word, 0) == 1);
    show!(wait(child));
}

unsafe fn robust() {
    for protocol in [PTHREAD_PRIO_NONE, PTHREAD_PRIO_INHERIT] {
        let mutex = shared::<pthread_mutex_t>();
        let is_held = mutex.add(1).cast::<bool>();
        let mut attributes = zeroed();
        pthread_mutexattr_init(&raw mut attributes);
        pthread_mutexattr_setrobust(&raw mut attributes, PTHREAD_MUTEX_ROBUST);
        pthread_mutexattr_setpshared(&raw mut attributes, PTHREAD_PROCESS_SHARED);
        pthread_mutexattr_setprotocol(&raw mut attributes, protocol);
        pthread_mutex_init(mutex, &raw const attributes);
        let child = fork(|| {
            pthread_mutex_lock(mutex);
            is_held.write_volatile(true);
            usleep(20_000);
            raise(SIGKILL)
        });
        until(|| is_held.read_volatile());
        show!(
            pthread_mutex_lock(mutex),
            pthread_mutex_consistent(mutex),
            pthread_mutex_unlock(mutex),
            wait(child)
        );
        let address = mutex as usize;
        show!(std::thread::spawn(move || pthread_mutex_lock(address as *mut _)).join().unwrap());
        show!(pthread_mutex_lock(mutex), pthread_mutex_unlock(mutex), pthread_mutex_lock(mutex));
    }
}

unsafe fn semaphores() {
    call!(semget(IPC_PRIVATE, 0, 0o600), semctl(-1, 0, GETVAL));
    let id = semget(IPC_PRIVATE, 2, 0o600);
    let operate = |operations: &[(u16, i16, i32)]| {
        let encode = |&(sem_num, sem_op, flags): &(u16, i16, i32)| sembuf {
            sem_num,
            sem_op,
            sem_flg: flags as i16,
        };
        let mut operations: Vec<_> = operations.iter().map(encode).collect();
        semop(id, operations.as_mut_ptr(), operations.len())
    };
    call!(
        operate(&[]),
        operate(&[(2, 1, 0)]),
        operate(&[(0, 1, 0), (1, -1, IPC_NOWAIT)]),
        semctl(id, 0, GETVAL)
    );
    call!(semctl(id, 0, SETVAL, 32_768), semctl(id, 0, SETVAL, 32_767), operate(&[(0, 1, 0)]));
    let (mut values, mut status) = ([1_u16, 0], zeroed::<semid_ds>());
    call!(semctl(id, 0, SETALL, &values), wait(fork(|| operate(&[(0, -1, SEM_UNDO), (1, 3, 0)]))));
    call!(semctl(id, 0, GETALL, &mut values), semctl(id, 0, IPC_STAT, &mut status));
    show!(values, status.sem_nsems, status.sem_perm.mode, status.sem_otime > 0);

    // A value of 0 ends the wait for it, however briefly it lasts.
    let child = fork(|| operate(&[(0, 0, 0)]));
    until(|| semctl(id, 0, GETZCNT) == 1);
    call!(operate(&[(0, -1, 0)]), operate(&[(0, 1, 0)]), wait(child));
    let (take, briefly) =
        (sembuf { sem_num: 1, sem_op: -9, sem_flg: 0 }, timespec { tv_sec: 0, tv_nsec: 1000 });
    call!(syscall(SYS_semtimedop, id, &take, 1, &briefly));
    let child = fork(|| operate(&[(1, -9, 0)]) * -*__errno_location());
    until(|| semctl(id, 1, GETNCNT) == 1);
    call!(semctl(id, 0, IPC_RMID), wait(child), semctl(id, 0, GETVAL));
}

unsafe fn lock_cycle() {
    let file = File::create_new("file").unwrap();
    let lock = |command, kind: i32, l_start| {
        let mut request = flock { l_type: kind as i16, l_start, l_len: 1, ..zeroed() };
        let result = fcntl(file.as_raw_fd(), command, &mut request);
        (if result == 0 { 0 } else { *__errno_location() }, request.l_type)
    };
    lock(F_SETLK, F_WRLCK, 0);
    let child = fork(|| {
        lock(F_SETLK, F_WRLCK, 1);
        lock(F_SETLKW, F_WRLCK, 0).0
    });
    until(|| lock(F_GETLK, F_WRLCK, 1).1 == F_WRLCK as i16);
    let own = lock(F_SETLKW, F_WRLCK, 1).0;
    lock(F_SETLK, F_UNLCK, 0);
    // Whichever closes the cycle gets the error.
    show!(own + WEXITSTATUS(wait(child)));
}
