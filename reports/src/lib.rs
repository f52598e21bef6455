//! Renders the verdict of a simulation run as terminal text, JSON and HTML.
//!
//! | module | output | used by |
//! |---|---|---|
//! | [`verdict`] | `verdict.json`, byte-identical for the same build and seed | `replay`, `sweep` |
//! | [`story`], [`excerpt`] | the events and the output that explain a finding | both harnesses |
//! | [`view`] | the verdict as a reader sees it | every command, and the page |
//! | [`guarantees`] | the checks that ran, with their case counts | the view, and the page |
//! | [`summary`] | the further fields of `run --json` | scripts |
//! | [`sweep`] | failure groups, the coverage matrix and their page | `sweep`, the nightly run |
//! | [`program`] | `program.json`, the test that made a report | `cargo mettle`, `cargo sim` |
//! | [`html`] | `index.html`, a self-contained page | a browser |
//!
//! This crate does not depend on the simulator: all input arrives as plain values.

pub mod checks;
pub mod commands;
#[doc(hidden)]
pub mod excerpt;

#[cfg(test)]
mod fixture;
pub mod guarantees;
pub mod html;
mod names;
pub mod program;
pub mod story;
pub mod summary;
pub mod sweep;

pub mod timeline;
mod untested;
pub mod verdict;
pub mod view;

/// Percent-encodes a path, so that a link cannot read it as a scheme or a fragment.
pub fn url_path(path: &std::path::Path) -> String {
    use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_');
    percent_encode(path.as_os_str().as_encoded_bytes(), RESERVED).to_string()
}
