//! Checks the rows about the matrix in `docs/reference/exclusions.md`. `mettle-cluster` generates the other rows.

use super::dimensions::NEEDS;

#[test]
fn the_page_of_exclusions_lists_the_empty_cells_of_the_matrix() {
    let page = include_str!("../../../docs/reference/exclusions.md");
    let rows: Vec<&str> = page.lines().filter(|row| row.starts_with("| matrix ")).collect();
    let expected =
        NEEDS.map(|([one, other], why)| format!("| matrix | `{one}` with `{other}` | {why} |"));
    assert_eq!(rows, expected);
}
