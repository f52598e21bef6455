//! The names of the server's probes.
//!
//! A probe's *id* never changes: plans, JSON and the server's hook use it. Text and pages show its *name*, which is the
//! id unless the probe was renamed. Scenarios and plans may use either.

/// The id and the name of each renamed probe.
#[rustfmt::skip]
const RENAMED: &[(&str, &str)] = &[
    ("append left out, storage is behind", "append dropped, storage is behind"),
    ("batch leaves too much unstored", "batch exceeds the limit of unflushed bytes"),
    ("block of the state file is not what it was", "state file block fails its checksum"),
    ("consensus follower forgotten", "consensus follower progress reset"),
    ("consensus former leader leaves a follower's read", "consensus former leader drops a follower's read"),
    ("consensus leader overtaken by a term without one", "consensus leader deposed by a failed election"),
    ("consensus leader steps further back", "consensus leader retries an earlier index"),
    ("consensus newcomer finds itself in the log", "consensus new member adopts its first membership"),
    ("consensus removed follower given up", "consensus removed follower dropped without notice"),
    ("consensus removed follower let go", "consensus removed follower notified"),
    ("consensus transfer given up", "consensus leadership transfer aborted"),
    ("copy of the state's mark written anew", "superblock copy rewritten"),
    ("damaged part of the state written anew", "damaged part of the state rewritten"),
    ("damaged record mended for a reader", "damaged record repaired for a reader"),
    ("damaged records mended", "damaged records repaired"),
    ("damaged records mended at a start", "damaged records repaired at startup"),
    ("damaged segment left behind", "scrub found a damaged wal segment"),
    ("disk full, ballast given up", "disk full, ballast released"),
    ("event loop took a full turn", "event loop reached its batch limit"),
    ("free space of the state given back", "free space of the state file released"),
    ("index forgets in another step", "index compaction takes another step"),
    ("learner promoted by itself", "learner promoted automatically"),
    ("lease ran out", "lease expired"),
    ("log cut", "log truncated"),
    ("log cut for a downgrade", "log truncated for a downgrade"),
    ("log is behind, proposals wait before it", "log is behind, proposals throttled"),
    ("lost member learns who the others are by now", "recovering member updates its peer list"),
    ("member taken in anew", "member rejoined with a new incarnation"),
    ("member takes the state of another", "member installs a peer's state"),
    ("member without its disk does not begin", "wiped member does not bootstrap"),
    ("membership change refused for want of connections", "membership change refused, too few peers connected"),
    ("message of an earlier life refused", "message of an earlier incarnation refused"),
    ("old copy resumes", "member resumes from an old data directory"),
    ("peer asks to be taken in anew", "peer asks to rejoin"),
    ("peer looked for where it says that it is", "peer dialled at its advertised URL"),
    ("proposal came twice", "duplicate proposal ignored"),
    ("proposal handed out again", "proposal resubmitted"),
    ("proposal held back, the log has taken enough", "proposal delayed by the throttle"),
    ("proposal left by its caller", "proposal abandoned by its caller"),
    ("read round left by all its callers", "read round abandoned by all its callers"),
    ("segments of the state written anew", "state segments rewritten"),
    ("snapshot export broken off", "snapshot export aborted"),
    ("snapshot gives way to a later one", "snapshot preempted by a later one"),
    ("snapshot goes on over another connection", "snapshot resumes on another connection"),
    ("snapshot overtaken while it comes", "snapshot obsolete during its transfer"),
    ("state lent", "state sent to a recovering peer"),
    ("state made anew from the log", "state rebuilt from the log"),
    ("state of another will not do", "peer's state rejected"),
    ("state whole after all", "state intact on a second check"),
    ("value before a put is not read", "put does not read the previous value"),
    ("wal segments do not join", "wal segments not contiguous"),
    ("wal write not kept", "wal read-back mismatch"),
    ("watch progress left out for want of room", "watch progress skipped, stream is full"),
    ("watcher not fed for want of room", "watch events deferred, stream is full"),
    ("watcher reads the value before from the store", "watcher reads prev_kv from the store"),
    ("write refused for want of space", "write refused, no space"),
];

/// Returns the name of the probe with this id.
pub fn name(id: &str) -> &str {
    RENAMED.iter().find(|it| it.0 == id).map_or(id, |it| it.1)
}

/// Returns the sorted names of the probes with these ids.
pub fn names<'a>(ids: &[&'a str]) -> Vec<&'a str> {
    let mut names: Vec<&str> = ids.iter().copied().map(name).collect();
    names.sort_unstable();
    names
}

/// Returns the id of the probe with this name.
pub fn id(name: &str) -> &str {
    RENAMED.iter().find(|it| it.1 == name).map_or(name, |it| it.0)
}

/// Like [`id`], for a system with the `known` ids. A user's system may have a probe of its own with that name.
pub(crate) fn resolve<'a>(name: &'a str, known: &[&str]) -> &'a str {
    [name, id(name)].into_iter().find(|it| known.contains(it)).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The server does not depend on this crate.
    #[test]
    fn the_servers_copy_is_current() {
        let rows: Vec<String> = RENAMED.iter().map(|row| format!("    {row:?},\n")).collect();
        let table = format!("// Generated from scenarios/src/probes.rs.\n[\n{}]\n", rows.concat());
        expect_test::expect_file!["../../server/core/src/probe/renamed.txt"].assert_eq(&table);
    }

    #[test]
    fn a_scenario_may_use_the_name_or_the_id() {
        let parse = |probe: &str, known: &str| {
            let text = format!(
                "title = 't'\nwhy = 'w'\n[cluster]\n[[fault]]\nkind = 'crash_at'\nprobe = '{probe}'\n\
                 [[fault]]\nkind = 'kill'\nafter = 'probe:{probe}'"
            );
            crate::parse("x", "x", &text, &[known]).map(|it| it.faults)
        };
        let (id, name) = ("log cut", "log truncated");
        assert_eq!(parse(name, id).unwrap(), parse(id, id).unwrap());
        assert_eq!(parse(name, name).unwrap()[0].fault.probe(), Some(name));
        let error = parse("log truncatd", id).unwrap_err().to_string();
        assert!(error.contains("did you mean `log truncated`?"), "{error}");
    }

    #[test]
    fn a_plan_may_use_the_name_or_the_id() {
        let parse = |probe| {
            let text = include_str!("tests/kept.json").replace("wal synced", probe);
            crate::Plan::parse("x", &text, &["log cut", "wal batch written"]).unwrap()
        };
        assert_eq!(parse("log truncated"), parse("log cut"));
    }
}
