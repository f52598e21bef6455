//! The `probe!`, `planted!` and `threshold!` macros, built on the [hook](mettle_platform::hook), and the probe names.

mod window;

pub use mettle_platform::hook::*;
#[cfg(test)]
pub use tests::reached;

/// The ids of all probes, sorted. `probe!` rejects any other probe at compile time.
pub const NAMES: &[&str] = &[
    "append left out, storage is behind",
    "batch leaves too much unstored",
    "block of the state file is not what it was",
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
    "consensus follower forgotten",
    "consensus follower has lost entries",
    "consensus follower is back from a snapshot",
    "consensus follower needs a snapshot",
    "consensus follower unreachable",
    "consensus former leader leaves a follower's read",
    "consensus full window opened by a heartbeat",
    "consensus late votes elected a leader",
    "consensus leader of an old term answered",
    "consensus leader overtaken by a term without one",
    "consensus leader steps further back",
    "consensus leader that applies nothing hands over",
    "consensus leader whose storage hangs stepped down",
    "consensus leader without a quorum stepped down",
    "consensus leadership handed over",
    "consensus membership changed",
    "consensus newcomer finds itself in the log",
    "consensus own role about to change",
    "consensus own role changed",
    "consensus own vote was slow to be stored",
    "consensus pre-vote refused by a quorum",
    "consensus read answered too late",
    "consensus read dropped",
    "consensus read dropped without an answer",
    "consensus read held until the term's first commit",
    "consensus rejection out of date",
    "consensus removed follower given up",
    "consensus removed follower let go",
    "consensus snapshot failed",
    "consensus snapshot of a later term",
    "consensus snapshot older than the log",
    "consensus snapshot replaces the log",
    "consensus snapshot within the log",
    "consensus transfer given up",
    "consensus vote given",
    "consensus vote refused while the leader is alive",
    "copy of the state's mark written anew",
    "damaged part of the state written anew",
    "damaged record mended for a reader",
    "damaged records mended",
    "damaged records mended at a start",
    "damaged segment left behind",
    "data set aside",
    "defragmentation refused while the file is busy",
    "disk full, ballast given up",
    "disk has space again",
    "event loop found its inbox full",
    "event loop took a full turn",
    "free space of the state given back",
    "index forgets in another step",
    "leader to be removed hands over first",
    "leadership handed over before a stop",
    "learner promoted by itself",
    "lease expiry out of date",
    "lease ran out",
    "lease to revoke is gone",
    "leases wait for the applier",
    "lessor is not confirmed as the leader",
    "link to the leader broke",
    "log cut",
    "log cut for a downgrade",
    "log is behind, proposals wait before it",
    "log kept for a follower",
    "log restarts after the installed snapshot",
    "lone member finds its cluster",
    "lost member learns who the others are by now",
    "member added",
    "member joins a running cluster",
    "member removed",
    "member taken in anew",
    "member takes the state of another",
    "member without its disk does not begin",
    "membership change refused by the leader",
    "membership change refused for want of connections",
    "message of an earlier life refused",
    "old copy resumes",
    "peer asks to be taken in anew",
    "peer looked for where it says that it is",
    "peer of another history refused",
    "peer outbox full",
    "peer stream restarted",
    "peer stream silent",
    "peer with another disk refused",
    "proposal applied by a snapshot",
    "proposal came twice",
    "proposal handed out again",
    "proposal held back, the log has taken enough",
    "proposal is in the log already",
    "proposal left by its caller",
    "proposal of an earlier start refused",
    "proposal refused, too many wait",
    "proposal waited for a leader",
    "range answered while it is read",
    "read index answered for an earlier attempt",
    "read index asked again",
    "read retried after EIO",
    "read round left by all its callers",
    "redb panicked on a damaged page",
    "refused force is spent",
    "rejoin applied",
    "removed member answers before it ends",
    "removed member refused",
    "request refused without a leader",
    "request timed out",
    "segments of the state written anew",
    "snapshot begun during a compaction",
    "snapshot chunk came twice",
    "snapshot ends too early",
    "snapshot export broken off",
    "snapshot gives way to a later one",
    "snapshot goes on over another connection",
    "snapshot in place",
    "snapshot not wanted",
    "snapshot overtaken by the log",
    "snapshot overtaken while it comes",
    "snapshot refused",
    "snapshot sent",
    "snapshot stream broke",
    "snapshot takes another chunk",
    "snapshot written, not yet in place",
    "state defragmented",
    "state lent",
    "state made anew from the log",
    "state not defragmented",
    "state of another will not do",
    "state whole after all",
    "unconfirmed peer admitted",
    "unconfirmed peer refused",
    "unknown member called back",
    "value before a put is not read",
    "wal buffer written out early",
    "wal corruption proven",
    "wal entries overwritten",
    "wal older segment damaged",
    "wal segment header damaged",
    "wal segment missing",
    "wal segment recycled",
    "wal segment rolled",
    "wal segments do not join",
    "wal segments removed",
    "wal sync failed",
    "wal synced",
    "wal torn segment removed",
    "wal torn tail cut",
    "wal unfinished copy found",
    "wal write failed",
    "wal write not kept",
    "wal written, not yet synced",
    "watch progress asked without watchers",
    "watch progress held back",
    "watch progress left out for want of room",
    "watch stream ended without a leader",
    "watch stream full in the middle of history",
    "watch stream is slow, its watcher becomes unsynced",
    "watcher begins in the future",
    "watcher fed from recent changes",
    "watcher gone while its history was read",
    "watcher is behind the recent changes",
    "watcher not fed for want of room",
    "watcher reads history after a snapshot",
    "watcher reads the value before from the store",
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
    "write refused for want of space",
];

pub use mettle_platform::hook::is_one_of;

/// The id and the name of each renamed probe.
const RENAMED: &[(&str, &str)] = &include!("probe/renamed.txt");

/// Returns the id under which a probe is reported. It is the name, unless the probe was renamed.
pub const fn id(name: &str) -> &str {
    let mut index = 0;
    while index < RENAMED.len() {
        if is_one_of(&[RENAMED[index].1], name) {
            return RENAMED[index].0;
        }
        index += 1;
    }
    name
}

/// Returns the unit test, or the path of the scenario, that covers a probe which sweeps seldom or never reach.
pub fn covering_test(probe: &str) -> Option<&'static str> {
    covered_row(probe)?.split("; ").next()
}

/// Returns why a long sweep may miss a probe.
#[doc(hidden)]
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
        const ID: &str = $crate::probe::id($name);
        const _: () =
            assert!($crate::probe::is_known(ID), "the probe name must be listed in probe::NAMES");
        $crate::probe::reached(ID)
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
