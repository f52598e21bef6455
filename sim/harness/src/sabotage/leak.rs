//! Leaks: sources of chance that a run must not have, each of which `cargo sim same` must find.
//!
//! The runtime guards a run against most of them: inside a run, `getrandom`, the clock and the keys
//! of hash maps are simulated, and no thread can be started. So a leak goes past its guard, as a
//! careless run or crate would: it keeps from outside what was drawn there, asks the kernel itself,
//! or runs on a thread that was used before. What comes of each is a number, and the clients of
//! the traffic wait so long before they begin.

use std::cell::Cell;
use std::collections::hash_map::{DefaultHasher, RandomState};
use std::fmt;
use std::hash::{BuildHasher as _, Hasher as _};
use std::io::Read as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::sabotaged;

/// How many things are put in an order, and how many coins are thrown: no two processes agree.
const MANY: u64 = 64;

/// Keys of hash maps that were drawn outside of the run.
static KEYS: OnceLock<RandomState> = OnceLock::new();

/// What a thread beside the run counts, until somebody has looked.
static COUNTED: AtomicU64 = AtomicU64::new(0);
static LOOKED: AtomicBool = AtomicBool::new(false);

/// The clients wait no longer.
const LONGEST_WAIT_NS: u64 = 100_000_000;

/// Prepares the leaks that need something from outside. Called on the run's own thread, before the
/// runtime is there.
#[allow(clippy::disallowed_methods, reason = "a thread is one of the leaks")]
pub(crate) fn before_the_run() {
    if sabotaged!("leak: unbiased select") {
        // A thread that has used a hash map keeps its keys, and `select!` takes its coins from them.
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

/// How long the clients of the traffic wait before they begin; nothing when all leaks sleep.
pub(crate) async fn wait() -> Option<Duration> {
    let number = number().await?;
    Some(Duration::from_nanos(digest(&number) % LONGEST_WAIT_NS))
}

/// The number that came of the leak that is awake.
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
        // As in a set of pointers whose keys are fixed.
        return Some(order(|thing| digest(&address(thing))));
    }
    if sabotaged!("leak: static counter") {
        return Some(static_counter());
    }
    if sabotaged!("leak: raw entropy") {
        let mut bytes = [0; 8];
        let device = std::fs::File::open("/dev/urandom");
        device.and_then(|mut file| file.read_exact(&mut bytes)).expect("the device is there");
        return Some(u64::from_le_bytes(bytes));
    }
    None
}

/// The order in which things come that are sorted by a number of each.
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

/// Which of two branches comes first when both are ready, again and again.
async fn unbiased_select() -> u64 {
    let mut coins = 0;
    for _ in 0..MANY {
        // In parentheses, since `cargo ci tidy` refuses one in braces that is not biased.
        coins = coins << 1
            | tokio::select!(
                () = std::future::ready(()) => 0,
                () = std::future::ready(()) => 1,
            );
    }
    coins
}

/// How far the thread beside the run has come at some moments.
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

/// The kernel's clock, asked without the library function that the runtime replaces.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "every safe way to the clock is simulated")]
fn real_clock_ns() -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is to a live local of the right type.
    let failed =
        unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_REALTIME, &raw mut time) };
    assert_eq!(failed, 0, "the kernel has a clock");
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[cfg(not(target_os = "linux"))]
fn real_clock_ns() -> u64 {
    panic!("the sabotage `leak: real clock` needs Linux")
}

/// Counts how often it was shown. Only a log that somebody reads shows it.
struct Shown<'a>(&'a Cell<u64>);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        static SHOWN: AtomicU64 = AtomicU64::new(1);
        self.0.set(SHOWN.fetch_add(1, Ordering::Relaxed));
        write!(f, "shown {} times", self.0.get())
    }
}

/// A counter for the whole process that moves on when a line is written to the log.
fn static_counter() -> u64 {
    let shown = Cell::new(0);
    tracing::debug!(target: "mettle_sim", "a client begins, {}", Shown(&shown));
    shown.get()
}
