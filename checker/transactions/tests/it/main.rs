//! Tests of the checker: one history for each anomaly, and a comparison with a brute-force search.

#![cfg(test)]

mod anomalies;
mod brute_force;
mod database;
mod definitions;
mod notation;
