//! Tests cycle detection on small example crates.

use super::*;

fn found(files: &[(&str, &str)]) -> Vec<String> {
    let source = |(path, text): &(&str, &str)| Source {
        path: format!("x/src/{path}"),
        text: (*text).to_owned(),
    };
    check(&files.iter().map(source).collect::<Vec<_>>()).iter().map(ToString::to_string).collect()
}

#[test]
fn a_cycle_is_reported_with_its_imports() {
    let files = [
        ("lib.rs", ""),
        ("a.rs", "use crate::b::B;"),
        ("b/c.rs", "\nfn f(_: super::super::a::A) {}"),
    ];
    let cycle = "x: the modules a, b import each other in a cycle: a -> b (x/src/a.rs:1), b -> a (x/src/b/c.rs:2)";
    assert_eq!(found(&files), [cycle]);
    assert!(found(&files[..2]).is_empty());
}

#[test]
fn a_re_export_counts_for_the_module_that_defines_it() {
    let lib = ("lib.rs", "mod a; mod b; pub use b::B; pub use other::net;");
    let a = ("a.rs", "use crate::B; use crate::net::Link;");
    assert!(found(&[lib, a, ("b.rs", "pub struct B;")]).is_empty());
    assert_eq!(found(&[lib, a, ("b.rs", "use crate::a::A;")]).len(), 1);
}

#[test]
fn macros_count_and_tests_do_not() {
    let (lib, a) = (("lib.rs", ""), ("a.rs", "fn f() { assert!(crate::b::go(), \"{}\", 1) }"));
    let tests = [
        ("b.rs", "#[cfg(test)]\nmod tests { use crate::a::A; }"),
        ("b/tests.rs", "use crate::a::A;"),
    ];
    assert!(found(&[lib, a, tests[0], tests[1]]).is_empty());
    assert_eq!(found(&[lib, a, ("b.rs", "use crate::a::A;")]).len(), 1);
}
