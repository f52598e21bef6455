//! The operations on a register.

/// A register operation with its recorded response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterOp {
    /// A read and the value that it returned.
    Read(Option<u64>),
    /// A write.
    Write(u64),
    /// A compare-and-set that succeeded (or may have).
    Cas(u64, u64),
    /// A compare-and-set that failed.
    FailedCas(u64),
}
