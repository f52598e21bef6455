//! Finds the violations that hold whichever indeterminate writes took effect.
//!
//! The checks that follow a successful search find these too, with better messages. So they are computed only if the
//! search is long or fails, and cost an ordinary legal history nothing.

use std::cell::OnceCell;

use crate::cluster_settings::ClusterSettings;
use crate::linearizability::ops::{Ops, OtherChecks};
use crate::linearizability::{known_changes, wrong_keys};
use crate::streams::Streams;
use crate::verdict::Violation;
use crate::watch::watches_without_order;

#[derive(Debug)]
pub(crate) struct WithoutSearch<'a> {
    streams: &'a Streams<'a>,
    settings: &'a ClusterSettings,
    /// Whether a check that runs before the search has failed.
    has_failed: bool,
    found: OnceCell<Vec<Violation>>,
}

impl<'a> WithoutSearch<'a> {
    pub(crate) fn new(
        streams: &'a Streams<'a>,
        settings: &'a ClusterSettings,
        has_failed: bool,
    ) -> Self {
        WithoutSearch { streams, settings, has_failed, found: OnceCell::new() }
    }

    pub(crate) fn violations(&self, ops: &Ops<'_>) -> &[Violation] {
        self.found.get_or_init(|| {
            let known = known_changes(ops);
            let mut found = wrong_keys(ops, &known);
            found.extend(watches_without_order(ops, self.streams, &known, self.settings));
            found
        })
    }
}

impl OtherChecks for WithoutSearch<'_> {
    fn have_failed(&self, ops: &Ops<'_>) -> bool {
        self.has_failed || !self.violations(ops).is_empty()
    }
}
