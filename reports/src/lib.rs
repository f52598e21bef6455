//! Renders the verdict of a simulation run as terminal text, JSON and HTML.
//!
//! | module | output | used by |
//! |---|---|---|
//! | [`verdict`] | `verdict.json`, byte-identical for the same build and seed | `replay`, `sweep` |
//! | [`guarantees`] | the checks that ran, with their case counts | the terminal and HTML reports |
//! | [`summary`] | the one-line JSON object of `run --json` | scripts |
//! | [`text`] | the terminal report | `run` |
//! | [`sweep`] | failure groups, the coverage matrix and their page | `sweep`, the nightly run |
//! | [`program`] | `program.json`, the test that made a report | `cargo mettle`, `cargo sim` |
//! | [`html`] | `index.html`, a self-contained page | a browser |
//!
//! This crate does not depend on the simulator: all input arrives as plain values.

mod checked;
pub mod checks;
pub mod commands;
#[doc(hidden)]
pub mod excerpt;
#[doc(hidden)]
pub mod fatal_message;
#[cfg(test)]
mod fixture;
pub mod guarantees;
pub mod html;
pub mod program;
pub mod summary;
pub mod sweep;
pub mod text;
pub mod timeline;
mod untested;
pub mod verdict;

/// Percent-encodes a path, so that a link cannot read it as a scheme or a fragment.
pub fn url_path(path: &std::path::Path) -> String {
    use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_');
    percent_encode(path.as_os_str().as_encoded_bytes(), RESERVED).to_string()
}
