//! Compares the sizes of saved plans with the model-written scenarios in `scenarios/planted/reference/`.

use std::fmt::Write as _;

use mettle_scenarios::planted::Bug;

use super::super::load::load;
use super::super::saved_plans::{Size, kept};
use crate::planner;

/// Returns the section that compares the sizes. It is generated from the files alone and needs no measurement.
pub(super) fn references_section() -> String {
    let mut text = "## Shrunk plans compared with reference scenarios\n\n\
        The [reference scenarios](../../scenarios/planted/reference) are model-written: each was written from the code \
        of its bug, to be as small as possible.\n\
        The table compares each with the bug's saved plan, which `shrink` produced. Sizes are faults + operations.\n\n\
         | bug | reference | shrunk |\n|---|--:|--:|\n"
        .to_owned();
    for bug in Bug::all() {
        let path = format!("scenarios/planted/reference/{bug}.toml");
        let Ok(story) = load(path.as_ref()) else { continue };
        let Ok(shrunk) = kept(bug) else { continue };
        let (reference, shrunk) = (Size::of(&planner::plan(&story, 1, &[])), Size::of(&shrunk));
        let _ = writeln!(text, "| {bug} | {reference} | {shrunk} |");
    }
    text
}
