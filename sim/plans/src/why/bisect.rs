//! Bisects for the earliest time from which every reseeded continuation fails.
//!
//! Each bisection step runs only a few continuations, and the result is then confirmed with all of them. If one of
//! those passes, the bisection resumes after that time, with all continuations at each step.

/// Precision of the result (ns).
pub(super) const NEAR_NS: u64 = 1_000_000;

/// Bounds on the time at which a failure became inevitable. Both are `None` if time ran out too early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Instant {
    /// Time from which every continuation fails (ns); `None` if one still passed at the end.
    pub(super) certain_ns: Option<u64>,
    /// The latest time tried from which some continuation does not fail (ns).
    pub(super) before_ns: Option<u64>,
    /// Whether the bounds were found with a few continuations per step or with all of them.
    pub(super) asked: Sample,
}

/// The number of continuations to run from a point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sample {
    /// A small sample.
    Few,
    /// As many as `--futures` specifies.
    All,
}

/// Bisects the times from 0 to `end_ns`, assuming that a failure stays inevitable once it is. `all_fail` returns `None`
/// when time has run out. No new bisection step starts once `is_over` returns true.
pub(super) fn earliest<E>(
    end_ns: u64,
    mut all_fail: impl FnMut(u64, Sample) -> Result<Option<bool>, E>,
    is_over: impl Fn() -> bool,
) -> Result<Instant, E> {
    let known = |certain_ns, before_ns, asked| Instant { certain_ns, before_ns, asked };
    if all_fail(0, Sample::Few)? == Some(true) && all_fail(0, Sample::All)? == Some(true) {
        return Ok(known(Some(0), None, Sample::All));
    }
    let mut open_ns = 0;
    let mut instant = known(None, None, Sample::Few);
    for asked in [Sample::Few, Sample::All] {
        match all_fail(end_ns, asked)? {
            Some(true) => {}
            Some(false) => return Ok(known(None, Some(end_ns), asked)),
            None => break,
        }
        let mut certain_ns = end_ns;
        while certain_ns - open_ns > NEAR_NS && !is_over() {
            let middle_ns = open_ns + (certain_ns - open_ns) / 2;
            match all_fail(middle_ns, asked)? {
                Some(true) => certain_ns = middle_ns,
                Some(false) => open_ns = middle_ns,
                None => break,
            }
        }
        instant = known(Some(certain_ns), Some(open_ns), asked);
        if asked == Sample::All {
            break;
        }
        match all_fail(certain_ns, Sample::All)? {
            Some(true) => return Ok(known(Some(certain_ns), Some(open_ns), Sample::All)),
            Some(false) => open_ns = certain_ns,
            None => break,
        }
        instant = known(Some(end_ns), Some(open_ns), asked);
    }
    Ok(instant)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(end_ns: u64, certain_ns: u64) -> Instant {
        earliest(end_ns, |at_ns, _| Ok::<_, ()>(Some(at_ns >= certain_ns)), || false).unwrap()
    }

    #[test]
    fn the_instant_is_found_within_a_millisecond() {
        for certain_ns in [1, 4_945_643_042, 7_900_000_000] {
            let Instant { certain_ns: Some(after), before_ns: Some(before), asked: Sample::All } =
                found(7_927_657_252, certain_ns)
            else {
                panic!("{certain_ns} is not found")
            };
            assert!(before < certain_ns && certain_ns <= after && after - before <= NEAR_NS);
        }
    }

    #[test]
    fn a_failure_can_be_certain_from_the_beginning_or_never() {
        let both = |instant: Instant| (instant.certain_ns, instant.before_ns);
        assert_eq!(both(found(5, 0)), (Some(0), None));
        assert_eq!(both(found(5, 6)), (None, Some(5)));
    }

    #[test]
    fn the_full_sample_corrects_the_small_one() {
        let certain_ns = |asked| if asked == Sample::Few { 100 * NEAR_NS } else { 900 * NEAR_NS };
        let asks = |at_ns, asked| Ok::<_, ()>(Some(at_ns >= certain_ns(asked)));
        let found = earliest(1000 * NEAR_NS, asks, || false).unwrap().certain_ns;
        assert!(found.is_some_and(|ns| ns.abs_diff(900 * NEAR_NS) <= NEAR_NS), "{found:?}");
    }

    #[test]
    fn a_stopped_search_returns_its_bounds() {
        let asked = std::cell::Cell::new(0);
        let asks = |at_ns, _| {
            asked.set(asked.get() + 1);
            Ok::<_, ()>(Some(at_ns >= 300 * NEAR_NS))
        };
        let found = earliest(1000 * NEAR_NS, asks, || asked.get() >= 4).unwrap();
        let (certain_ns, before_ns) = (Some(500 * NEAR_NS), Some(250 * NEAR_NS));
        assert_eq!(found, Instant { certain_ns, before_ns, asked: Sample::All });
    }

    #[test]
    fn a_timeout_does_not_narrow_the_bounds() {
        let found = |answers: usize| {
            let mut left = answers;
            let asks = |at_ns, _| {
                let answer = left.checked_sub(1).map(|fewer| {
                    left = fewer;
                    at_ns >= 300 * NEAR_NS
                });
                Ok::<_, ()>(answer)
            };
            earliest(1000 * NEAR_NS, asks, || false).unwrap()
        };
        let known = |certain: Option<u64>, before: Option<u64>| Instant {
            certain_ns: certain.map(|at| at * NEAR_NS),
            before_ns: before.map(|at| at * NEAR_NS),
            asked: Sample::Few,
        };
        assert_eq!(found(0), known(None, None));
        assert_eq!(found(1), known(None, None));
        assert_eq!(found(3), known(Some(500), Some(0)));
        assert_eq!(found(4), known(Some(500), Some(250)));
    }
}
