//! Lets a caller accept a watcher's violation, so that the checks go on with its next event.

use std::cell::RefCell;
use std::fmt;

use crate::verdict::Violation;

/// The caller's decision, and the violations that it has accepted.
pub(crate) struct Accepted<'a> {
    decide: &'a dyn Fn(&Violation) -> bool,
    violations: RefCell<Vec<Violation>>,
}

impl<'a> Accepted<'a> {
    pub(crate) fn new(decide: &'a dyn Fn(&Violation) -> bool) -> Accepted<'a> {
        Accepted { decide, violations: RefCell::default() }
    }

    /// Returns the same decision with a list of its own, for a trial on a reduced history.
    pub(crate) fn scratch(&self) -> Accepted<'a> {
        Accepted::new(self.decide)
    }

    /// Returns whether the caller accepts `violation`, and keeps it if so. Several passes may find the same one.
    pub(crate) fn accepts(&self, violation: &Violation) -> bool {
        let violation = crate::anomaly::with_default(violation.clone());
        if self.violations.borrow().contains(&violation) {
            return true;
        }
        let is_accepted = (self.decide)(&violation);
        self.violations.borrow_mut().extend(is_accepted.then_some(violation));
        is_accepted
    }

    pub(crate) fn into_violations(self) -> Vec<Violation> {
        self.violations.into_inner()
    }
}

impl fmt::Debug for Accepted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Accepted").finish_non_exhaustive()
    }
}
