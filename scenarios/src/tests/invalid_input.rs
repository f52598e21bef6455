//! Tests that mistaken or extreme scenario files get an error or warning with a location, a reason and a remedy.

use super::PROBES;
use crate::parse;

/// Checks that each text produces the expected error or, if the expectation starts with `warning: `, that warning.
fn reported(head: &str, texts: &[(&str, &str)]) {
    for (text, expected) in texts {
        let text = format!("title = 't'\nwhy = 'w'\n{head}{text}\n");
        let (error, expected) =
            match (parse("x.toml", "test/x", &text, &PROBES), expected.strip_prefix("warning: ")) {
                (Ok(scenario), Some(expected)) => {
                    (scenario.warnings.iter().map(ToString::to_string).collect(), expected)
                }
                (Err(error), None) => (error.to_string(), *expected),
                (other, _) => {
                    panic!("{text}\nexpected: {expected}\n{:?}", other.map(|it| it.warnings))
                }
            };
        assert!(error.contains(expected), "{text}\nexpected: {expected}\n{error}");
        assert!(error.starts_with("x.toml:") && error.contains("\n  remedy: "), "{error}");
    }
}

#[test]
fn faults_that_never_come_are_reported() {
    let cut = "kind = 'partition'\nname = 'cut'\n";
    reported(
        "[cluster]\n[[fault]]\n",
        &[
            ("kind = 'kill'\nname = 'a'\nafter = 'fault:a'", "the fault waits for itself"),
            (
                "kind = 'kill'\nname = 'a'\nafter = 'fault:b'\n[[fault]]\nkind = 'kill'\nname = 'b'\nafter = 'fault:a'",
                "the fault waits for itself",
            ),
            (
                &format!("{cut}[[fault.then]]\nkind = 'kill'\nafter = 'fault:cut'"),
                "warning: `cut` has already started before this step",
            ),
            (
                &format!(
                    "{cut}at = '2s..4s'\n[[fault]]\nkind = 'kill'\nafter = 'fault:cut'\nat = '9s'"
                ),
                "warning: `cut` has already started by 4s, but this fault only waits from 9s",
            ),
            (
                "kind = 'kill'\nat = '9s'\nafter = 'leader_elected'\ndelay = '25s'",
                "warning: kill cannot start before 34s, but the traffic lasts only 30s",
            ),
            (
                "kind = 'kill'\nat = '9s'\nfor = '20s'\n[[fault.then]]\nkind = 'pause'\ndelay = '2s'",
                "warning: pause cannot start before 31s",
            ),
            (
                "kind = 'kill'\nat = '9s'\nevery = '25s'",
                "warning: with `every` = 25s, the fault starts only once in 30s of traffic",
            ),
            (
                "kind = 'wipe'\ntarget = 'all'",
                "warning: would damage the data of 3 of 3 members, but the limit is 1",
            ),
            (
                "kind = 'bit_rot'\ntarget = 'majority'",
                "warning: would damage the data of 2 of 3 members",
            ),
            ("kind = 'swap'", "warning: would damage the data of 2 of 3 members"),
            ("kind = 'kill'\nafter = 'revision:soon'", "unknown trigger `revision:soon`"),
            ("kind = 'kill'\nname = 'a'\nafter_fault = 'a'\ndelay = '1s'", "waits for itself"),
            ("kind = 'kill'\nafter_fault = 'b'", "no fault is named `b`"),
            ("kind = 'kill'\nafter_fault = 'b'\nafter = 'defrag'", "cannot have both"),
            ("kind = 'kill'\nafter = 'fault:'", "unknown trigger `fault:`"),
        ],
    );
    reported(
        "[cluster]\nmembers = 1\n[[fault]]\n",
        &[
            ("kind = 'kill'\ntarget = 'follower'", "a single-member cluster has no follower"),
            ("kind = 'swap'", "this fault needs at least 2 members, but the cluster has only one"),
            (
                "kind = 'wipe'",
                "warning: would damage the data of 1 of 1 members, but the limit is 0",
            ),
        ],
    );
}

#[test]
fn faults_that_do_nothing_are_reported() {
    reported(
        "[cluster]\n[[fault]]\n",
        &[
            ("kind = 'loss'\npermille = 0", "`permille` is out of range"),
            ("kind = 'loss'\npermille = 2000", "`permille` is out of range"),
            ("kind = 'loss'\npermille = '5..2000'", "`permille` is out of range"),
            ("kind = 'loss'\npermille = 0.5", "`permille` is a decimal number"),
            ("kind = 'stale_sector'\npermille = [1, 0]", "`permille` is out of range"),
            ("kind = 'clock_drift'\nppm = 'much'", "`ppm` is a string"),
            ("kind = 'kill'\nfor = '0s'", "`for` is zero"),
            (
                "kind = 'pause'\nfor = '10m'",
                "warning: `for` is 10m, but the traffic lasts only 30s",
            ),
            (
                "kind = 'rollback'\nage = '1m'",
                "warning: `age` is 1m, but the traffic lasts only 30s",
            ),
            ("kind = 'crash_at'\nprobe = 'wal synced'\ndown = '1m'", "warning: `down` is 1m"),
            (
                "kind = 'slow_cpu'\nperiod = '5s'\nfor = '2s'",
                "warning: the fault lasts 2s, but needs 5s to have an effect",
            ),
            (
                "kind = 'flap'\nfor = '100ms'",
                "warning: the fault lasts 100ms, but needs 500ms to have an effect",
            ),
            (
                "kind = 'partition'\ntarget = ['leader', 'leader']",
                "warning: the target names leader twice",
            ),
            (
                "kind = 'partition'\ntarget = ['all', 'm1']",
                "warning: this fault separates the target from the other members, but the target is `all`",
            ),
            ("kind = 'partition'\ntarget = 3", "`target` is a number"),
            ("kind = 'crash_at'", "`probe` is missing in [[fault]]"),
            ("kind = 'crash_at'\nprob = 'wal synced'", "did you mean `probe`?"),
            ("kind = 'kill'\nname = ''", "`name` is empty"),
            ("kind = 'kill'\nkind = 'pause'", "duplicate key"),
            ("kind = 'Kill'", "did you mean `kill`?"),
        ],
    );
}

#[test]
fn settings_that_no_run_could_pass_are_reported() {
    reported(
        "",
        &[
            (
                "[cluster]\nelection = '40s'",
                "warning: no leader can be elected before 40s, but the traffic lasts only 30s",
            ),
            (
                "[cluster]\nheartbeat = '1500us'",
                "`heartbeat` is 1500us, which is not a whole number of milliseconds",
            ),
            ("[cluster]\nconverge_within = '0s'", "`converge_within` is zero"),
            ("[cluster]\nmembers = []", "`members` is a list"),
            (
                "[cluster]\n[network]\nbase = '1s'",
                "warning: a round trip takes at least 2s, but the deadline is 2s",
            ),
            ("seeds = [1, 1, 2]\n[cluster]", "warning: `seeds` contains 1 twice"),
            (
                "[cluster]\n[traffic]\nkeys = 5\nkey_space = { hot_keys = 9 }",
                "`hot_keys` is 9, but `keys` is only 5",
            ),
            ("[cluster]\n[traffic]\nduration = '0s'", "`duration` is zero"),
            ("[cluster]\n[traffic]\nduration = '2 days'", "unknown unit `days`"),
            (
                "[cluster]\nmembers = 2\n[[fault]]\nkind = 'partition'\ntarget = ['m1', 'm2']",
                "warning: this fault separates m1 and m2 from the other members, but there are none",
            ),
            (
                "[cluster]\n[floor]\nfaults_fired = 1",
                "warning: `faults_fired` is 1, but at most 0 faults can fire",
            ),
            (
                "[cluster]\n[traffic]\nwatchers = 0\nevidence = false\n[floor]\nwatch_events = 5",
                "warning: `watch_events` requires events, but the scenario has no watchers",
            ),
            (
                "[cluster]\n[floor.traffic]\npages_read = 5",
                "warning: `pages_read` stays at 0 because `weights.paged` is 0",
            ),
            ("[cluster]\n[[faults]]\nkind = 'kill'", "did you mean `fault`?"),
            ("[cluster]\n[cluster]", "duplicate key"),
            ("cluster = 3", "`cluster` is a number, but must be a table: [cluster]"),
            ("[cluster]\n[swarm]\nfaults = 99", "`faults` is out of range"),
        ],
    );
    let many = "[[fault]]\nkind = 'kill'\n".repeat(201);
    reported("[cluster]\n", &[(&many, "too many faults: the scenario has 201")]);
}

#[test]
fn invalid_utf8_is_rejected_with_its_location() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("file.toml");
    std::fs::write(&path, b"title = 't'\nwhy = '\xff'\n").unwrap();
    let error = crate::load(&path, &PROBES).unwrap_err().to_string();
    assert!(error.contains(":2:8: invalid UTF-8"), "{error}");
    assert!(error.contains("remedy: save the file as UTF-8"), "{error}");
}

#[test]
fn keys_that_other_settings_defeat_are_reported() {
    reported(
        "",
        &[
            (
                "[cluster]\n[traffic.calls]\nholders_permille = 5",
                "warning: `holders_permille` has no effect",
            ),
            (
                "[cluster]\n[traffic]\nrate = 5\nwatchers = 0\ncalls.racing_permille = 5",
                "warning: `racing_permille` has no effect",
            ),
            (
                "[cluster]\nretention = 3\n[traffic]\ncompact_every = '1s'",
                "warning: `compact_every` has no effect",
            ),
            ("[cluster]\n[limits]\ntoken_ttl_s = 5", "warning: `token_ttl_s` has no effect"),
            ("[cluster]\n[traffic]\ndrawn = false\nkeys = 5", "warning: `keys` has no effect"),
            ("[cluster]\n[[fault]]\nkind = 'found'\nat = '1s'", "warning: `found` acts at time 0"),
            (
                "[cluster]\nreplicas = 1\n[[fault]]\nkind = 'found'\nfounders = 3",
                "warning: `founders` is 3, but the number of voters is 2",
            ),
            (
                "[cluster]\n[[fault]]\nkind = 'kill'\ntarget = 'proxy'",
                "the target is `proxy`, but no such process runs",
            ),
            (
                "[cluster]\n[[fault]]\nkind = 'wipe'\ntarget = 'cache'",
                "`wipe` cannot target `cache`",
            ),
            (
                "[cluster]\n[[fault]]\nkind = 'kill'\ntarget = ['m1', 'cache']",
                "`cache` cannot be part of a pair",
            ),
        ],
    );
}
