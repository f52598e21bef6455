//! Generates `docs/reference/faults.md` from the fault catalog.

use std::fmt::Write as _;

use crate::kinds::window::WINDOWS;

use super::{Group, Kind, MemberState, Trigger, all};

const HEAD: &str = "\
# Faults

<!-- Generated from the declared actions: UPDATE_EXPECT=1 cargo test -p mettle-cluster -->

This page lists the faults that a [scenario](../scenarios.md) can inject with `[[fault]]`. `cargo sim faults` prints the
same list.

Every fault needs a `kind`, and accepts these keys:

| key | meaning |
|---|---|
| `target` | The affected members: a group, the members of two groups together as `[\"struck\", \"leader\"]`, or a link as `{ from = \"leader\", to = \"follower\" }`. So a `partition` of `[\"m1\", \"m2\"]` cuts both from the rest, and one of `{ from = \"m1\", to = \"m2\" }` cuts them from each other. |
| `at` | The start time, or a range of times, from the start of the run. With `after`, the time at which the fault starts to wait. Default: a random time during the traffic, or 0 with `after`. |
| `after`, `delay` | The trigger that the fault waits for, and the delay between the trigger and the fault. |
| `nth` | Which occurrence of the trigger the fault waits for: a number, range or list. Default: 1. |
| `for` | The duration. |
| `every`, `times` | The interval between the starts of a repeating fault, and the maximum number of starts. |
| `then` | Follow-up steps, each a `[[fault.then]]`. A step without `after` starts when the previous step ends. A step with `after` waits for its trigger from the start of the previous step. |
| `name` | A name that another fault can wait for, with `after_fault = \"NAME\"` or `after = \"fault:NAME\"`. |
| `id` | The number that keys the fault's random choices. `cargo sim shrink` writes it so that a scenario makes the same choices as its plan. Either all faults in a file have one, or none does. |
";

/// Returns the reference page as Markdown.
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    let groups = ["m1", "m2"].into_iter().chain(Group::WORDS).map(code).collect::<Vec<_>>();
    let triggers = Trigger::WORDS.into_iter().map(code).collect::<Vec<_>>();
    write!(
        page,
        "\nGroups: {}. `struck` means the members that the previous step, or the awaited fault, affected. \
        Outside `[[fault.then]]`, it also means the member that raised the trigger. `kill`, `pause` and \
        `isolate` also accept `proxy` and `cache`, the processes of the proxy and of a cache client.\n\n\
        Triggers: {}.\n\n\
        A fault that corrupts or deletes durable data counts against the *fault budget*: at most a minority of the \
        members may have damaged data at a time. A fault that would exceed the budget is skipped and counted, unless \
        the scenario sets `unrestricted = true`. A member counts as damaged until it has replaced the affected files \
        and caught up.\n",
        groups.join(", "),
        triggers.join(", "),
    )
    .expect("writing to a String cannot fail");
    page.push_str("\nA `state:` trigger fires when a member enters the state.\n\n| state | the member … |\n|---|---|\n");
    page.extend(MemberState::ALL.map(|(_, word, about)| format!("| `{word}` | {about} |\n")));
    let mut family_before = "";
    for (family, kind) in all() {
        if family.name != family_before {
            let about = if family.name == "maintenance" { MAINTENANCE } else { "" };
            write!(page, "\n## {}\n\n{about}{TABLE}", family.name)
                .expect("writing to a String cannot fail");
            family_before = family.name;
        }
        page.push_str(&row(kind));
    }
    page.push_str(WINDOWS_HEAD);
    page.extend(WINDOWS.iter().map(|it| {
        let conflicts = it.conflicts.iter().copied().map(code).collect::<Vec<_>>().join(", ");
        format!("| `{}` | {} | `{}` | {conflicts} |\n", it.name, it.about, it.probe)
    }));
    page
}

const WINDOWS_HEAD: &str = "
## Windows

A window is a place where the server acts on what it read before a wait, or gives up on a call that may yet succeed. \
`hold_window` keeps the tasks in it waiting. In a `during_` window it makes their calls time out instead, and delays \
the commit until the conflicting request is sent. The conflicts `policy`, `lock` and `proxy` need `access = true`.

| window | what has just happened | probe | conflicts that reach it |
|---|---|---|---|
";

const MAINTENANCE: &str = "These actions combine with all faults and workloads. One that may lose writes starts a new \
[epoch](../contributing/simulating-mettled.md#epochs).\n\n";

const TABLE: &str = "\
| fault | description | parameters and defaults | default target | default duration | counts as effective if |
|---|---|---|---|---|---|
";

fn code(word: &str) -> String {
    format!("`{word}`")
}

fn row(kind: &Kind) -> String {
    let keys = kind.keys().into_iter().map(|(key, default)| format!("`{key} = {default}`"));
    let mut aimed = vec![code(&kind.usual_target.to_string())];
    let targets = kind.targets;
    aimed.extend(targets.takes_links.then(|| "accepts a link".to_owned()));
    aimed.extend(targets.strikes_stopped.then(|| "may be a stopped member".to_owned()));
    let least = targets.needs_members.max(if targets.needs_peers { 2 } else { 1 });
    aimed.extend((least > 1).then(|| format!("needs at least {least} members")));
    let damages = if kind.damages { " Counts against the fault budget." } else { "" };
    format!(
        "| {} | {}{damages} | {} | {} | {} | {} |\n",
        code(kind.word),
        kind.about,
        keys.collect::<Vec<_>>().join(", "),
        aimed.join("; "),
        kind.lasts_in_words(),
        kind.effect,
    )
}
