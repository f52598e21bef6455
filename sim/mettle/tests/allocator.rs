//! A global allocator that reads the clock, as mimalloc and jemalloc do, must not deadlock the simulator.
#![allow(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait")]
#![allow(clippy::disallowed_methods, reason = "the system under test uses the ordinary clock")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Instant;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Engine, Error, Node, Sim};

struct ReadsClock;

// SAFETY: `System` serves each call.
unsafe impl GlobalAlloc for ReadsClock {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        std::hint::black_box(Instant::now());
        // SAFETY: the caller's contract is the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller's contract is the same.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: ReadsClock = ReadsClock;

/// A store in memory, which is correct as long as its process runs.
struct Store(Mutex<BTreeMap<u64, u64>>);

impl Engine for Store {
    type Model = Map;

    fn open(_: &Node) -> Result<Store, Error> {
        Ok(Store(Mutex::default()))
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        let mut map = self.0.lock().expect("no thread panics");
        Answer::Ok(match op {
            Op::Put(key, value) => map.insert(key, value).map_or(Reply::Done, |_| Reply::Done),
            Op::Get(key) => Reply::Value(map.get(&key).copied()),
        })
    }
}

#[test]
fn runs_finish_and_repeat() {
    let sim = Sim::engine::<Store>(2)
        .single_process()
        .faults("clock_step, clock_drift")
        .seeds(0..2)
        .twice();
    assert_eq!(sim.try_run().expect("the store is correct").runs, 2);
}
