//! A swarm with nothing to draw and a loosened judge are refused.

use expect_test::expect;

use super::PROBES;
use super::refusals::refused;
use crate::parse;

fn loads(body: &str) -> bool {
    super::strictly(parse("x", "x", &format!("title = 't'\nwhy = 'w'\n{body}"), &PROBES)).is_ok()
}

#[test]
fn a_swarm_needs_a_fault_that_some_cluster_allows() {
    refused(
        "[cluster]\nmembers = 1\n[swarm]\nonly = [\"partition\"]",
        expect![[r#"
            scenarios/x.toml:6:8: no fault is left to be drawn in a cluster of 1
              6 | only = ["partition"]
                |        ^^^^^^^^^^^^^
              remedy: raise `members` in [cluster], or let other faults be drawn
        "#]],
    );
    assert!(loads("[cluster]\nmembers = [1, 3]\n[swarm]\nonly = ['partition']"));
    assert!(loads("[cluster]\nmembers = 1\n[swarm]\nonly = ['partition', 'kill']"));
    assert!(loads("[cluster]\nmembers = 1\n[swarm]\nonly = ['partition']\nfaults = 0"));
}

#[test]
fn the_bound_on_pending_writes_is_never_raised() {
    refused(
        "[cluster]\n[service]\npending = \"1001ms\"",
        expect![[r#"
            scenarios/x.toml:5:11: `pending` is above 1s, and this bound is never raised
              5 | pending = "1001ms"
                |           ^^^^^^^^
              remedy: write 1s or less, and make the server answer in time
        "#]],
    );
    assert!(loads("[cluster]\n[service]\npending = '1s'"));
}
