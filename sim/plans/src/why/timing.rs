//! Separates causes from faults that only shift the timing.
//!
//! Removing any fault moves later events, so a failure that needs a narrow window disappears. Each suspect is therefore
//! removed from *variations* of the run: the same faults and operations with other seeds. If one still fails, the
//! suspect is not a cause. If none does, that is evidence only if variations with the suspect fail often enough.

use super::AnalyzedFault;

/// The number of variations for each continuation in a full sample.
const VARIATIONS_PER_FUTURE: u64 = 3;
/// If a fault makes no difference, the chance that this many failures all occur with it is at most 1 in 16.
const FAILURES_NEEDED: u64 = 4;

/// Clears, confirms or leaves undecided each fault that is marked as a cause. `fails` runs a variation without the
/// given faults, and returns `None` once time has run out. A fault that starts at or after `jump_ns` stays a cause.
pub(super) fn confirm<E>(
    faults: &mut [AnalyzedFault],
    futures: usize,
    jump_ns: u64,
    mut fails: impl FnMut(&[u32], u64) -> Result<Option<bool>, E>,
) -> Result<(), E> {
    let mut fails_at_least = |times: u64, without: &[u32]| {
        let mut failures = 0;
        for variation in 1..=futures as u64 * VARIATIONS_PER_FUTURE {
            let Some(failed) = fails(without, variation)? else { return Ok(None) };
            failures += u64::from(failed);
            if failures == times {
                return Ok(Some(true));
            }
        }
        Ok(Some(false))
    };
    // Going forward in time leaves the last of several equivalent faults, which is closest to the failure.
    let mut removed = Vec::new();
    let mut fails_often = None;
    let suspects: Vec<_> = faults.iter_mut().filter(|it| it.decided == Some(true)).collect();
    let number = suspects.len();
    for fault in suspects.into_iter().filter(|it| it.start_ns < jump_ns) {
        fault.decided = match fails_at_least(1, &[&removed[..], &[fault.id]].concat())? {
            None => None,
            Some(true) => {
                removed.push(fault.id);
                fails_often = None;
                Some(false)
            }
            // The only fault left needs no comparison: there is no other whose timing it could shift.
            Some(false) if removed.len() + 1 == number => Some(true),
            Some(false) => {
                if fails_often.is_none() {
                    fails_often = fails_at_least(FAILURES_NEEDED, &removed)?;
                }
                fails_often.filter(|often| *often)
            }
        };
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decided(fails: fn(&[u32], u64) -> Option<bool>) -> [Option<bool>; 3] {
        let mut faults = [0, 1, 2].map(|id| AnalyzedFault {
            id,
            name: String::new(),
            target: String::new(),
            start_ns: 0,
            decided: Some(true),
        });
        confirm(&mut faults, 8, u64::MAX, |without, seed| Ok::<_, ()>(fails(without, seed)))
            .unwrap();
        faults.map(|it| it.decided)
    }

    #[test]
    fn a_fault_that_only_selects_the_failing_seeds_is_not_a_cause() {
        let found = decided(|without, seed| {
            Some(without.iter().all(|id| *id == 1) && seed % 5 == without.len() as u64)
        });
        assert_eq!(found, [true, false, true].map(Some));
    }

    #[test]
    fn the_last_of_equivalent_faults_is_the_cause() {
        assert_eq!(
            decided(|without, seed| Some(without.len() < 3 && seed == 9)),
            [false, false, true].map(Some)
        );
    }

    #[test]
    fn a_rare_failure_or_a_timeout_decides_nothing() {
        assert_eq!(decided(|without, seed| Some(without.is_empty() && seed == 9)), [None; 3]);
        assert_eq!(decided(|_, _| None), [None; 3]);
    }
}
