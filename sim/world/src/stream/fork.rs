//! Forks: a forked run matches the recorded run up to a given time, then diverges.
//!
//! After the fork point, network and disk latencies, restart delays and the entropy of newly started processes use
//! different seeds, and no new fault starts. Clients continue with their recorded workload. Running processes keep
//! their random state, including their election timeouts.

use std::fmt;
use std::str::FromStr;

/// Selects one alternative continuation of a run from a given time on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Fork {
    /// Simulated time from which random draws differ (ns).
    pub at_ns: u64,
    /// Number of the continuation. Each number gives different seeds.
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
        parts().ok_or_else(|| {
            format!("invalid fork `{text}`: expected TIME_NS:NUMBER, such as `5400000000:3`")
        })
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
