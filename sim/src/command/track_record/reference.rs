//! What a person needs to catch a bug: the stories of `scenarios/planted/by-hand/`, beside what `shrink` leaves.

use std::fmt::Write as _;

use mettle_scenarios::planted::Bug;

use super::super::chosen::one_scenario;
use super::super::kept_plans::{Size, kept};
use crate::planner;

/// The part of the page. It is made from the files alone, so it needs no measurement.
pub(super) fn beside_a_person() -> String {
    let mut text = "## Beside a person\n\n\
         [These stories](by-hand) were written from the sites of their bugs, each as small as its author could make it. \
         They are younger than `shrink`.\n\
         Beside each stands the kept plan, which `shrink` made. A size is faults + operations.\n\n\
         | bug | by hand | shrunk |\n|---|--:|--:|\n"
        .to_owned();
    for bug in Bug::all() {
        let Ok((_, story)) = one_scenario(&format!("planted/by-hand/{bug}")) else { continue };
        let Ok(shrunk) = kept(bug) else { continue };
        let (by_hand, shrunk) = (Size::of(&planner::plan(&story, 1, &[])), Size::of(&shrunk));
        let _ = writeln!(text, "| {bug} | {by_hand} | {shrunk} |");
    }
    text
}
