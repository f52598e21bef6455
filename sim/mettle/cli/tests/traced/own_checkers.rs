//! The generator and the checker of a system file.

use crate::project::{IDLE, PASS, Project, REPORT, shell};
use crate::support::{PTRACE, assert_has};

/// Doubles each number, except 5.
const CLIENT: &str = r#"while IFS=':,}' read _ id verb number _; do
    [ $verb = '"double"' ] && result=$((number == 5 ? 11 : 2 * number)) || result=null
    echo "{\"id\":$id,\"ok\":$result}"
done"#;
const NUMBERS: &str = r#"for number in $(seq $2); do echo "{\"double\":$number}"; done"#;
const NO_ODD_RESULT: &str = r#"id=$(sed -n 's/.*"ok".*"value":[0-9]*[13579],"id":\([0-9]*\).*/\1/p' /history.json)
[ -z "$id" ] && echo '{"valid":true}' || echo "{\"valid\":false,\"reason\":\"a double is odd: see $id\",\"ids\":[$id]}""#;

fn project(name: &str, generator: &str, checker: &str) -> Project {
    let keys = format!(
        "[clients]\nfinal = ['read']\ngenerator = ['sh', '-c', '''{generator}''', 'sh']\nchecker = ['sh', '-c', '''{checker} ''']"
    );
    Project::new(name, "faults = []", &[IDLE, &shell(&keys, CLIENT)])
}

#[test(needs(PTRACE), slow)]
fn generated_operations_are_judged_shrunk_and_replayed() {
    let project = project("own", NUMBERS, NO_ODD_RESULT);
    let parts =
        ["BROKEN: consistency\n", "a double is odd", "double 5 → 11", "to 0 faults, 1 operation,"];
    project.prints("sweep s.toml --seeds 0..1", 1, &parts);
    project.prints(&format!("replay {REPORT}/smallest"), 1, &["a double is odd"]);
    let entries = [r#""type":"invoke","f":"double","value":5"#, r#""node":"m1","final":true"#];
    assert_has(&project.report("history.json"), &entries);
}

#[test(needs(PTRACE))]
fn a_broken_generator_or_checker_leaves_no_verdict() {
    let passes = r#"echo '{"valid":true}'"#;
    for (name, generator, checker, code, part) in [
        ("own-passes", NUMBERS, passes, 0, PASS),
        ("own-short", "echo 1", passes, 4, "printed 1 lines, but its last argument asks for"),
        ("own-shape", "seq $2", passes, 4, "printed `1`: expected {\"VERB\": ARGUMENT}"),
        ("own-exit", "exit 2", passes, 4, "ended with exit status: 2"),
        ("own-crash", NUMBERS, "exit 1", 4, "the checker exited with code 1"),
        ("own-silent", NUMBERS, "true", 4, "the checker printed nothing"),
        ("own-chatty", NUMBERS, "echo fine", 4, "the checker printed `fine`"),
    ] {
        project(name, generator, checker).prints("run s.toml", code, &[part]);
    }
}
