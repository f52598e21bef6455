//! The three kinds of advisory locks.

use std::fs::File;
use std::os::fd::AsRawFd;

use libc::{
    F_GETLK, F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_RDLCK, F_SETLK, F_SETLKW, F_UNLCK, F_WRLCK,
    O_CREAT,
};

use crate::driver::{checked, snippets};
use crate::files::open;
use crate::world::sleep_ms;

/// Returns the type, start, length and sign of the process id that the call leaves in its request.
pub(crate) fn lock(
    file: &File,
    command: i32,
    kind: i32,
    [l_start, l_len]: [i64; 2],
) -> Result<[i64; 4], i32> {
    let mut lock = libc::flock { l_type: kind as _, l_whence: 0, l_start, l_len, l_pid: 0 };
    // SAFETY: the request outlives the call.
    checked(unsafe { libc::fcntl(file.as_raw_fd(), command, &raw mut lock) })?;
    Ok([lock.l_type.into(), lock.l_start, lock.l_len, lock.l_pid.signum().into()])
}

/// Returns whether `acquire` waits for `holder` to be closed, and whether it then succeeds.
fn waits(holder: File, acquire: impl FnOnce() -> bool + Send + 'static) -> [bool; 2] {
    let waiter = std::thread::spawn(acquire);
    sleep_ms(20);
    let has_waited = !waiter.is_finished();
    drop(holder);
    [has_waited, waiter.join().unwrap()]
}

snippets! { locks:
    ranges_split_and_merge |d| {
        let [a, b] = [O_CREAT, 0].map(|flags| open(d.join("x"), flags).unwrap());
        for (kind, range) in [(F_WRLCK, [0, 10]), (F_WRLCK, [10, 0]), (F_RDLCK, [30, -10]), (F_UNLCK, [25, 10])] {
            lock(&a, F_OFD_SETLK, kind, range).unwrap();
        }
        [-1, 5, 22, 27, 99].map(|at| [F_RDLCK, F_WRLCK].map(|kind| lock(&b, F_GETLK, kind, [at, 1])))
    }
    any_close_ends_a_process_lock |d| {
        let file = open(d.join("x"), O_CREAT)?;
        let holder = || lock(&file, F_OFD_GETLK, F_RDLCK, [0, 0]);
        (lock(&file, F_SETLK, F_WRLCK, [1, 2]), holder(), std::fs::read(d.join("x"))?, holder())
    }
    waiting_for_a_record |d| {
        [F_SETLKW, F_OFD_SETLKW].map(|command| {
            let [a, b] = [O_CREAT, 0].map(|flags| open(d.join("x"), flags).unwrap());
            lock(&a, F_OFD_SETLK, F_RDLCK, [0, 0]).unwrap();
            waits(a, move || lock(&b, command, F_WRLCK, [5, 1]).is_ok())
        })
    }
    waiting_for_a_directory |d| {
        let (a, b) = (File::open(d)?, File::open(d)?);
        a.try_clone()?.lock_shared()?;
        waits(a, move || b.lock().is_ok())
    }
}
