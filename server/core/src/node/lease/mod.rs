//! Leases: the task that tracks their deadlines, serves renewals, and proposes expiries.

pub mod lessor;
