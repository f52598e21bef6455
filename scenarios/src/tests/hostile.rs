//! What a person may write by mistake, or to see what happens: refused with place, reason and remedy.

use super::PROBES;
use crate::parse;

/// Each text, with a part of its error. A text that an earlier build accepted loads with a warning instead.
fn reported(head: &str, texts: &[(&str, &str)]) {
    for (text, says) in texts {
        let text = format!("title = 't'\nwhy = 'w'\n{head}{text}\n");
        let (error, says) =
            match (parse("x.toml", "test/x", &text, &PROBES), says.strip_prefix("warning: ")) {
                (Ok(scenario), Some(says)) => {
                    (scenario.warnings.iter().map(ToString::to_string).collect(), says)
                }
                (Err(error), None) => (error.to_string(), *says),
                (other, _) => {
                    panic!("{text}\nhas to say: {says}\n{:?}", other.map(|it| it.warnings))
                }
            };
        assert!(error.contains(says), "{text}\nhas to say: {says}\n{error}");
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
                "warning: `cut` has begun before this step",
            ),
            (
                &format!(
                    "{cut}at = '2s..4s'\n[[fault]]\nkind = 'kill'\nafter = 'fault:cut'\nat = '9s'"
                ),
                "warning: `cut` has begun by 4s, and this fault waits from 9s on",
            ),
            (
                "kind = 'kill'\nat = '9s'\nafter = 'leader_elected'\ndelay = '25s'",
                "warning: kill cannot begin before 34s, and the traffic lasts 30s",
            ),
            (
                "kind = 'kill'\nat = '9s'\nfor = '20s'\n[[fault.then]]\nkind = 'pause'\ndelay = '2s'",
                "warning: pause cannot begin before 31s",
            ),
            (
                "kind = 'kill'\nat = '9s'\nevery = '25s'",
                "warning: repeated every 25s, the fault comes once in 30s",
            ),
            (
                "kind = 'wipe'\ntarget = 'all'",
                "warning: would damage 3 of 3 copies, and 1 may be damaged",
            ),
            ("kind = 'bit_rot'\ntarget = 'majority'", "warning: would damage 2 of 3 copies"),
            ("kind = 'swap'", "warning: would damage 2 of 3 copies"),
            ("kind = 'kill'\nafter = 'revision:soon'", "unknown trigger `revision:soon`"),
            ("kind = 'kill'\nname = 'a'\nafter_fault = 'a'\ndelay = '1s'", "waits for itself"),
            ("kind = 'kill'\nafter_fault = 'b'", "no fault is called `b`"),
            ("kind = 'kill'\nafter_fault = 'b'\nafter = 'defrag'", "this one for two"),
            ("kind = 'kill'\nafter = 'fault:'", "unknown trigger `fault:`"),
        ],
    );
    reported(
        "[cluster]\nmembers = 1\n[[fault]]\n",
        &[
            ("kind = 'kill'\ntarget = 'follower'", "a cluster of one has no follower"),
            ("kind = 'swap'", "this fault acts between members, and there is only one"),
            ("kind = 'wipe'", "warning: would damage 1 of 1 copies, and 0 may be damaged"),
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
            ("kind = 'loss'\npermille = 0.5", "`permille` is a number with a fraction"),
            ("kind = 'stale_sector'\npermille = [1, 0]", "`permille` is out of range"),
            ("kind = 'clock_drift'\nppm = 'much'", "`ppm` is a string"),
            ("kind = 'kill'\nfor = '0s'", "`for` is zero"),
            ("kind = 'pause'\nfor = '10m'", "warning: `for` is 10m, and the traffic lasts 30s"),
            ("kind = 'rollback'\nage = '1m'", "warning: `age` is 1m, and the traffic lasts 30s"),
            ("kind = 'crash_at'\nprobe = 'wal synced'\ndown = '1m'", "warning: `down` is 1m"),
            (
                "kind = 'slow_cpu'\nperiod = '5s'\nfor = '2s'",
                "warning: the fault lasts 2s, and needs 5s to act once",
            ),
            (
                "kind = 'flap'\nfor = '100ms'",
                "warning: the fault lasts 100ms, and needs 500ms to act once",
            ),
            (
                "kind = 'partition'\ntarget = ['leader', 'leader']",
                "warning: the target names leader twice",
            ),
            (
                "kind = 'partition'\ntarget = ['all', 'm1']",
                "warning: nobody is left on the other side of `all`",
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
                "warning: no leader is elected before 40s, and the traffic lasts 30s",
            ),
            (
                "[cluster]\nheartbeat = '1500us'",
                "`heartbeat` is 1500us, and members count whole milliseconds",
            ),
            ("[cluster]\nconverge_within = '0s'", "`converge_within` is zero"),
            ("[cluster]\nmembers = []", "`members` is a list"),
            (
                "[cluster]\n[network]\nbase = '1s'",
                "warning: no answer comes within 2s, and the deadline is 2s",
            ),
            ("seeds = [1, 1, 2]\n[cluster]", "warning: `seeds` holds 1 twice"),
            (
                "[cluster]\n[traffic]\nkeys = 5\nkey_space = { hot_keys = 9 }",
                "9 keys are to be hot, and there are 5",
            ),
            ("[cluster]\n[traffic]\nduration = '0s'", "`duration` is zero"),
            ("[cluster]\n[traffic]\nduration = '2 days'", "unknown unit `days`"),
            (
                "[cluster]\n[floor]\nfaults_fired = 1",
                "warning: 1 faults are to fire, and 0 can at most",
            ),
            (
                "[cluster]\n[traffic]\nwatchers = 0\nevidence = false\n[floor]\nwatch_events = 5",
                "warning: events are to be delivered, and nobody watches",
            ),
            (
                "[cluster]\n[floor.traffic]\npages_read = 5",
                "warning: `pages_read` counts nothing while `weights.paged` is 0",
            ),
            ("[cluster]\n[[faults]]\nkind = 'kill'", "did you mean `fault`?"),
            ("[cluster]\n[cluster]", "duplicate key"),
            ("cluster = 3", "`cluster` is a number, not a table: [cluster]"),
            ("[cluster]\n[swarm]\nfaults = 99", "`faults` is out of range"),
        ],
    );
    let many = "[[fault]]\nkind = 'kill'\n".repeat(201);
    reported("[cluster]\n", &[(&many, "the scenario has 201 faults")]);
}

#[test]
fn a_file_that_is_no_text_is_refused_at_its_place() {
    let path = std::env::temp_dir().join(format!("mettle-scenario-{}.toml", std::process::id()));
    std::fs::write(&path, b"title = 't'\nwhy = '\xff'\n").unwrap();
    let error = crate::load(&path, &PROBES).unwrap_err().to_string();
    std::fs::remove_file(&path).unwrap();
    assert!(error.contains(":2:8: a byte that is no text"), "{error}");
    assert!(error.contains("remedy: save the file as UTF-8"), "{error}");
}
