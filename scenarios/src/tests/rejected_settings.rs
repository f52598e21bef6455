//! Tests for a swarm that has no possible fault, and for a `pending` limit above its maximum.

use expect_test::expect;

use super::PROBES;
use super::diagnostics::refused;
use crate::parse;

fn loads(body: &str) -> bool {
    super::strictly(parse("x", "x", &format!("title = 't'\nwhy = 'w'\n{body}"), &PROBES)).is_ok()
}

#[test]
fn a_swarm_needs_a_fault_that_some_cluster_allows() {
    refused(
        "[cluster]\nmembers = 1\n[swarm]\nonly = [\"partition\"]",
        expect![[r#"
            scenarios/x.toml:6:8: [swarm] allows no fault that is possible at cluster size 1
              6 | only = ["partition"]
                |        ^^^^^^^^^^^^^
              remedy: raise `members` in [cluster], or allow more faults in [swarm]
        "#]],
    );
    assert!(loads("[cluster]\nmembers = [1, 3]\n[swarm]\nonly = ['partition']"));
    assert!(loads("[cluster]\nmembers = 1\n[swarm]\nonly = ['partition', 'kill']"));
    assert!(loads("[cluster]\nmembers = 1\n[swarm]\nonly = ['partition']\nfaults = 0"));
}

#[test]
fn the_pending_limit_cannot_exceed_one_second() {
    refused(
        "[cluster]\n[service]\npending = \"1001ms\"",
        expect![[r#"
            scenarios/x.toml:5:11: `pending` exceeds its maximum of 1s
              5 | pending = "1001ms"
                |           ^^^^^^^^
              remedy: write 1s or less; a slower response after an election is a server bug
        "#]],
    );
    assert!(loads("[cluster]\n[service]\npending = '1s'"));
}
