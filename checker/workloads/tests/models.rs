//! Each rule of each model fails a history, and passes a similar one.

#![cfg(test)]

use mettle_workloads::Model::{Bank, Counter, Kafka, Lock, Log, Map, Queue, Set};
use mettle_workloads::{History, Model, Moment, Operation, Outcome, Promises, Verdict};

const SECOND: u64 = 1_000_000_000;

/// Checks operations that are separated by `;`, and begin `step_ns` apart. Each is `crash`, or has the form
/// `FUNCTION INPUT [OUTPUT | fail | unknown | rewind] [CLIENT]`. The promises are in seconds.
fn verdict_at(
    step_ns: u64,
    model: Model,
    stale: Option<u64>,
    lost: Option<u64>,
    text: &str,
) -> Result<Verdict, String> {
    let mut history = History::new(model);
    for (id, line) in (0..).zip(text.split(';')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let moment = |order| Moment { order, ns: id * step_ns };
        if words == ["crash"] {
            history.push_crash(moment(2 * id));
            continue;
        }
        let outcome = match words.get(2) {
            Some(&"fail") => Outcome::Aborted,
            Some(&"unknown") => Outcome::Unknown,
            _ => Outcome::Committed,
        };
        let json = |index: usize| words.get(index).and_then(|word| serde_json::from_str(word).ok());
        let process = words.get(3).map_or(100 + id, |word| u64::from(word.as_bytes()[0]));
        let mut operation = Operation::new(id, process, words[0], outcome, moment(2 * id + 1));
        operation.call = Some(moment(2 * id));
        operation.rewinds = words.get(2) == Some(&"rewind");
        operation.input = json(1).unwrap_or_default();
        operation.output = json(2).unwrap_or_default();
        history.push(&operation)?;
    }
    let promises = Promises {
        stale_reads_ns: stale.map(|seconds| seconds * SECOND),
        lost_writes_ns: lost.map(|seconds| seconds * SECOND),
        ..Promises::default()
    };
    Ok(history.check(&promises))
}

/// Returns the violation, the doubt, or else what was tolerated.
fn result(model: Model, stale: Option<u64>, lost: Option<u64>, text: &str) -> String {
    match verdict_at(SECOND, model, stale, lost, text) {
        Err(error) => error,
        Ok(Verdict { violation: Some(violation), .. }) => violation.reason,
        Ok(Verdict { doubt: Some(doubt), .. }) => doubt.to_owned(),
        Ok(verdict) => format!("pass: {}", verdict.tolerated),
    }
}

#[track_caller]
fn expect(model: Model, cases: &[(&str, &str)]) {
    for (text, ending) in cases {
        let result = result(model, None, None, text);
        assert!(result.ends_with(ending), "{text}: {result}");
    }
}

const PASS: &str = "pass: ";

#[test]
fn a_set_has_what_was_added() {
    expect(
        Set,
        &[
            ("add 1; add 2 unknown; add 3 fail; read - [1]", PASS),
            ("add 9; add 10; add 3; read - [3]", "#0 had written it 3 s earlier; lost: 9, 10"),
            ("add 1 unknown; read - [1]; read - []", "#1 had read it 1 s earlier; lost: 1"),
            ("add 1; read - []; read - [1]", "; missed: 1"),
            ("add 1; read - []; read - [1]; read - []", "; lost: 1; missed: 1"),
            ("add 1; crash; crash; read - []; read - [1]; add 2; read - [1]", "; missed: 1, 2"),
            ("add 1 fail; read - [1,2]", "although #0 failed; never written: 1, 2"),
            ("read - [1]; add 1", "; never written: 1"),
            ("add 1; read - [1,1]", "; duplicated: 1"),
            ("add 1", "nothing was checked"),
            ("add 1; add 1", "must be unique"),
            ("put 1", "which has `add` and `read`"),
        ],
    );
}

#[test]
fn a_log_has_one_order() {
    expect(
        Log,
        &[
            ("append 1 unknown; append 2; read - [2]; read - [2,1]", PASS),
            ("append 1; append 2; read - [2,1]", "; reordered: 1"),
            ("append 1 unknown; append 2; read - [2]; read - [1,2]", "; reordered: 2"),
            ("append 1; append 2; read - [1,1,2]", "twice; duplicated: 1"),
            ("append 1; append 2; append 3; read - [1,3]", "; lost: 2"),
        ],
    );
}

#[test]
fn a_map_has_its_latest_values() {
    expect(
        Map,
        &[
            ("write [0,1] unknown; write [0,2]; write [1,3]; read - [0,1]", PASS),
            ("write [0,1]; write [0,2]; read - [0,1]", "; lost: 2 of key 0"),
            (
                "write [0,1]; write [0,2]; write [0,3]; read - [0,1]; read - [0,3]",
                "; missed: 2 of key 0, 3 of key 0",
            ),
            (
                "write [0,1]; write [0,2]; read - [0,1]; write [0,3]; read - [0,3]",
                "; missed: 2 of key 0",
            ),
            (
                "write [0,1]; write [0,2]; crash; read - [0,1]; write [0,3]; read - [0,3]",
                "; lost: 2 of key 0",
            ),
            (
                "write [0,1]; write [0,2]; read - [0,1]; read - [0,2]; read - [0,1]",
                "; lost: 2 of key 0; missed: 2 of key 0",
            ),
            (
                "write [0,1] unknown; write [0,2] unknown; read - [0,2]; read - [0,1]; read - [0,1]",
                PASS,
            ),
            (
                "write [0,1] unknown; write [0,2] unknown; read - [0,2]; read - [0,1]; read - [0,2]",
                "; missed: 1 of key 0",
            ),
            ("write [0,1]; read - [1,1]", "; never written: 1 of key 1"),
        ],
    );
}

#[test]
fn a_weaker_promise_is_measured_and_has_a_limit() {
    for (model, write, old, new) in [
        (Set, "add 1", "[]", "[1]"),
        (Log, "append 1", "[]", "[1]"),
        (Map, "write [0,1]", "[0,null]", "[0,1]"),
        (Counter, "add 1", "0", "1"),
    ] {
        let stale = format!("{write}; read - {old}; read - {old}; read - {new}");
        assert_eq!(result(model, Some(2), None, &stale), "pass: 2 stale reads, up to 2 s behind");
        let lost = format!("{write}; read - {new}; crash; read - {old}; read - {old}");
        let expected = "pass: 1 lost write, acknowledged up to 2 s before a crash";
        assert_eq!(result(model, None, Some(2), &lost), expected);
        for (stale_limit, lost_limit, text) in [
            (Some(1), None, &stale),
            (None, Some(9), &stale),
            (None, Some(1), &lost),
            (Some(3), None, &lost),
            (None, Some(9), &format!("crash; {write}; read - {old}")),
            (None, Some(9), &format!("{write}; read - {old}; crash")),
        ] {
            assert!(!result(model, stale_limit, lost_limit, text).starts_with(PASS), "{text}");
        }
    }
    let flips = "write [0,1] unknown; write [0,2] unknown; read - [0,1]; read - [0,2]; crash; read - [0,2]; read - [0,1]";
    assert!(result(Map, Some(3), None, flips).starts_with(PASS));
    for (stale, lost) in [(Some(1), None), (None, Some(0))] {
        assert!(!result(Map, stale, lost, flips).starts_with(PASS));
    }
    let survived = "add 1; crash; read - [1]; read - []";
    assert!(result(Set, None, Some(9), survived).ends_with("; lost: 1"));
}

#[test]
fn a_counter_is_the_sum_of_its_adds() {
    expect(
        Counter,
        &[
            ("add 1; add 2 unknown; add 4 fail; read - 1; read - 3", PASS),
            ("add 1; add 4 fail; read - 5", "; duplicated or never written: 4"),
            ("add 3; read - 1", "3 had been acknowledged; lost: 2"),
            ("add 3; read - 0; read - 3", "; the read is stale, and missed: 3"),
            ("add 5 unknown; read - 5; read - 0", "#1 had read 5; lost: 5"),
            ("add 5 unknown; read - 5; add 1; read - 5", "1 more had been acknowledged; lost: 1"),
            ("add 5 unknown; read - 0; add 1; read - 6", PASS),
            ("add 5 unknown; read - 2", "no order of the operations leads there from 0"),
            ("add 1", "nothing was checked"),
            ("add -1", "from 0 up"),
        ],
    );
    let lost_late = "add 5; crash; read - 5; read - 0";
    assert!(result(Counter, None, Some(9), lost_late).ends_with("#2 had read 5; lost: 5"));
    let lost_at_second_crash = "add 5; crash; read - 5; crash; read - 0";
    assert!(result(Counter, None, Some(3), lost_at_second_crash).starts_with("pass: 5 lost"));
}

#[test]
fn a_bank_keeps_its_money() {
    let after = |read: &str| {
        format!(r#"read - [5,5]; transfer {{"from":0,"to":1,"amount":5}}; read - {read}"#)
    };
    expect(
        Bank,
        &[
            (&after(r#"{"0":0,"1":10}"#), PASS),
            (&after(r#"{"1":10}"#), PASS),
            (&after("[5,4]"), "9 instead of 10; lost: 1; wrong reads: 1 of 2"),
            (&after("[11,-1]"), "overdraws account 1; wrong reads: 1 of 2"),
            (&after("[10,null]"), "; lost: 1; wrong reads: 1 of 2"),
            (&after("[10]"), "; lost: 1; wrong reads: 1 of 2"),
            (&after("[5,5,0]"), "; never written: 2; wrong reads: 1 of 2"),
            (
                "read - [4,5]; read - [5,5]; read - [5,5]",
                "9 instead of 10; lost: 1; wrong reads: 1 of 3",
            ),
            ("read - {}; read - {}", "the total is not given"),
            ("transfer -", "an `amount` from 0 up"),
        ],
    );
}

#[test]
fn each_read_of_a_bank_follows_from_the_transfers() {
    let pay = |amount: u64| format!(r#"transfer {{"from":0,"to":1,"amount":{amount}}}"#);
    let (two, four) = (pay(2), pay(4));
    for (text, start) in [
        (format!("{two}; {four}; read - [3,7]"), PASS),
        (format!("{two} unknown; {four}; read - [3,7]"), PASS),
        (format!("{two} unknown; {four}; read - [1,9]"), PASS),
        (format!("{two} unknown; read - [5,5]; read - [3,7]"), PASS),
        (format!("{two} unknown; {four}; read - [5,5]"), "a transfer is lost"),
        (format!("{two}; read - [3,7]; read - [5,5]; read - [5,5]"), "a transfer is lost"),
        (format!("{two}; read - [5,5]; read - [3,7]"), "a read is stale"),
        (format!("{two} unknown; read - [3,7]; read - [1,9]"), "the balances are wrong"),
        (format!("{two} fail; read - [3,7]"), "the balances are wrong"),
    ] {
        let result = result(Bank, None, None, &format!("read - [5,5]; {text}"));
        assert!(result.starts_with(start), "{text}: {result}");
    }
}

#[test]
fn a_queue_delivers_each_value() {
    expect(
        Queue,
        &[
            ("enqueue 1; enqueue 2; dequeue - 2; drain - [2,1]", "pass: 1 repeated dequeue"),
            ("enqueue 1; enqueue 2; drain - [2]", "; lost: 1"),
            ("enqueue 1; dequeue - unknown; drain - []", PASS),
            ("enqueue 1; enqueue 2; dequeue - unknown; drain - []", "; lost: 1, 2"),
            ("enqueue 1; drain - []; dequeue - unknown; drain - []", "; lost: 1"),
            ("enqueue 1; drain - unknown; drain - [1]", PASS),
            ("enqueue 1; dequeue - unknown; drain - unknown; drain - []", PASS),
            ("enqueue 1; drain - unknown; drain - []", "can have taken them"),
            ("enqueue 1; drain - []; drain - unknown; drain - []", "; lost: 1"),
            ("enqueue 1; enqueue 2; dequeue - 1", "whether they are lost"),
            ("enqueue 1 fail; dequeue - 1", "; never written: 1"),
        ],
    );
    let lost = "enqueue 1; enqueue 2; crash; drain - []";
    assert!(result(Queue, None, Some(2), lost).starts_with("pass: 2 lost writes"));
    assert!(result(Queue, None, Some(1), lost).ends_with("; lost: 1"));
}

#[test]
fn the_tokens_of_a_lock_rise() {
    expect(
        Lock,
        &[
            ("acquire - 1 a; acquire - 1 a; acquire - null b; acquire - 5 b", PASS),
            ("acquire - 1 a; acquire - 1 b", "; duplicated: 1"),
            ("acquire - 1 a; release - null a; acquire - 1 a", "; duplicated: 1"),
            ("acquire - 2; acquire - 1", "; reordered: 1"),
            ("acquire - 1 a; acquire - 2 b; acquire - 1 a", "; reordered: 1"),
            ("acquire - 1 a; acquire - 1 a; release - null a; acquire - 1 a", PASS),
            ("acquire - null", "nothing was checked"),
        ],
    );
}

#[test]
fn a_lock_has_one_holder_unless_its_lease_may_have_ended() {
    const TWO_HOLDERS: &str = "a lock has two holders";
    const REFUSED: &str = "a free lock is refused";
    for (step_ms, text, start, excuses) in [
        (999, "acquire - 1 a; acquire - 2 b", TWO_HOLDERS, 0),
        (1000, "acquire - 1 a; acquire - 2 b", PASS, 1),
        (10, "acquire - 1 a; release - null a; acquire - 2 b", PASS, 0),
        (10, "acquire - 1 a; release - null b; acquire - 2 b", TWO_HOLDERS, 0),
        (10, "acquire - 1 a; acquire - unknown a; acquire - 2 b", PASS, 1),
        (10, "acquire - 1 a; acquire - unknown c; acquire - 2 b", TWO_HOLDERS, 0),
        (10, "acquire - 1 a; crash; acquire - 2 b", PASS, 1),
        (10, "acquire - 1 a; acquire - 2 b; crash", TWO_HOLDERS, 0),
        (900, "crash; release -; acquire - 1 a; acquire - 2 b", PASS, 1),
        (900, "crash; release -; release -; acquire - 1 a; acquire - 2 b", TWO_HOLDERS, 0),
        (10, "acquire - 1 a; release - null a; acquire - null b", REFUSED, 0),
        (10, "acquire - 1 a; release - null a; crash; acquire - null b", PASS, 1),
        (10, "acquire - unknown; acquire - 1 a; release - null a; acquire - null b", PASS, 1),
    ] {
        let verdict = verdict_at(step_ms * SECOND / 1000, Lock, None, None, text).unwrap();
        let result = verdict.violation.map_or(PASS.to_owned(), |violation| violation.reason);
        assert!(result.starts_with(start), "{text}: {result}");
        assert_eq!(verdict.not_checked.iter().map(|it| it.1).sum::<u64>(), excuses, "{text}");
    }
}

#[test]
fn consumers_see_each_record_in_order() {
    let send = |offset: u64, value: u64| format!(r#"send - [["send",0,[{offset},{value}]]] p"#);
    let poll =
        |records: &str, client: &str| format!(r#"poll - [["poll",{{"0":{records}}}]] {client}"#);
    let sent = [send(0, 7), send(2, 8), send(3, 9)].join(";");
    let all = poll("[[0,7],[2,8],[3,9]]", "a");
    let whole = r#"read - {"0":[[0,7],[2,8],[3,9]]}"#;
    let after = |rest: &[&str]| format!("{sent};{}", rest.join(";"));
    expect(
        Kafka,
        &[
            (&after(&[&all, &poll("[[2,8]]", "b")]), PASS),
            (&after(&[&all, "assign [1] - a", "assign [0] - a", &all]), PASS),
            (&after(&[&all, "assign [0] rewind a", &all]), PASS),
            (&after(&[&all, "assign [0,1] - a", &all]), "; reordered: 7 of key 0"),
            (&after(&[&all, "assign [1] fail a", &all]), "; reordered: 7 of key 0"),
            (&after(&[&all, r#"poll [["poll"]] fail a"#, &all]), "; reordered: 7 of key 0"),
            (&after(&[&all, "subscribe [0] - a", &all, &all]), PASS),
            (&after(&[&poll("[[0,7],[2,8]]", "a")]), "to look for them"),
            (&after(&["assign [0] rewind a", &poll("[[0,7],[2,8]]", "a")]), "; lost: 9 of key 0"),
            (&after(&[&poll("[[2,8]]", "a"), whole]), PASS),
            (&after(&[whole, "read [1] {}"]), PASS),
            (&after(&[whole, "read [0] {}"]), "; lost: 7 of key 0, 8 of key 0, 9 of key 0"),
            (&after(&[whole, "read - {}", whole]), "; missed: 7 of key 0, 8 of key 0, 9 of key 0"),
            (
                &after(&[whole, r#"read - {"0":[[3,9]]}"#]),
                "; lost: 7 of key 0, 8 of key 0; skipped: 7 of key 0, 8 of key 0",
            ),
            (
                &after(&[
                    r#"send - [["send",0,[1,5]]] q"#,
                    &poll("[[0,7],[1,5],[2,8],[3,9]]", "a"),
                ]),
                "; reordered: 8 of key 0, 9 of key 0",
            ),
            (&after(&[&all, &poll("[[2,8]]", "a")]), "; reordered: 8 of key 0"),
            (
                &after(&[&all, &poll("[[0,7]]", "b"), &poll("[[3,9]]", "b")]),
                "; skipped: 8 of key 0",
            ),
            (&after(&[&poll("[[2,8]]", "a")]), "; lost: 7 of key 0"),
            (&after(&[r#"read - {"0":[[0,7],[2,8]]}"#]), "; lost: 9 of key 0"),
            (&after(&[&all, &poll("[[4,9]]", "b")]), "; duplicated: 9 of key 0"),
            (&after(&[&all, &poll("[[4,5]]", "b")]), "; never written: 5 of key 0"),
            (&after(&[&all, &send(3, 6)]), "; lost: 9 of key 0; reordered: 6 of key 0"),
        ],
    );
}

/// Each history would take a minute if a read visited all that it lacks.
#[test]
fn a_long_broken_history_is_checked_quickly() {
    let repeated =
        |pair: &dyn Fn(u64) -> String| (1..=8_000).map(pair).collect::<Vec<_>>().join(";");
    let map = repeated(&|value| format!("write [0,{value}]; read - [0,1]"));
    assert!(result(Map, None, None, &map).ends_with("and 7949 more"));
    assert!(result(Map, Some(99_999), Some(1), &map).starts_with("pass: 7999 stale reads"));
    let kafka = repeated(&|it| {
        format!(r#"send - [["send",0,[{it},{it}]]]; poll - [["poll",{{"0":[[1,1],[{it},{it}]]}}]]"#)
    });
    assert!(result(Kafka, None, None, &kafka).ends_with("and 7948 more"));
}
