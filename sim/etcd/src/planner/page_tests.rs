//! Tests of the output of `plan`.

use mettle_scenarios::parse;

use crate::planner;
use mettle_sweep::command::plan::{LISTED_MOST, page};

/// Returns the output lines below the heading, for a scenario with these TOML tables.
fn lines(tables: &str) -> Vec<String> {
    let text = format!("title = 't'\nwhy = 'w'\n[cluster]\n{tables}");
    let scenario = parse("x", "faults/x", &text, &[]).unwrap();
    let page = page(&planner::plan(&scenario, 1, &[]));
    page.lines().skip(1).map(|line| line.trim().to_owned()).collect()
}

#[test]
fn each_fault_has_a_line() {
    let tables = "[[fault]]\nkind = 'slow_disk'\nat = '2s'\nfor = '5s'\nfactor = 7\n\
        [[fault.then]]\nkind = 'kill'\ntarget = 'struck'\nafter = 'leader_elected'\nfor = '1s'\n";
    assert_eq!(
        lines(tables),
        [
            "2.000 s  slow_disk of any for 5s: factor 7",
            "then  kill of struck for 1s, after leader_elected"
        ]
    );
}

#[test]
fn a_fault_is_listed_after_the_fault_that_it_waits_for() {
    let tables = "[[fault]]\nkind = 'isolate'\ntarget = 'm1'\nafter = 'fault:slow'\ndelay = '2s'\nfor = '1s'\n\
        [[fault]]\nkind = 'kill'\ntarget = 'm2'\nafter = 'fault:slow'\nfor = '1s'\n\
        [[fault]]\nkind = 'slow_disk'\nname = 'slow'\nat = '6s'\nfor = '5s'\nfactor = 7\n";
    assert_eq!(
        lines(tables),
        [
            "6.000 s  slow_disk of any for 5s, called slow: factor 7",
            "from 6.000 s  kill of m2 for 1s, after fault:slow",
            "from 8.000 s  isolate of m1 for 1s, after fault:slow, delay 2s"
        ]
    );
}

#[test]
fn a_fault_waits_for_the_next_repeat() {
    let tables = "[[fault]]\nkind = 'isolate'\ntarget = 'm1'\nat = '4s'\nafter = 'fault:down'\nfor = '1s'\n\
        [[fault]]\nkind = 'kill'\ntarget = 'm2'\nname = 'down'\nat = '2s'\nfor = '1s'\n\
        every = '5s'\ntimes = 2\n";
    assert_eq!(
        lines(tables),
        [
            "2.000 s  kill of m2 for 1s, called down",
            "7.000 s  kill of m2 for 1s, called down",
            "from 7.000 s  isolate of m1 for 1s, after fault:down"
        ]
    );
}

#[test]
fn a_step_listed_apart_names_its_predecessor() {
    let tables = "[[fault]]\nkind = 'isolate'\ntarget = 'm1'\nat = '2s'\nfor = '5s'\n\
        [[fault.then]]\nkind = 'kill'\ntarget = 'struck'\ndelay = '1s'\nfor = '1s'\n\
        [[fault]]\nkind = 'kill'\ntarget = 'm2'\nat = '4s'\nfor = '1s'\n";
    assert_eq!(
        lines(tables),
        [
            "2.000 s  isolate of m1 for 5s",
            "4.000 s  kill of m2 for 1s",
            "from 8.000 s  kill of struck for 1s, follows isolate, delay 1s"
        ]
    );
}

#[test]
fn operations_and_watches_have_lines_in_the_order_of_time() {
    let tables = "[[operation]]\nat = '3s'\nmember = 2\nrange = { key = 'a' }\n\
        [[watch]]\nat = '2s'\nwatch = { request = { key = 'a' } }\n";
    assert_eq!(
        lines(tables),
        [
            "no faults",
            r#"2.000 s  watcher 0 at m1: {"request":{"key":"a"}}"#,
            r#"3.000 s  operation 1.1 at m2: range {"key":"a"}"#
        ]
    );
}

#[test]
fn operations_beyond_twenty_are_counted() {
    let operation = "[[operation]]\nat = '3s'\nrange = { key = 'a' }\n";
    let twenty = lines(&operation.repeat(LISTED_MOST));
    assert!(twenty.last().unwrap().contains("operation 1.20 "), "{twenty:?}");
    let more = lines(&operation.repeat(LISTED_MOST + 3));
    assert_eq!(more[..twenty.len()], twenty[..]);
    assert_eq!(more[twenty.len()..], ["and 3 more; --json prints all"]);
}
