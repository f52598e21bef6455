//! The loop of a sweep: starts runs until they are done or a limit is reached, and records each result.

use crate::{Limit, Limits, pool};

/// The order in which a sweep records its results.
#[derive(Clone, Copy)]
pub enum Order {
    /// That of the runs, so that the outcome does not depend on the number of jobs. The runs that follow an error or
    /// the last allowed failure are discarded.
    Input,
    /// That of completion. Every run that was started is recorded.
    Completion,
}

/// How to make many runs.
#[derive(Clone, Copy)]
pub struct Sweep<'a> {
    /// The number of parallel runs.
    pub jobs: usize,
    /// The order of the results.
    pub order: Order,
    /// When to start no more runs.
    pub limits: &'a Limits,
}

impl Sweep<'_> {
    /// Applies `work` to each run, and passes its result to `record`, which returns whether the run failed. An error
    /// ends the sweep. Returns the limit that ended it, if one did.
    pub fn run<T, R: Send, E>(
        self,
        runs: impl Iterator<Item = T> + Send,
        work: impl Fn(T) -> R + Sync,
        mut record: impl FnMut(R) -> Result<bool, E>,
    ) -> Result<Option<Limit>, E> {
        let Sweep { jobs, order, limits } = self;
        let runs = runs.map(|run| limits.admit().map(|()| run));
        let work = |run: Result<T, Limit>| run.map(&work);
        let mut end = Ok(None);
        let mut done = |result: Result<R, Limit>| {
            match (result.map(&mut record), order) {
                (Ok(Ok(has_failed)), _) => limits.add_failures(has_failed.into()),
                (Ok(Err(error)), _) => end = Err(error),
                (Err(limit), _) if matches!(end, Ok(None)) => end = Ok(Some(limit)),
                (Err(_), _) => {}
            }
            if let (Order::Input, Ok(limit @ None)) = (order, &mut end) {
                *limit = limits.failure_limit();
            }
            matches!(end, Ok(None))
        };
        match order {
            Order::Input => pool::in_order(runs, jobs, work, Result::is_err, done),
            Order::Completion => pool::each(runs, jobs, work, |_, result| done(result)),
        }
        end
    }
}

#[cfg(test)]
mod tests {

    use std::time::Duration;

    use super::*;

    /// Sweeps seeds of which the odd ones fail, and 50 has an error. Returns the end, and the recorded seeds.
    fn sweep(order: Order, limits: &Limits) -> (Result<Option<Limit>, u64>, Vec<u64>) {
        let mut seeds = Vec::new();
        let record = |seed| {
            seeds.push(seed);
            if seed == 50 { Err(seed) } else { Ok(seed % 2 == 1) }
        };
        (Sweep { jobs: 3, order, limits }.run(0..1000, |seed| seed, record), seeds)
    }

    #[test]
    fn an_ordered_sweep_ends_exactly_at_a_limit_or_an_error() {
        let two = Limits::start(None).with_max_failures(Some(2));
        assert_eq!(sweep(Order::Input, &two), (Ok(Some(Limit::Failures(2))), vec![0, 1, 2, 3]));
        assert_eq!(sweep(Order::Input, &Limits::start(None)), (Err(50), (0..=50).collect()));
        let late = Limits::start(Duration::ZERO);
        assert_eq!(sweep(Order::Input, &late), (Ok(Some(Limit::Time)), vec![]));
        let usual = Limits::start(None).with_usual_time(Duration::ZERO, 3);
        assert_eq!(sweep(Order::Input, &usual), (Ok(Some(Limit::Time)), vec![0, 1, 2]));
    }

    #[test]
    fn an_unordered_sweep_leaves_no_gap() {
        let (end, mut seeds) =
            sweep(Order::Completion, &Limits::start(None).with_max_failures(Some(2)));
        assert_eq!(end, Ok(Some(Limit::Failures(2))));
        seeds.sort_unstable();
        assert!(seeds.iter().copied().eq(0..seeds.len() as u64), "{seeds:?}");
    }
}
