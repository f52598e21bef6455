//! Stores data in released types that have no field or variant for it, and cannot gain one.
//!
//! No other module knows these encodings, and no file or report shows them.

mod chances;
mod edge_cases;
mod named_action;
