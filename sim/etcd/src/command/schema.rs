//! `schema`: prints the JSON Schema of scenario files.

use crate::console::Console;

/// Prints the schema.
pub(crate) fn schema(console: Console) {
    console.text(&mettle_scenarios::schema());
}
