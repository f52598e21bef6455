//! Deliberate leaks of nondeterminism into a run. `cargo sim same` must detect each of them.
//!
//! Inside a run, madsim simulates `getrandom`, the clock and hash map keys, and forbids new threads. Each leak avoids
//! those protections as careless code might: it uses a value created outside the run, makes a raw system call, or runs
//! on a thread that was used before. The leak yields a number, which sets the delay before the workload starts.

use std::cell::Cell;
use std::collections::hash_map::{DefaultHasher, RandomState};
use std::fmt;
use std::hash::{BuildHasher as _, Hasher as _};
use std::io::Read as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::sabotaged;

/// Number of items to order, or of bits to draw. Large enough that two processes never get the same result.
const MANY: u64 = 64;

/// Hash map keys created outside the run.
static KEYS: OnceLock<RandomState> = OnceLock::new();

/// A counter that a thread outside the run increments until the run has sampled it.
static COUNTED: AtomicU64 = AtomicU64::new(0);
static LOOKED: AtomicBool = AtomicBool::new(false);

/// Maximum delay of the workload (ns).
const LONGEST_WAIT_NS: u64 = 100_000_000;

/// Prepares the leaks that need state from outside the run. Called on the simulation thread before the runtime exists.
#[allow(clippy::disallowed_methods, reason = "a thread is one of the leaks")]
pub(crate) fn before_the_run() {
    if sabotaged!("leak: unbiased select") {
        // A thread keeps its hash map keys once it has created them, and `select!` seeds its randomness from them.
        drop(RandomState::new());
    }
    if sabotaged!("leak: hash order") {
        let keys = std::thread::spawn(RandomState::new).join();
        drop(KEYS.set(keys.expect("drawing keys does not panic")));
    }
    if sabotaged!("leak: thread") {
        std::thread::spawn(|| {
            while !LOOKED.load(Ordering::Relaxed) {
                COUNTED.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
}

/// Returns the delay before the workload starts, or `None` if no leak is enabled.
pub(crate) async fn wait() -> Option<Duration> {
    let number = number().await?;
    Some(Duration::from_nanos(digest(&number) % LONGEST_WAIT_NS))
}

/// Returns the nondeterministic number that the enabled leak produces.
async fn number() -> Option<u64> {
    if sabotaged!("leak: unbiased select") {
        return Some(unbiased_select().await);
    }
    if sabotaged!("leak: hash order") {
        let keys = KEYS.get().expect("drawn before the run");
        return Some(order(|thing| keys.hash_one(thing)));
    }
    if sabotaged!("leak: thread") {
        return Some(race());
    }
    if sabotaged!("leak: real clock") {
        return Some(real_clock_ns());
    }
    if sabotaged!("leak: environment") {
        return Some(digest(&std::env::var_os("HOME")));
    }
    if sabotaged!("leak: address order") {
        let things: Vec<Arc<u64>> = (0..MANY).map(Arc::new).collect();
        let address = |thing: u64| Arc::as_ptr(&things[thing as usize]).addr();
        // This is the iteration order of a hash set of pointers with a fixed hasher.
        return Some(order(|thing| digest(&address(thing))));
    }
    if sabotaged!("leak: static counter") {
        return Some(static_counter());
    }
    if sabotaged!("leak: raw entropy") {
        let mut bytes = [0; 8];
        let device = std::fs::File::open("/dev/urandom");
        device.and_then(|mut file| file.read_exact(&mut bytes)).expect("cannot read /dev/urandom");
        return Some(u64::from_le_bytes(bytes));
    }
    None
}

/// Sorts `0..MANY` by the key `by`, and returns a hash of the resulting order.
fn order(by: impl Fn(u64) -> u64) -> u64 {
    let mut things: Vec<u64> = (0..MANY).collect();
    things.sort_by_key(|thing| by(*thing));
    digest(&things)
}

fn digest(what: &impl std::hash::Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    what.hash(&mut hasher);
    hasher.finish()
}

/// Returns one bit per `select!`, for which of two ready branches it chose.
async fn unbiased_select() -> u64 {
    let mut coins = 0;
    for _ in 0..MANY {
        // Parentheses, because `cargo ci tidy` rejects an unbiased `select!` with braces.
        coins = coins << 1
            | tokio::select!(
                () = std::future::ready(()) => 0,
                () = std::future::ready(()) => 1,
            );
    }
    coins
}

/// Returns a hash of several samples of the counter that the outside thread increments.
fn race() -> u64 {
    let mut seen = Vec::new();
    while seen.len() < MANY as usize {
        let counted = COUNTED.load(Ordering::Relaxed);
        if seen.last() != Some(&counted) {
            seen.push(counted);
        }
        std::thread::yield_now();
    }
    LOOKED.store(true, Ordering::Relaxed);
    digest(&seen)
}

/// Reads the real clock with a raw system call, since madsim replaces the libc function.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "madsim intercepts every safe clock API")]
fn real_clock_ns() -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is to a live local of the right type.
    let failed =
        unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_REALTIME, &raw mut time) };
    assert_eq!(failed, 0, "clock_gettime failed");
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[cfg(not(target_os = "linux"))]
fn real_clock_ns() -> u64 {
    panic!("the sabotage `leak: real clock` needs Linux")
}

/// Counts how often it is formatted, which happens only if logging is enabled.
struct Shown<'a>(&'a Cell<u64>);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        static SHOWN: AtomicU64 = AtomicU64::new(1);
        self.0.set(SHOWN.fetch_add(1, Ordering::Relaxed));
        write!(f, "shown {} times", self.0.get())
    }
}

/// Returns a process-wide counter whose value depends on whether a log line was written.
fn static_counter() -> u64 {
    let shown = Cell::new(0);
    tracing::debug!(target: "mettle_sim", "a client begins, {}", Shown(&shown));
    shown.get()
}
