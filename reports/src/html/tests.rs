//! Tests that the HTML report is self-contained, embeds its data intact, and assigns clients to lanes correctly.

use mettle_checker::display::row::{Row, of_history, of_record};
use mettle_checker::history::{PutRequest, Record, Request, RpcError};
use mettle_page::lanes::assign;
use mettle_scenarios::fault::FAMILIES;

use super::{Details, PageAddition, learns, page};
use crate::commands::Commands;
use crate::fixture::{broken, history, plan};
use crate::timeline::{FaultSpan, Leadership, Timeline};

fn full_page() -> String {
    with(vec![(3, 4)])
}

fn held(name: &str) -> FaultSpan {
    let target = "m1 | m2 m3".to_owned();
    let (id, name) = (1, name.to_owned());
    FaultSpan { id, name, target, members: Vec::new(), sides: None, start_ns: 5, end_ns: None }
}

fn with(placed: Vec<(i64, u64)>) -> String {
    let timeline = Timeline {
        end_ns: 64_250_000_000,
        faults: ["partition", "pause", "power_loss", "meteor"].map(held).into(),
        leaders: vec![Leadership { at_ns: 3, term: 2, member: 1 }],
        placed,
        ..Timeline::default()
    };
    let commands = Commands { again: "cargo sim run x.json".to_owned(), ..Commands::default() };
    page(&plan(), &history(), &broken(), &timeline, &commands, &Details::default())
}

#[test]
fn an_unknown_write_is_shown_where_the_checker_placed_it() {
    let (placed, nowhere) = (full_page(), with(Vec::new()));
    let differ = placed.lines().zip(nowhere.lines()).filter(|(one, other)| one != other);
    let differ: Vec<(&str, &str)> = differ.collect();
    assert!(!differ.is_empty() && placed.lines().count() == nowhere.lines().count());
    assert!(differ.iter().all(|(one, other)| one.len() >= other.len()), "{differ:?}");
}

#[test]
fn the_page_needs_nothing_from_outside() {
    let page = full_page();
    for outside in ["http://", "https://", "src=", "@import", "url(", "<link", "fetch(", "import("]
    {
        assert!(!page.contains(outside), "{outside}");
    }
    assert!(!page.contains("{{"), "a template placeholder was not filled in");
}

fn data(page: &str) -> serde_json::Value {
    let (_, data) = page.split_once("id=\"run\">").unwrap();
    let (data, _) = data.split_once("</script>").unwrap();
    serde_json::from_str(data).unwrap()
}

#[test]
fn a_fault_has_the_family_of_the_table_and_another_name_has_none() {
    let shown = data(&full_page());
    let shown = ["family", "meanwhile"].map(|key| {
        let faults = shown["faults"].as_array().unwrap().iter();
        faults.map(|fault| fault[key].as_str().unwrap_or("null").to_owned()).collect::<Vec<_>>()
    });
    assert_eq!(shown[0], ["network", "process", "process", "null"]);
    assert_eq!(shown[1], ["running", "frozen", "down", "running"]);
}

#[test]
fn every_family_has_a_colour() {
    let page = full_page();
    for family in FAMILIES {
        let (style, ink) = (format!("--{}: #", family.name), format!("\"{}\", ", family.name));
        assert!(page.matches(&style).count() == 2 && page.contains(&ink), "{}", family.name);
    }
}

#[test]
fn the_data_survives_hostile_values() {
    let data = data(&full_page());
    assert_eq!(data["records"]["id"].as_array().unwrap().len(), 5);
    assert_eq!(data["records"]["words"][0], "put /a=</script>");
    assert_eq!(data["violation"], 31_000_000);
    assert_eq!(data["faults"][0]["end"], serde_json::Value::Null);
    assert_eq!(data["run"]["leaders"][0]["term"], 2);
    assert_eq!(data["run"]["probes"]["snapshot sent"], 1);
}

#[test]
fn later_results_are_embedded_in_the_page() {
    let page = full_page();
    assert!(page.contains("id=\"why\">null</script>"));
    let once = learns(&page, PageAddition::Why, &"</script> one").unwrap();
    let twice = learns(&once, PageAddition::Why, &"two").unwrap();
    let both = learns(&twice, PageAddition::Shrunk, &3).unwrap();
    assert!(once.contains("id=\"why\">\"\\u003c/script> one\"</script>"));
    assert!(both.contains("id=\"why\">\"two\"</script>"));
    assert_eq!(both.replace("\"two\"", "null").replace(">3<", ">null<"), page);
    assert_eq!(learns("no page", PageAddition::Why, &1), None);
}

#[test]
fn a_client_keeps_its_lane_when_an_unknown_outcome_ends_its_process() {
    let (lanes, of) = assign(&of_history(&history(), &[]), 1_000_000_000);
    let names: Vec<&str> = lanes.iter().map(|lane| lane.name.as_str()).collect();
    assert_eq!(names, ["c1", "c2 c3"]);
    assert_eq!(lanes[1].processes, [2, 3]);
    assert_eq!(of[&3], 1);
}

#[test]
fn processes_at_the_same_time_never_share_a_lane() {
    let put = Request::Put(PutRequest::default());
    let lost = || RpcError { code: "Unavailable".to_owned(), message: String::new() };
    let records: Vec<Record> = (0..60)
        .map(|number| {
            let call_ns = number / 3 * 10;
            Record::called(number, number, 1, call_ns, put.clone()).unknown(lost())
        })
        .collect();
    let rows: Vec<_> = records.iter().map(|record| of_record(record, None)).collect();
    let (lanes, _) = assign(&rows, 0);
    assert_eq!(lanes.len(), 3);
    assert!(lanes.iter().all(|lane| lane.processes.len() == 20));
}

#[test]
fn short_lived_clients_share_lanes_if_there_are_many() {
    let names = |short_lived: u64| {
        let put = of_record(&history().records[0], None);
        let row = |process, call, returned| Row { process, call, returned, ..put.clone() };
        // Each overlaps the next one.
        let brief = (1..=short_lived).map(|it| row(it, 10 * it, Some(10 * it + 15)));
        let rows: Vec<_> = brief.chain([row(99, 0, Some(400))]).collect();
        assign(&rows, 0).0.into_iter().map(|lane| lane.name).collect::<Vec<_>>()
    };
    assert_eq!(names(3), ["c1", "c2", "c3", "c99"]);
    assert_eq!(names(61), ["c99", "31 clients", "30 clients"]);
}

#[test]
fn annotations_and_unchecked_periods_reach_the_page() {
    let mut verdict = broken();
    verdict.notes.push(crate::fixture::not_checked());
    verdict.notes[0].records = vec![2, 5];
    let login =
        super::Annotation::new(crate::timeline::Topic::Login, Some(2), 5..9, "</script>".into());
    let page = super::page(
        &plan(),
        &history(),
        &verdict,
        &Timeline::default(),
        &Commands::default(),
        &Details { annotations: vec![login], ..Details::default() },
    );
    let run = &data(&page)["run"];
    assert_eq!(run["annotations"][0]["text"], "</script>");
    assert_eq!(run["unchecked"], serde_json::json!([2, 5]));
    assert_eq!(
        data(&page)["view"]["summary"][1],
        serde_json::json!(["not checked", verdict.notes[0].reason])
    );
}

#[test]
fn the_page_opens_on_the_calls_before_a_finding_after_the_history() {
    let (mut verdict, words) = (broken(), "tester→proxy call 1 Watch".to_owned());
    verdict.findings[0].at_ns = Some(30_000_000);
    let call =
        super::Annotation::new(super::Topic::Call, None, 20_000_000..20_000_000, words.clone());
    verdict.course =
        vec![crate::verdict::TimelineEvent { at_ns: call.from_ns, words, record: None }];
    let (timeline, commands) = (Timeline::default(), Commands::default());
    let page = super::page(
        &plan(),
        &history(),
        &verdict,
        &timeline,
        &commands,
        &Details { annotations: vec![call], ..Details::default() },
    );
    let run = &data(&page)["run"];
    assert_eq!(run["focus_ns"], serde_json::json!({ "start": 18_000_000, "end": 32_000_000 }));
    assert_eq!(run["courses"][&verdict.findings[0].checker][0]["words"], verdict.course[0].words);
}
