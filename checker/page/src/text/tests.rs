//! Tests of what a verdict says, and in which order.

use super::*;

fn failure() -> VerdictView {
    let finding = |check, reason: &str| {
        Finding::new(Status::Broken, check, reason.to_owned()).with_stated_anomaly()
    };
    let cause = finding("raft.commit_durable", "m1 commits before its sync");
    let mut view = VerdictView::new(Status::Broken, "mine  seed 1".to_owned());
    view.findings = vec![
        finding("linearizability", "lost write: #4 was acknowledged, and is gone"),
        cause.clone(),
        finding("session", "stale read: one"),
        finding("session", "stale read: two"),
        Finding::new(Status::Unknown, "floor", "too little".to_owned()),
    ];
    view.cause = Some(cause);
    view.story = vec![TimelineEvent::new(1_500_000_000, "power loss m1".to_owned())];
    view.output = vec![TimelineEvent::new(1_600_000_000, "m1 prints: \x1b[2Jerror".to_owned())];
    view.rows = vec![("report", "a b/index.html".to_owned())];
    view.more_rows = vec![("hash", "00".to_owned())];
    view.next = Some("mettle shrink 'a b'".to_owned());
    view
}

#[test]
fn a_failure_begins_with_what_a_client_saw_and_ends_with_one_command() {
    let expected = r"BROKEN: lost write (linearizability, after raft.commit_durable)
  mine  seed 1

  #4 was acknowledged, and is gone

    1.500000 s  power loss m1

  warnings and errors that the nodes printed
    1.600000 s  m1 prints: \u001b[2Jerror

  also         session ×2: stale read: one
  report       a b/index.html
  next         mettle shrink 'a b'";
    assert_eq!(failure().to_string(), expected);
}

#[test]
fn a_narrow_terminal_wraps_all_but_commands_and_paths() {
    let mut view = failure();
    view.rows.push(("not tested", "word ".repeat(40)));
    view.next = Some("mettle shrink ".repeat(9));
    let text = view.text(Layout { width: Some(64), is_verbose: true, is_styled: false });
    let long: Vec<&str> = text.lines().filter(|line| line.chars().count() > 64).collect();
    assert_eq!(long, [text.lines().last().unwrap()]);
    assert_eq!(text.matches("word").count(), 40);
    assert!(text.contains("  hash         00"));
}

#[test]
fn the_json_object_has_the_fields_of_each_finding() {
    let object = failure().json(&serde_json::json!({ "seed": 1 }));
    assert_eq!((&object["result"], &object["seed"]), (&"broken".into(), &1.into()));
    assert_eq!(object["findings"][0]["anomaly"], "lost write");
}
