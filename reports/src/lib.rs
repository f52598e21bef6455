//! Reports: a verdict turned into what people and machines read.
//!
//! | room | gives | read by |
//! |---|---|---|
//! | [`verdict`] | `verdict.json`, equal bytes for equal seeds | `replay`, `sweep` |
//! | [`guarantees`] | what the verdict rests on, with counts | people who distrust a pass |
//! | [`summary`] | the one-line object of `run --json` | other programs |
//! | [`text`] | the page on the terminal | people in a hurry |
//! | [`html`] | `index.html`, self-contained | people who want to see what happened |
//!
//! Nothing here knows how a run was made: all comes in as plain values.

pub mod checks;
pub mod commands;
#[cfg(test)]
mod fixture;
pub mod guarantees;
pub mod html;
pub mod summary;
pub mod text;
pub mod timeline;
pub mod verdict;
