//! Decides whether a recorded history is legal under etcd's API guarantees.
//!
//! ```
//! use mettle_checker::{Options, check, history};
//! # let path = std::env::temp_dir().join("mettle-checker-doc.ndjson");
//! # let put = r#"{"id":1,"process":1,"op":"put","call_ns":1,"return_ns":2,"outcome":"ok",
//! #     "request":{"key":"a","value":"1"},"response":{"header":{"revision":2}}}"#;
//! # std::fs::write(&path, format!("{{\"version\":1}}\n{}\n", put.replace('\n', ""))).unwrap();
//! let history = history::read_file(&path, history::Limits::default())?;
//! let report = check(&history, &Options::default());
//! println!("{}", report.verdict.name());
//! # assert_eq!(report.verdict.name(), "legal");
//! # Ok::<(), history::ReadError>(())
//! ```
//!
//! The checker shares no code with the server under test. It checks the operations that clients
//! recorded ([`history`]) against its own model of etcd ([`model`]).

mod accepted;
pub mod access;
pub mod anomaly;
mod assumptions;
mod blame;
pub mod budget;
pub mod build;
mod case;
pub mod changes;
mod check;
mod cluster_settings;
pub mod context;
pub mod display;
mod early_expiry;
pub mod epochs;
mod fallback_search;
mod findings;
pub mod follow;
mod guarantees;
mod header;
pub mod history;
mod initial_store;
mod lease;
mod lease_timeline;
mod linearizability;
mod member_ids;
mod minimize;
pub mod model;
mod partly_checked;
mod rejection;
mod releases;
mod serializable;
pub mod service;
mod session;
mod skipped;
pub mod streams;
mod verdict;
mod watch;
mod without_search;

pub use assumptions::{Contradiction, assumptions};
pub use budget::{Options, needed_bytes};
pub use check::{check, examine, sufficient};
pub use cluster_settings::ClusterSettings;
pub use guarantees::{CHECKERS, GUARANTEES};
pub use releases::Releases;
pub use skipped::{Examination, Skipped};
pub use verdict::{
    Check, Figures, Guarantee, Inconclusive, LINEARIZABILITY, Report, Verdict, Violation,
};
