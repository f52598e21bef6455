//! Tests the models for Jepsen-style logs with an example of each anomaly, and against a brute-force search.

use std::collections::{BTreeSet, VecDeque};

use mettle_check::import::open_from;
use mettle_check::log::{Model, Settings};
use mettle_checker::Options;
use mettle_checker::history::Limits;

use crate::run_binary::{edn, expect_of, sequential};
use crate::world::Dice;

#[test]
fn each_model_names_its_anomalies() {
    for (model, operations, words) in [
        (
            "register",
            "write {:a [1 #{2 3}]}; read nil -> {:a (1 #{3 2})}; delete nil; read nil",
            "PASS",
        ),
        ("register", "write [1 2]; read nil -> [1 2]; write 1.5; read nil -> 1.5", "PASS"),
        ("register", "write 1; read nil -> \"1\"", "garbage read: read by c0 returned \"1\""),
        (
            "register",
            "write -1; write -2; read nil -> -1",
            "stale read: read by c0 returned -1, although it began after write -2",
        ),
        ("cas-register", "cas [nil :a]; cas [:a nil]; read nil", "PASS"),
        ("cas-register", "write 1; cas [1 2]; cas [1 3]", "lost update"),
        (
            "cas-register",
            "write [0 [nil 3]] -> [0 [1 3]]; cas [0 [nil [3 4]]] -> [0 [2 [3 4]]]; read [1 [nil nil]]",
            "PASS",
        ),
        (
            "cas-register",
            "write [nil 3] -> [1 3]; write [nil 3] -> [2 3]; read [nil nil] -> [1 3]",
            "stale read",
        ),
        ("cas-register", "write [nil 3] -> [1 3]; write [nil 4] -> [1 4]", "lost write"),
        ("kv", "put [:a 1]; put [:b 2]; get [:a nil] -> [:a 2]", "garbage read: get of key :a"),
        ("kv", "put [0 \"a\"]; append [0 \"b\"]; get [0 nil] -> [0 \"ab\"]", "PASS"),
        ("linearizable-set", "add 1; add 2; read nil -> #{2 1}", "PASS"),
        ("linearizable-set", "add 1; add 2; read nil -> [2]", "lost write"),
        ("linearizable-set", "add 1; read nil -> []; read nil -> [1]", "stale read"),
        ("linearizable-set", "add 1; read nil -> [1 9]", "garbage read"),
        (
            "linearizable-set",
            "add 1; add :a; read nil -> [:a 1 :a]",
            "read by c0 returned :a more than once",
        ),
        ("linearizable-set", "add 1; add 1; read nil -> [1]", "PASS"),
        ("linearizable-set", "add 1; add 2; read nil -> [2 2]", "lost write"),
        ("mutex", "acquire nil; release nil; acquire nil", "PASS"),
        ("mutex", "acquire nil; acquire nil", "two lock holders"),
        (
            "fifo-queue",
            "enqueue 1; enqueue 2; dequeue nil -> 1; drain nil -> [2]; dequeue nil",
            "PASS",
        ),
        (
            "fifo-queue",
            "enqueue 1; enqueue 2; dequeue nil -> 2; dequeue nil -> 1",
            "reordered dequeue",
        ),
        ("fifo-queue", "enqueue 1; dequeue nil -> 1; dequeue nil -> 1", "duplicate dequeue"),
        ("fifo-queue", "enqueue 1; drain nil -> []", "lost write"),
    ] {
        expect_of(
            "models",
            &sequential(operations),
            &["--model", model],
            (words != "PASS").into(),
            words,
        );
    }
}

#[test(slow)]
fn a_long_queue_needs_little_memory() {
    let each = |form: &str| -> String {
        (0..2_500).map(|value| form.replace('N', &value.to_string())).collect()
    };
    for end in [each("; dequeue nil -> N"), format!("; drain nil -> [{}]", each("N "))] {
        let text = sequential(&format!("dequeue nil{}{end}", each("; enqueue N")));
        expect_of("long-queue", &text, &["--model", "fifo-queue", "--memory", "20"], 0, "PASS");
    }
}

#[test]
fn every_broken_key_is_counted() {
    let stale =
        |key: u32| format!("write [{key} 1]; write [{key} 2]; read [{key} nil] -> [{key} 1];");
    let log = |keys: std::ops::Range<u32>| {
        sequential(&(keys.map(stale).collect::<String>() + "write [99 1]; read [99 nil] -> [99 1]"))
    };
    expect_of("broken-keys", &log(1..2), &[], 1, "; 1 of 2 keys is broken: 1\n");
    expect_of("broken-keys", &log(1..4), &[], 1, "; 3 of 4 keys are broken: 1, 2, 3\n");
    expect_of("broken-keys", &log(10..35), &[], 1, "; 25 of 26 keys are broken: 10, 11,");
    expect_of("broken-keys", &log(10..35), &[], 1, "28, 29 and 5 more");
    let sets = sequential("add [1 1]; add [2 1]; read [2 nil] -> [2 []]");
    let both = "1 of 2 keys is broken: 2; 1 of 2 keys is undecided: 1";
    expect_of("broken-keys", &sets, &["--model", "linearizable-set"], 1, both);
}

#[test]
fn writes_that_nothing_read_later_are_counted() {
    let failed_read = edn("1 invoke read nil; 1 fail read nil; 1 invoke read nil; 1 info read nil");
    let concurrent = edn("1 invoke read nil; 0 invoke add 1; 0 ok add 1; 1 ok read []");
    for (model, text, count) in [
        ("register", sequential("write 1; read nil -> 1; write 2; read nil -> 2"), 0),
        ("register", sequential("write 1; write 2; read nil -> 2"), 1),
        ("register", sequential("write 1; write 2") + &failed_read, 2),
        ("register", sequential("write [1 1]; write [2 1]; read [2 nil] -> [2 1]"), 1),
        ("cas-register", sequential("write 1; cas [1 2]"), 1),
        ("cas-register", sequential("write [nil 3] -> [1 3]; write [nil 4] -> [2 4]"), 1),
        ("kv", sequential("get [0 nil]; put [0 \"a\"]; append [0 \"b\"]"), 2),
        ("linearizable-set", sequential("read nil -> []; add 1; add 2") + &failed_read, 2),
        ("linearizable-set", concurrent, 1),
        ("linearizable-set", sequential("add 1; read nil -> [1]"), 0),
        ("mutex", sequential("acquire nil; release nil"), 1),
        ("fifo-queue", sequential("enqueue 1; enqueue 1; enqueue 2; dequeue nil -> 1"), 2),
        ("fifo-queue", sequential("enqueue 1; dequeue nil -> 1"), 0),
    ] {
        let counts = if count > 0 { format!(r#""unread_write":{count}"#) } else { String::new() };
        let json = format!(r#""not_checked":{{{counts}}}"#);
        expect_of("unread", &text, &["--model", model, "--json"], 0, &json);
    }
    expect_of("unread", &sequential("write 1"), &[], 0, "not checked  acknowledged writes");
}

#[test]
fn a_register_can_start_at_a_value() {
    let text = sequential("read nil -> 0; write 5; write 0");
    expect_of("initial", &text, &[], 1, "if the register starts at 0, pass --initial 0");
    expect_of("initial", &text, &["--initial", "0"], 0, "PASS");
    expect_of("initial", &text, &["--initial", "-1"], 1, "garbage read");
    expect_of(
        "initial",
        &sequential("add 1"),
        &["--model", "linearizable-set", "--initial", "0"],
        4,
        "only to plain registers",
    );
}

#[test]
fn fail_has_one_meaning_in_all_formats() {
    let as_edn = sequential("write 1") + &edn("1 invoke cas [1 2]; 1 fail cas [1 2]");
    let as_text =
        "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:cas\t[1 2]\n1\t:fail\t:cas\t[1 2]";
    for text in [&as_edn[..], as_text] {
        expect_of("fail", text, &[], 0, "1 failed");
        expect_of("fail", text, &["--fail", "mismatch"], 1, "cas 1 to 2 by c1");
    }
    expect_of("fail", &format!("{as_text}\t:node-down"), &["--fail", "mismatch"], 0, "PASS");
    expect_of(
        "fail",
        &format!("{as_text}\t:did-not-succeed"),
        &["--fail", "mismatch"],
        1,
        "BROKEN",
    );
}

/// One operation of a random history.
#[derive(Clone, Copy, Debug)]
struct Operation {
    is_change: bool,
    value: u64,
    call: u64,
    /// `None` if the outcome is unknown.
    returned: Option<u64>,
}

/// A minimal reference implementation of the models.
#[derive(Clone, Default)]
struct Reference {
    values: VecDeque<u64>,
    version: u64,
}

impl Reference {
    /// Applies an operation; returns its name, its input and its result.
    fn apply(&mut self, model: Model, operation: Operation) -> (&'static str, String, String) {
        let (value, nil) = (operation.value.to_string(), || "nil".to_owned());
        let shown = |value: Option<u64>| value.map_or_else(nil, |value| value.to_string());
        match (model, operation.is_change) {
            (Model::LinearizableSet | Model::FifoQueue, true) => {
                self.values.push_back(operation.value);
                (
                    if model == Model::LinearizableSet { "add" } else { "enqueue" },
                    value.clone(),
                    value,
                )
            }
            (Model::LinearizableSet, false) => (
                "read",
                nil(),
                format!("{:?}", self.values.iter().collect::<BTreeSet<_>>()).replace('{', "#{"),
            ),
            (Model::FifoQueue, false) => ("dequeue", nil(), shown(self.values.pop_front())),
            (_, true) => {
                (self.values, self.version) = ([operation.value].into(), self.version + 1);
                ("write", format!("[nil {value}]"), format!("[{} {value}]", self.version))
            }
            (_, false) => (
                "read",
                "[nil nil]".to_owned(),
                format!("[{} {}]", self.version, shown(self.values.front().copied())),
            ),
        }
    }
}

/// Returns whether some linearization of the operations in `left` produces their results.
fn has_order(model: Model, state: &Reference, left: &[(Operation, String)]) -> bool {
    let Some(first_return) = left.iter().filter_map(|(it, _)| it.returned).min() else {
        return true;
    };
    (0..left.len()).filter(|next| left[*next].0.call < first_return).any(|next| {
        let (mut state, mut rest) = (state.clone(), left.to_vec());
        let (operation, result) = rest.remove(next);
        let fits = state.apply(model, operation).2 == result || operation.returned.is_none();
        fits && has_order(model, &state, &rest)
    })
}

/// Generates operations with their results, and their log. Each takes effect near its call interval but not always
/// inside it, so about half of the histories are legal.
fn random(model: Model, seed: u64) -> (Vec<(Operation, String)>, String) {
    let mut dice = Dice::new(seed);
    let (mut state, mut all, mut events) = (Reference::default(), Vec::new(), Vec::new());
    for process in 0..7 {
        // Timestamps are distinct, because the events of a log are totally ordered.
        let call = 100 * (2 * process + dice.below(6)) + process;
        let end = call + 100 * dice.below(5) + 50;
        let returned = (process == 0 || !dice.chance(15)).then_some(end);
        let value = if seed.is_multiple_of(2) { process } else { dice.below(3) };
        let operation = Operation { is_change: dice.chance(55), value, call, returned };
        let (name, input, result) = state.apply(model, operation);
        events.push((call, format!("{process} invoke {name} {input}")));
        events.extend(returned.map(|at| (at, format!("{process} ok {name} {result}"))));
        all.push((operation, result));
    }
    events.sort();
    (all, events.iter().map(|(_, event)| edn(event)).collect())
}

#[test]
fn verdicts_match_brute_force() {
    for model in [Model::LinearizableSet, Model::FifoQueue, Model::Register] {
        let mut legal = 0;
        for seed in 0..1_500 {
            let (operations, text) = random(model, seed);
            let settings = Settings { model: Some(model), ..Settings::default() };
            let bytes = Box::new(std::io::Cursor::new(text.clone()));
            let log = open_from("random", bytes, None, Limits::default(), &settings)
                .expect("the history parses");
            let is_legal = has_order(model, &Reference::default(), &operations);
            let is_read = operations.iter().any(|(it, _)| !it.is_change && it.returned.is_some());
            let passed =
                if model == Model::LinearizableSet && !is_read { "unknown" } else { "legal" };
            let verdict = mettle_check::check(&log, &Options::default()).verdict;
            assert_eq!(
                verdict.name(),
                if is_legal { passed } else { "broken" },
                "{verdict:?}\n{text}"
            );
            legal += u32::from(is_legal);
        }
        assert!((150..1_400).contains(&legal), "{model:?}: {legal} are legal");
    }
}

#[test]
fn a_name_with_two_meanings_gives_no_verdict_where_they_differ() {
    let [ordered, reordered] = ["1; dequeue nil -> 2", "2; dequeue nil -> 1"].map(|rest| {
        sequential(&format!("enqueue 1; enqueue 2; dequeue nil -> {rest}; drain nil -> []"))
    });
    expect_of("two-meanings", &ordered, &["--model", "queue"], 0, "PASS");
    expect_of(
        "two-meanings",
        &reordered,
        &["--model", "queue"],
        4,
        "--model total-queue, or --model fifo-queue",
    );
    expect_of("two-meanings", &reordered, &["--model", "total-queue"], 0, "(model queue)");
    // Two reads during both adds see them in opposite orders.
    let forked = edn(
        "0 invoke add 1; 1 invoke add 2; 2 invoke read nil; 3 invoke read nil; 2 ok read [1]; 3 ok read [2]; \
                      0 ok add 1; 1 ok add 2; 2 invoke read nil; 2 ok read [1 2]",
    );
    expect_of(
        "two-meanings",
        &forked,
        &["--model", "set"],
        4,
        "--model set-full, or --model linearizable-set",
    );
}
