//! Circles and arrows of small crates.

use super::*;

fn sources(files: &[(&str, &str)]) -> Vec<Source> {
    files
        .iter()
        .map(|(path, text)| Source { path: format!("house/src/{path}"), text: (*text).to_owned() })
        .collect()
}

/// What is found in a crate with these files and these floors.
fn found(floors: &str, files: &[(&str, &str)]) -> Vec<String> {
    let sources = sources(files);
    let mut findings = Vec::new();
    let layers: Vec<Vec<&str>> = floors.lines().map(|line| line.split(' ').collect()).collect();
    let listed = floors::listed(&format!("house = {layers:?}"), &mut findings);
    for layout in layout::crates(&sources) {
        let arrows = arrows(&layout).expect("the files can be parsed");
        let rooms = layout.rooms();
        findings.extend(circles(&layout.name, &rooms, &arrows));
        findings.extend(against(&layout.name, &listed["house"], &rooms, &arrows));
    }
    findings.iter().map(ToString::to_string).collect()
}

#[test]
fn a_house_in_order_has_no_finding() {
    let files = [
        ("lib.rs", "mod a; mod b; pub use b::B;"),
        ("a.rs", "use crate::B;"),
        ("b/mod.rs", "pub struct B;"),
    ];
    assert_eq!(found("lib\na\nb\n", &files), Vec::<String>::new());
}

#[test]
fn a_circle_between_rooms_is_found_with_what_ties_it() {
    let files = [
        ("lib.rs", ""),
        ("a.rs", "use crate::b::B;"),
        ("b/c.rs", "\nfn f(_: super::super::a::A) {}"),
    ];
    let said = found("lib\na\nb\n", &files);
    assert_eq!(
        said[0],
        "house: the rooms a, b import each other in a circle: a -> b (house/src/a.rs:1), b -> a \
         (house/src/b/c.rs:2)"
    );
    assert_eq!(said.len(), 2, "the circle and its arrow up: {said:?}");
}

#[test]
fn an_arrow_up_and_an_arrow_along_a_floor_are_found() {
    let files = [("lib.rs", ""), ("a.rs", ""), ("b.rs", "fn f() { crate::a::go() }")];
    let up = "house/src/b.rs:1: module `b` (layer 1) imports `a` (layer 2): move what both \
              need to a lower layer";
    assert_eq!(found("lib\na\nb\n", &files), [up]);
    assert_eq!(found("lib\na b\n", &files).len(), 1);
    assert!(found("lib\nb\na\n", &files).is_empty());
}

#[test]
fn rooms_and_floors_must_match() {
    let files = [("lib.rs", ""), ("a.rs", "")];
    assert_eq!(
        found("lib\nb\n", &files),
        [
            "ci/layers.toml: the module `a` of house has no layer",
            "ci/layers.toml: house has no module `b`"
        ]
    );
    assert_eq!(found("lib a\na\n", &files).len(), 1);
}

#[test]
fn macros_count_and_tests_do_not() {
    let files = [
        ("lib.rs", ""),
        (
            "a.rs",
            "fn f() { assert!(crate::b::go(), \"{}\", 1) }\n#[cfg(test)]\nmod tests { use crate::c::C; }",
        ),
        ("b.rs", "#[macro_export]\nmacro_rules! probe { () => {} }"),
        ("b/tests.rs", "use crate::a::A;"),
        ("c.rs", "use crate::probe;"),
    ];
    assert!(found("lib\na c\nb\n", &files).is_empty());
    assert_eq!(found("lib\na b c\n", &files).len(), 2);
}

#[test]
fn floors_are_printed_as_they_are_read() {
    let files =
        [("lib.rs", "pub use b::B;"), ("a.rs", "use crate::b::B;"), ("b.rs", ""), ("c.rs", "")];
    let (text, findings) = print(&sources(&files));
    assert_eq!(text, "\"house\" = [\n  [\"a\", \"lib\"],\n  [\"b\", \"c\"],\n]\n");
    assert!(findings.is_empty());
    assert!(found("a lib\nb c\n", &files).is_empty());
}

#[test]
fn a_module_of_another_crate_is_in_no_layer() {
    let files = [("lib.rs", "mod a; pub use other::net;"), ("a.rs", "use crate::net::Link;")];
    assert_eq!(found("a lib\n", &files), Vec::<String>::new());
}

#[test]
fn the_page_of_layers_is_current() {
    let table: floors::Table = toml::from_str(include_str!("../../../layers.toml")).unwrap();
    let mut page = "# Module layers\n\n\
        <!-- Generated from ci/layers.toml: UPDATE_EXPECT=1 cargo test -p mettle-ci -->\n\n\
        Each line is a layer of a crate's top-level modules, highest first. A module imports only from lower layers,\n\
        so there are no cycles. `cargo ci tidy` checks that.\n"
        .to_owned();
    for (name, layers) in table {
        let lines: Vec<String> = layers.iter().map(|layer| layer.join(" ")).collect();
        page += &["\n## ", &name, "\n\n```text\n", &lines.join("\n"), "\n```\n"].concat();
    }
    expect_test::expect_file!["../../../../docs/layers.md"].assert_eq(&page);
}
