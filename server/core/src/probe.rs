//! The `probe!`, `planted!` and `threshold!` macros, built on the [hook](mettle_platform::hook), and the probe names.

mod window;

pub use mettle_platform::hook::*;
#[cfg(test)]
pub use tests::reached;

/// The names of all probes, sorted. `probe!` rejects any other probe at compile time.
pub const NAMES: &[&str] = &[
    "append dropped, storage is behind",
    "batch exceeds the limit of unflushed bytes",
    "bytes damaged between members",
    "candidate lacks what a peer has committed",
    "command applied after an alarm",
    "command damaged between members",
    "compaction applied",
    "compaction overtook a scan for watchers",
    "compaction overtook a watcher",
    "compaction refused",
    "compaction resumed at boot",
    "compaction takes another step",
    "consensus append from before the commit index",
    "consensus append rejected",
    "consensus arbiter hands over",
    "consensus commit notice for a missing entry",
    "consensus commit notice out of date",
    "consensus conflicting entries cut",
    "consensus election without a winner",
    "consensus follower commits first",
    "consensus follower has lost entries",
    "consensus follower is back from a snapshot",
    "consensus follower needs a snapshot",
    "consensus follower progress reset",
    "consensus follower unreachable",
    "consensus former leader drops a follower's read",
    "consensus full window opened by a heartbeat",
    "consensus late votes elected a leader",
    "consensus leader deposed by a failed election",
    "consensus leader of an old term answered",
    "consensus leader retries an earlier index",
    "consensus leader that applies nothing hands over",
    "consensus leader whose storage hangs stepped down",
    "consensus leader without a quorum stepped down",
    "consensus leadership handed over",
    "consensus leadership transfer aborted",
    "consensus membership changed",
    "consensus new member adopts its first membership",
    "consensus own role about to change",
    "consensus own role changed",
    "consensus own vote was slow to be stored",
    "consensus pre-vote refused by a quorum",
    "consensus read answered too late",
    "consensus read dropped",
    "consensus read dropped without an answer",
    "consensus read held until the term's first commit",
    "consensus rejection out of date",
    "consensus removed follower dropped without notice",
    "consensus removed follower notified",
    "consensus snapshot failed",
    "consensus snapshot of a later term",
    "consensus snapshot older than the log",
    "consensus snapshot replaces the log",
    "consensus snapshot within the log",
    "consensus vote given",
    "consensus vote refused while the leader is alive",
    "damaged part of the state rewritten",
    "damaged record repaired for a reader",
    "damaged records repaired",
    "damaged records repaired at startup",
    "data set aside",
    "defragmentation refused while the file is busy",
    "disk full, ballast released",
    "disk has space again",
    "duplicate proposal ignored",
    "event loop found its inbox full",
    "event loop reached its batch limit",
    "free space of the state file released",
    "index compaction takes another step",
    "leader to be removed hands over first",
    "leadership handed over before a stop",
    "learner promoted automatically",
    "lease expired",
    "lease expiry out of date",
    "lease to revoke is gone",
    "leases wait for the applier",
    "lessor is not confirmed as the leader",
    "link to the leader broke",
    "log is behind, proposals throttled",
    "log kept for a follower",
    "log restarts after the installed snapshot",
    "log truncated",
    "log truncated for a downgrade",
    "lone member finds its cluster",
    "member added",
    "member installs a peer's state",
    "member joins a running cluster",
    "member rejoined with a new incarnation",
    "member removed",
    "member resumes from an old data directory",
    "membership change refused by the leader",
    "membership change refused, too few peers connected",
    "message of an earlier incarnation refused",
    "peer asks to rejoin",
    "peer dialled at its advertised URL",
    "peer of another history refused",
    "peer outbox full",
    "peer stream restarted",
    "peer stream silent",
    "peer with another disk refused",
    "peer's state rejected",
    "proposal abandoned by its caller",
    "proposal applied by a snapshot",
    "proposal delayed by the throttle",
    "proposal is in the log already",
    "proposal of an earlier start refused",
    "proposal refused, too many wait",
    "proposal resubmitted",
    "proposal waited for a leader",
    "put does not read the previous value",
    "range answered while it is read",
    "read index answered for an earlier attempt",
    "read index asked again",
    "read retried after EIO",
    "read round abandoned by all its callers",
    "recovering member updates its peer list",
    "redb panicked on a damaged page",
    "refused force is spent",
    "rejoin applied",
    "removed member answers before it ends",
    "removed member refused",
    "request refused without a leader",
    "request timed out",
    "scrub found a damaged wal segment",
    "snapshot begun during a compaction",
    "snapshot chunk came twice",
    "snapshot ends too early",
    "snapshot export aborted",
    "snapshot in place",
    "snapshot not wanted",
    "snapshot obsolete during its transfer",
    "snapshot overtaken by the log",
    "snapshot preempted by a later one",
    "snapshot refused",
    "snapshot resumes on another connection",
    "snapshot sent",
    "snapshot stream broke",
    "snapshot takes another chunk",
    "snapshot written, not yet in place",
    "state defragmented",
    "state file block fails its checksum",
    "state intact on a second check",
    "state not defragmented",
    "state rebuilt from the log",
    "state segments rewritten",
    "state sent to a recovering peer",
    "superblock copy rewritten",
    "unconfirmed peer admitted",
    "unconfirmed peer refused",
    "unknown member called back",
    "wal buffer written out early",
    "wal corruption proven",
    "wal entries overwritten",
    "wal older segment damaged",
    "wal read-back mismatch",
    "wal segment header damaged",
    "wal segment missing",
    "wal segment recycled",
    "wal segment rolled",
    "wal segments not contiguous",
    "wal segments removed",
    "wal sync failed",
    "wal synced",
    "wal torn segment removed",
    "wal torn tail cut",
    "wal unfinished copy found",
    "wal write failed",
    "wal written, not yet synced",
    "watch events deferred, stream is full",
    "watch progress asked without watchers",
    "watch progress held back",
    "watch progress skipped, stream is full",
    "watch stream ended without a leader",
    "watch stream full in the middle of history",
    "watch stream is slow, its watcher becomes unsynced",
    "watcher begins in the future",
    "watcher fed from recent changes",
    "watcher gone while its history was read",
    "watcher is behind the recent changes",
    "watcher reads history after a snapshot",
    "watcher reads prev_kv from the store",
    "watchers are given one response at a time",
    "watchers wait for the next read of history",
    "window after authorization",
    "window after lease lookup",
    "window after membership check",
    "window after password check",
    "window after proposal",
    "window after proxy check",
    "window after read index",
    "window after read job",
    "window after store read",
    "window after write job",
    "window before lease change",
    "window before proposal",
    "window before read job",
    "window before write job",
    "window during lease change",
    "window during proposal",
    "wiped member does not bootstrap",
    "write refused, no space",
];

pub use mettle_platform::hook::is_one_of;

/// Returns the unit test, or the path of the scenario, that covers a probe which sweeps seldom or never reach.
pub fn covering_test(probe: &str) -> Option<&'static str> {
    covered_row(probe)?.split("; ").next()
}

/// Returns why a long sweep may miss a probe.
pub fn reason_for_gap(probe: &str) -> Option<&'static str> {
    Some(covered_row(probe)?.split_once("; ")?.1)
}

fn covered_row(probe: &str) -> Option<&'static str> {
    COVERED.lines().find_map(|row| row.strip_prefix(probe)?.strip_prefix(": "))
}

/// Each row is `probe: test`, or `probe: test; reason`.
const COVERED: &str = include_str!("probe/covered.txt");

/// Returns whether `name` is in [`NAMES`].
pub const fn is_known(name: &str) -> bool {
    is_one_of(NAMES, name)
}

/// Returns whether `text` contains `part`. Usable in constant expressions.
pub const fn contains(text: &str, part: &str) -> bool {
    let (text, part) = (text.as_bytes(), part.as_bytes());
    let mut start = 0;
    while start + part.len() <= text.len() {
        let mut at = 0;
        while at < part.len() && text[start + at] == part[at] {
            at += 1;
        }
        if at == part.len() {
            return true;
        }
        start += 1;
    }
    false
}

/// A marker string embedded in every binary built with planted bugs. A test checks that `mettled` does not have it.
#[cfg(madsim)]
#[used]
static PLANTED_MARK: &str = "mettle: planted bugs are compiled in";

/// The planted bugs as a Markdown table. `mettle_scenarios::planted::Bug::all()` provides them as values.
#[cfg(madsim)]
pub const PLANTED: &str = include_str!("probe/planted.txt");

/// Reports that a rare path was reached: `probe!("wal torn tail cut")`.
#[macro_export]
macro_rules! probe {
    ($name:literal) => {{
        const _: () = assert!(
            $crate::probe::is_known($name),
            "the probe name must be listed in probe::NAMES"
        );
        $crate::probe::reached($name)
    }};
}

/// Returns whether a planted bug is enabled: `if planted!("ack_before_durable") { … }`. Always `false` in a normal build.
///
/// Each bug needs an entry in `scenarios/src/planted.toml`, which `cargo ci tidy` checks. Given several ids, the
/// macro is true if any of them is enabled.
#[macro_export]
macro_rules! planted {
    ($($bug:literal),+) => {{
        #[cfg(madsim)]
        {
            $($crate::probe::planted($bug))||+
        }
        #[cfg(not(madsim))]
        {
            false
        }
    }};
}

/// Evaluates to a constant that selects a code path by size or count: `threshold!(SYNC_BYTES, 1024)`.
///
/// A simulated run is too small to reach most of these constants, so it may use 1 to 16 times `least` instead. The
/// server must be correct with any such value. The value is the same for all members throughout a run.
///
/// If each step of that size costs an fsync, pass the amount done so far: `threshold!(SYNC_BYTES, 1024, after done)`.
/// A lowered step then doubles, so that a large job stays within the time that clients are promised.
#[macro_export]
macro_rules! threshold {
    ($constant:ident, $least:expr, after $done:expr) => {
        $crate::threshold!($constant, $least).max($done).min($constant)
    };
    ($constant:ident, $least:expr) => {{
        #[cfg(madsim)]
        {
            static DRAWN: std::sync::OnceLock<Option<u64>> = std::sync::OnceLock::new();
            $crate::probe::threshold(&DRAWN, stringify!($constant), $least, $constant)
        }
        #[cfg(not(madsim))]
        {
            $constant
        }
    }};
}

/// Reports to the simulator that a limit takes effect: `at_limit!("bound-reads-bytes", permit.is_none())`.
///
/// The name is that of the flag or constant. A site reports once per run, and a normal build evaluates nothing.
#[macro_export]
macro_rules! at_limit {
    ($name:literal, $is_reached:expr) => {
        if cfg!(madsim) && $is_reached {
            static REPORTED: std::sync::Once = std::sync::Once::new();
            REPORTED.call_once(|| $crate::probe::reached(concat!("limit ", $name)));
        }
    };
}

#[cfg(test)]
mod tests;
