//! Makes the switch between a supervisor and its guests cheap. No guest can observe it.

use std::cell::RefCell;
use std::io::Write as _;
use std::net::Shutdown;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::rc::{Rc, Weak};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::raw::{self, Cores, traps};

/// Once every core has this many supervisors, further ones are not pinned.
const CLAIMS_PER_CORE_MAX: usize = 16;

thread_local! {
    static CURRENT: RefCell<Weak<Applied>> = const { RefCell::new(Weak::new()) };
}

/// While it exists, the calling thread stays on one core, and has the same traps as its guests.
///
/// Apply it before starting guests, which inherit the core. Meanwhile, the thread must not block SIGSEGV, replace its
/// handler, or start an ordinary program, which would crash at its first `rdtsc`. Other threads are not affected.
#[must_use]
pub struct Tuning(Rc<Applied>);

struct Applied(Option<Pinned>);

struct Pinned {
    core: usize,
    allowed: Cores,
    _claim: UnixDatagram,
}

impl Tuning {
    /// Applies as much as the machine permits. It lasts until the thread's last `Tuning` is dropped.
    pub fn apply() -> Tuning {
        let applied = CURRENT
            .with_borrow(Weak::upgrade)
            .unwrap_or_else(|| Rc::new(Applied(claimed().is_none().then(pin).flatten())));
        CURRENT.set(Rc::downgrade(&applied));
        Tuning(applied)
    }

    /// Returns the core that the thread is pinned to.
    pub fn core(&self) -> Option<usize> {
        self.0.0.as_ref().map(|pinned| pinned.core)
    }
}

impl Drop for Applied {
    fn drop(&mut self) {
        traps::disable();
        if let Some(pinned) = &self.0 {
            raw::set_affinity(&pinned.allowed);
        }
    }
}

pub(crate) fn match_traps() {
    if CURRENT.with_borrow(Weak::strong_count) > 0 {
        traps::enable();
    }
}

/// Keeps the calling thread, and those that it creates, on the least claimed core for the rest of the process.
///
/// Linux often starts two runs on one core, and cannot move them apart once they are pinned.
pub fn claim_core() {
    *claimed() = pin();
}

/// Undoes [`claim_core`] for the calling thread.
pub(crate) fn release_core() {
    if let Some(pinned) = claimed().take() {
        raw::set_affinity(&pinned.allowed);
    }
}

fn claimed() -> MutexGuard<'static, Option<Pinned>> {
    static CLAIMED: Mutex<Option<Pinned>> = Mutex::new(None);
    CLAIMED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes a core's first claim before any core's second, and prefers the core that Linux has chosen.
fn pin() -> Option<Pinned> {
    let allowed = raw::affinity().ok()?;
    let (current, count) = (raw::current_core(), allowed.len() * 64);
    let cores = (0..count).map(|it| (current + it) % count);
    let cores = cores.filter(|core| allowed[core / 64] >> (core % 64) & 1 == 1);
    let (core, socket) = (0..CLAIMS_PER_CORE_MAX)
        .find_map(|rank| cores.clone().find_map(|core| Some((core, claim(core, rank).ok()?))))?;
    let mut only = Cores::default();
    only[core / 64] = 1 << (core % 64);
    raw::set_affinity(&only).then_some(Pinned { core, allowed, _claim: socket })
}

/// An abstract socket name is a lock that all users share, that needs no file, and that ends with its process.
fn claim(core: usize, rank: usize) -> std::io::Result<UnixDatagram> {
    // The number of attempts depends on other processes, so they must leave no trace on the heap.
    let mut name = [0; 32];
    write!(&mut name[..], "mettle-core-{core}-{rank}")?;
    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name)?)?;
    socket.shutdown(Shutdown::Both)?;
    Ok(socket)
}
