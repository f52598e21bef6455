//! What a new scenario file holds: one fault, and the words that most stories need.

/// Where the template names the schema of scenario files.
const SCHEMA: &str = "{{schema}}";

const TEMPLATE: &str = r#"#:schema {{schema}}
title = "A follower is cut off"
why = "The others go on, and the follower catches up: no acknowledged write is lost."

[cluster]
members = 3                       # 1, 3 or 5

[traffic]
duration = "30s"                  # clients work, and faults come, for so long
clients = 4                       # a number, a range such as "1..40", or a list such as [1, 4, 16]

[[fault]]                         # `cargo sim faults` prints every kind with its keys
kind = "partition"
target = "follower"               # or "leader", "any", "m2", …
at = "5s..10s"                    # each seed draws a time between
for = "3s..8s"

# [[fault.then]]                  # a step of the same fault, when the step before is over
# kind = "power_loss"
# target = "struck"               # whom the step before struck
# for = "1s..3s"

# [[fault]]                       # another fault, which waits for something
# kind = "slow_disk"
# target = "leader"
# after = "leader_elected"
# for = "5s"
# factor = [5, 20, 80]            # numbers are drawn as well
"#;

/// The text of a new scenario whose folder lies `depth` folders below that of all scenarios.
pub fn template(depth: usize) -> String {
    crate::invocation::adapt(TEMPLATE).replace(SCHEMA, &("../".repeat(depth) + "schema.json"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse;

    #[test]
    fn a_new_scenario_can_be_run_as_it_is_and_with_all_that_it_suggests() {
        let text = template(1);
        assert!(text.starts_with("#:schema ../schema.json\n"));
        assert_eq!(parse("new.toml", "new", &text, &[]).unwrap().faults.len(), 1);
        let whole = text.replace("\n# ", "\n");
        assert_eq!(parse("new.toml", "new", &whole, &[]).unwrap().faults.len(), 2);
    }
}
