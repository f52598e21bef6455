//! Renders verdicts and histories: as text, as JSON, as JUnit XML and as an interactive HTML timeline.
//!
//! | module | provides |
//! |---|---|
//! | [`verdict`], [`text`] | the verdict as a reader sees it, and its text |
//! | [`junit`] | JUnit XML |
//! | [`lanes`] | the assignment of processes to timeline lanes, one per client |
//! | [`scene`] | the timeline's data, compact enough for 100,000 operations |
//! | [`table`] | a short table for the terminal |
//! | `page` | a self-contained HTML file with styles, scripts and data |
//!
//! `mettle-check --html` fills the page from a check's result. The simulator's reports add faults, leaders and seeds.

pub mod junit;
pub mod lanes;
mod page;
pub mod scene;
pub mod table;
pub mod text;
pub mod verdict;

pub use page::{Fault, Meanwhile, Page, filled};
