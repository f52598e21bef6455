//! For each planted bug that copies a real etcd bug: how the etcd project found it and how it reproduces it.
//!
//! The source is the track record of etcd's robustness tests, and the issues that it links.

/// A bug that etcd shipped.
pub(super) struct Shipped {
    /// Id of the corresponding planted bug.
    pub(super) bug: &'static str,
    /// Issue number in etcd-io/etcd.
    pub(super) issue: u32,
    /// How etcd found the bug, and what it takes to reproduce it there.
    pub(super) needed: &'static str,
}

/// URL of etcd's track record.
pub(super) const SOURCE: &str =
    "https://github.com/etcd-io/etcd/blob/main/tests/robustness/README.md";

const fn shipped(bug: &'static str, issue: u32, needed: &'static str) -> Shipped {
    Shipped { bug, issue, needed }
}

/// The bugs, in the order of `planted.toml`.
pub(super) const SHIPPED: &[Shipped] = &[
    shipped("R1", 13766, "users; its dedicated test generates too little load to reproduce it"),
    shipped(
        "R2",
        14370,
        "users; a dedicated test with etcd 3.5.4 takes about 20 s and reproduces it in four of five tries",
    ),
    shipped("R5", 15220, "users; a dedicated test with etcd 3.5.7"),
    shipped("R6", 15271, "robustness tests; a dedicated test with etcd 3.5.7"),
    shipped("R8", 17529, "users; a dedicated test with a patched etcd 3.5.12"),
    shipped(
        "R9",
        17780,
        "robustness tests, six months after the first symptom; a patched etcd 3.5.13",
    ),
    shipped("R10", 18089, "robustness tests; a dedicated test with a patched etcd 3.5.12"),
    shipped("R11", 18055, "robustness tests and Antithesis; no test reproduces it"),
    shipped(
        "R12",
        18667,
        "users; no test reproduces it, as the tests' transactions never read at a revision",
    ),
    shipped(
        "R13",
        19179,
        "robustness tests; between five minutes and a few hours with etcd 3.5.17",
    ),
    shipped("R14", 20221, "robustness tests and Antithesis; 15 minutes for the first test"),
    shipped("R15", 20221, "Antithesis; the test of R14"),
    shipped(
        "R17",
        20418,
        "Antithesis; the root cause took seven months to find, and no test reproduces it",
    ),
];

#[cfg(test)]
mod tests {
    use mettle_scenarios::planted::Bug;

    use super::*;

    #[test]
    fn every_bug_of_etcd_that_is_planted_is_here() {
        let planted: Vec<&str> =
            Bug::all().map(Bug::name).filter(|name| name.starts_with('R')).collect();
        let named: Vec<&str> = SHIPPED.iter().map(|shipped| shipped.bug).collect();
        assert_eq!(named, planted);
    }
}
