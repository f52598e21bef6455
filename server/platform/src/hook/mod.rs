//! The one static hook: rare paths reached, planted bugs, and facts for the observer.
//!
//! Empty unless a simulator sets it with [`set`]. Without one, a probe is a load and a branch, a
//! planted bug is a constant `false` (and not even compiled without `cfg(planted)`).

mod standing;
mod talk;

use std::sync::OnceLock;

pub use standing::{Follower, Said, Standing, is_watched, said, stands};
pub use talk::{Note, Own, Talk, Word, talk};

/// What the simulator hears.
pub trait Hook: Send + Sync {
    /// A rare path was reached (once for each time).
    fn probe(&self, name: &'static str);
    /// So many records were read, or keys visited, in a storage job.
    fn worked(&self, records: u64);
    /// Something that must hold across members happened.
    fn fact(&self, fact: Fact);
    /// Whether a planted bug is awake in the member that asks.
    fn planted(&self, bug: &'static str) -> bool;

    /// Whether anybody looks at the run, and wants to be told what follows.
    fn is_watching(&self) -> bool {
        false
    }
    /// Whether members are to say where they stand.
    fn is_asking(&self) -> bool {
        self.is_watching()
    }
    /// The speaking member sends a message of consensus, or gets one.
    fn said(&self, _said: &Said<'_>) {}
    /// Something happens in the consensus of the speaking member.
    fn talk(&self, _talk: &Talk<'_>) {}
    /// The speaking member stands here.
    fn stands(&self, _standing: Standing) {}
    /// Name and checksum of each part of the state that the next [`Fact::Digested`] covers.
    fn state_parts(&self, _parts: &[(&'static str, u32)]) {}
}

/// What the observer checks while time runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The speaking member leads this term.
    BecameLeader {
        /// The term.
        term: u64,
    },
    /// The speaking member leads this term no longer. Nothing is said by one whose process ends.
    SteppedDown {
        /// The term.
        term: u64,
    },
    /// The speaking member drew anew how long it waits for a leader before it campaigns.
    Waits {
        /// So many ticks.
        ticks: u32,
        /// The election timeout that is configured.
        timeout_ticks: u32,
    },
    /// The speaking member is about to act on a message that can move its commit index.
    Vouched {
        /// The message shows entries up to here to be both committed and the sender's.
        index: u64,
    },
    /// The speaking member gave its vote (never a pre-vote).
    Voted {
        /// In this term.
        term: u64,
        /// To this member.
        candidate: u64,
    },
    /// The speaking member holds this entry to be committed.
    Committed {
        /// The entry's place.
        index: u64,
        /// The entry's term.
        term: u64,
        /// CRC32C of its payload.
        crc: u32,
    },
    /// The speaking member holds an entry to be committed that changes voters or learners.
    ChangesMembers {
        /// The entry's place.
        index: u64,
        /// CRC32C of voters and learners from then on.
        members: u32,
    },
    /// By which voters and learners the speaking member goes.
    GoesBy {
        /// The member knows entries up to here to be committed.
        commit: u64,
        /// CRC32C of voters and learners.
        members: u32,
    },
    /// The speaking member applied an entry.
    Applied {
        /// The entry's place.
        index: u64,
        /// Store revision afterwards.
        revision: i64,
    },
    /// The speaking member told the leader that its log matches the leader's.
    Acknowledged {
        /// The leader's term.
        term: u64,
        /// Up to this entry.
        index: u64,
    },
    /// What the speaking member read from its log at its start.
    Recovered {
        /// The term.
        term: u64,
        /// The candidate with the member's vote in that term; 0 for nobody.
        vote: u64,
        /// The log begins after this entry.
        start: u64,
        /// The last entry, or `start`.
        last: u64,
        /// CRC32C over index, term and payload's CRC of the entries.
        digest: u32,
    },
    /// The speaking member has lost its log and begins a new one: what it promised counts no more.
    BeginsNewLog,
    /// The speaking member's store stands here: it was opened, or a snapshot was put in its place.
    StandsAt {
        /// The entry applied last.
        index: u64,
    },
    /// What the speaking member's state knows after an entry: keys, leases, members, proposals.
    Digested {
        /// The entry applied last.
        index: u64,
        /// CRC32C of all that.
        digest: u32,
    },
    /// Something that only a rule of a test's own understands.
    Other {
        /// What it is about.
        what: &'static str,
        /// What there is to say.
        number: u64,
    },
    /// What the speaking member's store holds up to a revision.
    Hashed {
        /// Up to this revision.
        revision: i64,
        /// The compaction whose remains the checksum covers. Checksums compare only if their
        /// compactions are equal.
        compact_revision: i64,
        /// The checksum.
        hash: u32,
    },
}

static HOOK: OnceLock<Box<dyn Hook>> = OnceLock::new();

/// Sets the hook; once in a process.
pub fn set(hook: Box<dyn Hook>) {
    assert!(HOOK.set(hook).is_ok(), "the hook is set once in a process");
}

/// Reports that a rare path was reached.
pub fn reached(name: &'static str) {
    if let Some(hook) = HOOK.get() {
        hook.probe(name);
    }
}

/// Reports that so many records were read, or keys visited, in a storage job: the simulated
/// machine charges for them, as a real one does.
pub fn worked(records: u64) {
    if let Some(hook) = HOOK.get() {
        hook.worked(records);
    }
}

/// Whether anybody hears facts; one that costs something is made only then.
pub fn is_heard() -> bool {
    HOOK.get().is_some()
}

/// Reports a fact.
pub fn fact(fact: Fact) {
    if let Some(hook) = HOOK.get() {
        hook.fact(fact);
    }
}

/// Reports the parts of a state, so that a finding can say which part differs. See [`Hook::state_parts`].
pub fn state_parts(parts: &[(&'static str, u32)]) {
    if let Some(hook) = HOOK.get() {
        hook.state_parts(parts);
    }
}

/// Asks whether a planted bug is awake.
#[cfg(planted)]
pub fn planted(bug: &'static str) -> bool {
    HOOK.get().is_some_and(|hook| hook.planted(bug))
}

/// Whether `names` contains `name`. Macros use it to check a name at compile time.
pub const fn is_one_of(names: &[&str], name: &str) -> bool {
    const fn equal(one: &[u8], other: &[u8]) -> bool {
        let mut at = 0;
        while at < one.len() && at < other.len() && one[at] == other[at] {
            at += 1;
        }
        at == one.len() && at == other.len()
    }
    let mut index = 0;
    while index < names.len() && !equal(names[index].as_bytes(), name.as_bytes()) {
        index += 1;
    }
    index < names.len()
}
