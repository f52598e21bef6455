//! Tests of roles, scripts, stops, reports and macros. They are a program of their own, because its probes change its swarms.
#![allow(clippy::unwrap_used, reason = "the helpers are test code too")]
#![forbid(unsafe_code)]

mod actions;
mod macros;
mod manual;
mod models;
mod options;
mod reports;
mod roles;
mod scripts;
mod serving;
mod stops;
mod systems;
mod tutorial;
