//! Where a run leaves the recorded one: up to a moment it is the same, and then another future.
//!
//! In another future latencies, the times of disks and restarts, and what a process draws when it
//! starts come from other seeds, and no further fault begins. Clients go on with the steps of their
//! tape. A process that runs keeps what it has drawn, its election timeouts as well.

use std::fmt;
use std::str::FromStr;

/// One of the futures that a run can have from a moment on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fork {
    /// The first moment that is drawn otherwise (ns).
    pub at_ns: u64,
    /// Which future.
    pub number: u64,
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.at_ns, self.number)
    }
}

impl FromStr for Fork {
    type Err = String;

    fn from_str(text: &str) -> Result<Fork, String> {
        let parts = || {
            let (at_ns, number) = text.split_once(':')?;
            Some(Fork { at_ns: at_ns.parse().ok()?, number: number.parse().ok()? })
        };
        parts().ok_or_else(|| format!("`{text}` is no fork; one is `5400000000:3`"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fork_is_read_as_it_is_written() {
        let fork = Fork { at_ns: 5_400_000_000, number: 3 };
        assert_eq!(fork.to_string().parse(), Ok(fork));
        assert!(["", "5", "5:", "x:1"].iter().all(|text| text.parse::<Fork>().is_err()));
    }
}
