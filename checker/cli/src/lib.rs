//! The program `mettle-check`: it reads histories of many formats, checks them, writes their pages, and exports
//! reports of etcd's robustness tests.
//!
//! [`mettle_checker`] checks histories of etcd. [`log`] checks Jepsen-style logs against a sequential model, with
//! [`mettle_search`]. The pages are [`mettle_page`].

mod edn;
pub mod export;
pub mod import;
mod judge;
pub mod log;
pub mod page;
mod page_budget;
pub mod rows;

pub use judge::{check, judge};
