//! The library behind `mettle-check`: reads histories in several formats, checks them, renders HTML timelines, and
//! exports to the report format of etcd's robustness tests.
//!
//! [`mettle_checker`] checks etcd histories. [`log`] checks Jepsen-style logs against a sequential model, using
//! [`mettle_search`]. [`mettle_page`] renders the HTML.

mod edn;
pub mod export;
pub mod import;
mod judge;
pub mod log;
pub mod page;
mod page_budget;
pub mod rows;
pub mod view;

pub use judge::{check, judge};
