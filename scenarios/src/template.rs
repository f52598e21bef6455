//! The template for a new scenario file: one fault, with the most common keys as comments.

/// The placeholder for the relative path to the schema.
const SCHEMA: &str = "{{schema}}";

const TEMPLATE: &str = r#"#:schema {{schema}}
title = "A follower is partitioned"
why = "The other members stay available, the follower catches up, and no acknowledged write is lost."

[cluster]
members = 3                       # 1 to 7

[traffic]
duration = "30s"                  # how long the workload and the faults last
clients = 4                       # a number, a range such as "1..40", or a list such as [1, 4, 16]

[[fault]]                         # `cargo sim faults` prints every kind with its keys
kind = "partition"
target = "follower"               # or "leader", "any", "m2", …
at = "5s..10s"                    # each seed draws a time from this range
for = "3s..8s"

# [[fault.then]]                  # a follow-up step, which starts when the previous one ends
# kind = "power_loss"
# target = "struck"               # the members that the previous step affected
# for = "1s..3s"

# [[fault]]                       # another fault, which waits for a trigger
# kind = "slow_disk"
# target = "leader"
# after = "leader_elected"
# for = "5s"
# factor = [5, 20, 80]            # each seed draws one of these
"#;

/// Returns the text of a new scenario file that is `depth` directories below the scenarios directory.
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
