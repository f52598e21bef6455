//! Displays a history as an interactive HTML timeline or as a terminal table.
//!
//! | module | provides |
//! |---|---|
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

pub use page::{Fault, Finding, Meanwhile, Page, filled};
