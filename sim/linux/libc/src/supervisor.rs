//! Watches a run from an ordinary thread, in real time: reports that it is slow, and ends it at its limit.
//!
//! An allocation would move those of the run. Only the first wait allocates, and the run starts after that.

use std::io::{Cursor, Write as _};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use crate::backend::busy::{Label, Samples};
use crate::backend::{self, Message, SUPERVISOR_BATON, locked, traced};
use crate::outcome::Escape;
use crate::raw;

/// How often a stuck thread is asked for its stack.
const STACK_SAMPLES: u32 = 2000;

/// The running thread is sampled this often, at the end of each period.
const BUSY_SAMPLES: u32 = 100;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);

/// The rules for a slow run.
pub struct RealTimeLimit {
    /// The time after which the run ends.
    pub limit: Duration,
    /// Begins each line about its progress, on the standard error.
    pub prefix: String,
    /// How to raise the limit.
    pub remedy: &'static str,
}

static LIMIT: Mutex<Option<RealTimeLimit>> = Mutex::new(None);

impl RealTimeLimit {
    /// Applies the limit to this process's run, which must not have begun, or must be a new copy.
    pub fn set(self) {
        *locked(&LIMIT) = Some(self);
    }
}

type Ended = Receiver<Message>;

/// Waits for the end of the run. Simulated time must advance within each `period`.
pub(crate) fn supervise(ended: &Ended, period: Duration) -> Result<(), Escape> {
    let mut waited = Duration::ZERO;
    let mut periods = 0_u32;
    loop {
        let limit = locked(&LIMIT).as_ref().map_or(Duration::MAX, |rules| rules.limit);
        let before_ns = backend::now_ns();
        let time = period.min(limit.saturating_sub(waited));
        let busy = match wait(ended, time) {
            Ok(busy) => busy,
            Err(Message::Ended(result)) => return result,
            Err(Message::Park) => {
                SUPERVISOR_BATON.wait();
                (waited, periods) = (Duration::ZERO, 0);
                continue;
            }
        };
        if time == period && backend::now_ns() == before_ns && !traced::is_running() {
            return Err(stalled(ended, period));
        }
        waited += time;
        periods += 1;
        let Some(RealTimeLimit { prefix, remedy, .. }) = &*locked(&LIMIT) else { continue };
        let seconds = waited.as_secs();
        let simulated = backend::now_ns() as f64 / 1e9;
        let state = format_args!(
            "after {seconds} s of real time, {simulated:.3} s are simulated, and the busiest is {busy}"
        );
        if waited >= limit {
            // The running thread may hold the allocator's lock.
            raw::kill_process_after(60);
            return Err(Escape::new(format!("the run is too slow: {state}; {remedy}")));
        }
        if periods.is_power_of_two() {
            let mut line = Cursor::new([0; 512]);
            let _ = writeln!(line, "{prefix}{state}");
            raw::write_to_stderr(&line.get_ref()[..line.position() as usize]);
        }
    }
}

/// Waits for `time`, and returns the thread that ran most at its end. The error is a message that came first.
fn wait(ended: &Ended, time: Duration) -> Result<Label, Message> {
    let mut samples = Samples::default();
    let quiet = time.saturating_sub(SAMPLE_INTERVAL * BUSY_SAMPLES);
    for pause in std::iter::once(quiet).chain((0..BUSY_SAMPLES).map(|_| SAMPLE_INTERVAL)) {
        match ended.recv_timeout(pause) {
            Ok(message) => return Err(message),
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => samples.take(),
        }
    }
    Ok(samples.commonest())
}

/// Returns the escape of a run whose time stands still, with the stack of the running thread if that can be had.
fn stalled(ended: &Ended, period: Duration) -> Escape {
    // The stuck thread may hold the allocator's lock, and then even this error cannot be reported.
    raw::kill_process_after(60);
    let sampled = (0..STACK_SAMPLES).find_map(|attempt| {
        raw::sample_running_thread(attempt > STACK_SAMPLES / 2);
        match ended.recv_timeout(Duration::from_millis(2)).ok()? {
            Message::Ended(result) => result.err(),
            Message::Park => None,
        }
    });
    let reason = format!(
        "a thread made no system call for {period:?}: it may spin on memory, which no other thread can change \
         meanwhile"
    );
    match sampled {
        Some(sampled) => Escape { reason, ..sampled },
        None => Escape::new(reason),
    }
}
