//! Decides from a server's version whether its progress notifications can be trusted.

/// Returns whether a progress notification from this version of etcd always follows the events that it covers.
///
/// # Source
/// Kubernetes requires etcd 3.4.31, 3.5.13 or later for consistent reads from its watch cache (KEP-2340).
pub(super) fn orders_progress(version: &str) -> bool {
    let mut numbers = version.split(['.', '-', '+']).map(str::parse::<u32>);
    let [Some(Ok(major)), Some(Ok(minor)), Some(Ok(patch))] = [(); 3].map(|()| numbers.next())
    else {
        return false;
    };
    ((3, 4, 31)..(3, 5, 0)).contains(&(major, minor, patch)) || (major, minor, patch) >= (3, 5, 13)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affected_and_unknown_versions_are_not_trusted() {
        for version in ["3.4.31", "3.4.40", "3.5.13", "3.6.0-rc.1", "3.7.0", "4.0.0"] {
            assert!(orders_progress(version), "{version}");
        }
        for version in ["3.3.27", "3.4.23", "3.4.30", "3.5.0", "3.5.12", "", "3.6", "dev"] {
            assert!(!orders_progress(version), "{version}");
        }
    }
}
