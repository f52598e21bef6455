//! The former names of the server's probes, which stored plans and shrunk scenarios contain.

/// The former and the current name of each renamed probe.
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

/// Returns the current name of a probe. A user's system may have a probe of its own with a former name.
pub(crate) fn resolve<'a>(name: &'a str, known: &[&str]) -> &'a str {
    let current = RENAMED.iter().find(|it| it.0 == name && known.contains(&it.1));
    current.filter(|_| !known.contains(&name)).map_or(name, |it| it.1)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_scenario_may_have_a_former_name() {
        let parse = |probe: &str, known: &str| {
            let text = format!(
                "title = 't'\nwhy = 'w'\n[cluster]\n[[fault]]\nkind = 'crash_at'\nprobe = '{probe}'\n\
                 [[fault]]\nkind = 'kill'\nafter = 'probe:{probe}'"
            );
            crate::parse("x", "x", &text, &[known]).map(|it| it.faults)
        };
        let (former, name) = ("log cut", "log truncated");
        assert_eq!(parse(former, name).unwrap(), parse(name, name).unwrap());
        assert_eq!(parse(former, former).unwrap()[0].fault.probe(), Some(former));
        let error = parse("log truncatd", name).unwrap_err().to_string();
        assert!(error.contains("did you mean `log truncated`?"), "{error}");
    }

    #[test]
    fn a_plan_may_have_a_former_name() {
        let parse = |probe| {
            let text = include_str!("tests/kept.json").replace("wal synced", probe);
            crate::Plan::parse("x", &text, &["log truncated", "wal batch written"]).unwrap()
        };
        assert_eq!(parse("log truncated"), parse("log cut"));
    }
}
