//! Generates `docs/reference/guarantees.md`. `UPDATE_EXPECT=1` rewrites it.

mod promises;

use std::fmt::Write as _;

use mettle_checker::{GUARANTEES, epochs, service};
use mettle_reports::checks::{OF_ACCESS, OF_ACTIVITY, OF_EPOCHS, OF_RUN, meaning};
use mettle_scenarios::checks::{self, Anomaly};
use mettle_scenarios::planted::Bug;

const HEAD: &str = "\
# Guarantees

<!-- Generated from the declarations of the checks: UPDATE_EXPECT=1 cargo test -p mettle-observe -->

A failing run names one of these checks. The third column is the
[guarantee of etcd's API](https://etcd.io/docs/v3.5/learning/api_guarantees/) that the check serves; availability and
resource use are Mettle's own promises. The last column is a [planted bug](planted-bugs.md) that the check catches.

A *case* is an occasion on which a check could have failed. `examined` in `verdict.json` counts the cases of each check, and
a pass says nothing about a check without one.
";

const HISTORY: &str = "\
## Checks of a history

These use only what clients saw, so [`mettle-check`](../checker.md) applies them to any etcd. They apply within each
[epoch](../contributing/simulating-mettled.md#epochs), and the `epoch` checks apply across them.";

const ACCESS: &str = "## Authorization and locks

These have cases when the [access workload](../scenarios.md#workloads) runs.";

const AVAILABILITY: &str = "\
## Checks of availability

An *exemption* suspends these checks for some members, links or clients, during one interval and for one cause: a fault, a
directed test, or the restart of a member. A *steady window* begins five election timeouts after a quorum is free of
exemptions, and after any backlog has drained, for which it has twenty more. It covers that quorum, its read replicas, and
the clients of a proxy or a library. Each verdict reports the share of the run outside steady windows. The limits are the keys of
[`[service]`](scenario-keys.md#service).";

const RUN_TIME: &str = "\
## Checks during a simulation

These also see the members' Raft messages and the durable bytes of their disks, so they often report a bug before a client can
see it. Commands and the `check` field of `verdict.json` use the id. The fields `checker` and `examined` use a
long name, which commands accept too, and `mettle-sim list --checks` prints.";

/// Returns the API guarantee that a check covers.
fn guarantee(name: &str) -> &'static str {
    use Anomaly::*;
    match (checks::find(name).map(|check| check.anomaly), name) {
        (Some(LostWrite | Durability), _) | (_, epochs::DURABLE) => "durability",
        (Some(Lease), _) | (_, "lease" | "lease.keep_alive_pipelined") => "lease",
        (Some(Response), _) | (_, "header" | "refusal" | "hash_sensitive") => "API semantics",
        (Some(Leak), _) => "resource use",
        (Some(Unavailability), _) | (_, "no_panic" | "members_stay_up" | "converge") => {
            "availability"
        }
        (_, "serializable" | "session") => "serializable reads",
        (_, "assumptions" | "floor" | "examined") => "none: validates the run",
        _ if name.starts_with("service.") => "availability",
        _ if name.starts_with("auth.") => "authorization",
        _ if name.starts_with("lock.") => "locks and elections",
        _ if name.starts_with("watch.") => "watch",
        _ => "strict serializability",
    }
}

fn section(page: &mut String, head: &str, names: impl IntoIterator<Item = &'static str>) {
    write!(page, "\n{head}\n\n| id | what must hold | serves | catches |\n|---|---|---|---|\n")
        .unwrap();
    for name in names {
        let long = checks::in_verdict(name);
        // Prefer the bug that the fewest checks catch, since it is the most specific to this check.
        let bugs =
            Bug::all().filter(|bug| bug.test().is_none() && bug.checkers().contains(&&*long));
        let bug = bugs.min_by_key(|bug| bug.checkers().len());
        let bug = bug.map_or_else(String::new, |bug| format!("`{}`", bug.label()));
        writeln!(page, "| `{name}` | {} | {} | {bug} |", meaning(name).unwrap(), guarantee(name))
            .unwrap();
    }
}

#[test]
fn the_page_of_guarantees_is_current() {
    let mut page = HEAD.to_owned();
    let of_history = GUARANTEES.iter().map(|guarantee| guarantee.name);
    section(&mut page, HISTORY, of_history.chain(OF_EPOCHS.map(|(name, _)| name)));
    section(&mut page, ACCESS, OF_ACCESS.map(|(name, _)| name));
    section(&mut page, AVAILABILITY, service::RULES.map(|(name, _)| name));
    let of_run = OF_RUN.map(|(name, ..)| name).into_iter().chain(OF_ACTIVITY.map(|(name, _)| name));
    section(&mut page, "## Checks of a whole run", of_run);
    section(
        &mut page,
        RUN_TIME,
        checks::all().map(|check| check.id).filter(|id| !id.starts_with("example.")),
    );
    expect_test::expect_file!["../../../../../docs/reference/guarantees.md"].assert_eq(&page);
}

#[test]
fn planted_bugs_name_only_checks_that_exist() {
    for bug in Bug::all() {
        assert!(bug.checkers().iter().all(|name| meaning(name).is_some()), "{bug}");
    }
}
