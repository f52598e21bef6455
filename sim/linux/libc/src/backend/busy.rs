//! Tells the supervisor which thread has the CPU. It uses no lock, because a simulated thread must never wait for one.

use std::fmt;
use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use mettle_kernel::Kernel;
use mettle_kernel::process::ThreadId;

use super::HARNESS;

const WORDS: usize = 10;

/// A read may mix two labels, which only spoils one sample.
static RUNNING: [AtomicU64; WORDS] = [const { AtomicU64::new(0) }; WORDS];

/// The description of a thread, padded with zeros.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Label([[u8; 8]; WORDS]);

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut chunks = self.0.as_flattened().utf8_chunks();
        chunks.try_for_each(|chunk| f.write_str(chunk.valid().trim_end_matches('\0')))
    }
}

/// Records that a thread gets the CPU.
pub(super) fn runs(kernel: &Kernel, id: ThreadId) {
    let Some(thread) = kernel.threads.get(&id) else { return };
    let process = &kernel.processes[thread.process];
    let host = process.socket_owner.host;
    let mut label = Label::default();
    let mut text = label.0.as_flattened_mut();
    let _ = match (&*thread.name, process.name()) {
        _ if id == HARNESS => write!(text, "the simulator itself"),
        ("", "") => write!(text, "a thread on {host}"),
        (name, "") => write!(text, "the thread `{name:.24}` on {host}"),
        (name, program) if name.is_empty() || name == program => {
            write!(text, "`{program:.24}` on {host}")
        }
        (name, program) => write!(text, "the thread `{name:.24}` of `{program:.24}` on {host}"),
    };
    for (word, bytes) in RUNNING.iter().zip(label.0) {
        word.store(u64::from_ne_bytes(bytes), Relaxed);
    }
}

/// How often each of the first threads that were seen had the CPU.
#[derive(Default)]
pub(crate) struct Samples([(Label, u32); 32]);

impl Samples {
    pub(crate) fn take(&mut self) {
        let label = Label(RUNNING.each_ref().map(|word| word.load(Relaxed).to_ne_bytes()));
        let slot = self.0.iter_mut().find(|(seen, count)| *seen == label || *count == 0);
        if let Some(slot) = slot {
            *slot = (label, slot.1 + 1);
        }
    }

    pub(crate) fn commonest(&self) -> Label {
        self.0.iter().max_by_key(|(_, count)| count).map(|(label, _)| *label).unwrap_or_default()
    }
}
