//! Runs as much of a fixed part as fits its share of the time limit. Each night takes another sample.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use mettle_sweep::Limits;

use super::terminal;

pub(super) struct Sampler<'a> {
    /// Decides the order of each part's items.
    pub(super) seed: String,
    /// How much was taken of each part that did not fit.
    pub(super) notes: Vec<String>,
    limits: &'a Limits,
    /// The sum of the shares so far. A part inherits the time that earlier ones left, or lacks what they overran.
    until: f64,
}

impl<'a> Sampler<'a> {
    pub(super) fn new(seed: String, limits: &'a Limits) -> Sampler<'a> {
        Sampler { seed, notes: Vec::new(), limits, until: 0.0 }
    }

    /// Runs batches of the items until `share` of the time limit is used up. The first batch always runs.
    pub(super) fn in_order<T, R>(
        &mut self,
        what: &str,
        items: &[T],
        batch: usize,
        share: f64,
        mut run: impl FnMut(&[T]) -> R,
    ) -> Vec<R> {
        self.until += share;
        let (mut results, mut done, mut next_line) = (Vec::new(), 0, self.limits.elapsed());
        for batch in items.chunks(batch) {
            if done > 0 && self.limits.is_past(self.until) {
                self.notes.push(format!("{done} of {} {what}", items.len()));
                break;
            }
            if self.limits.elapsed() >= next_line {
                terminal::say(&format!("{what}: {done} of {}", items.len()));
                next_line = self.limits.elapsed() + terminal::PROGRESS_EVERY;
            }
            results.push(run(batch));
            done += batch.len();
        }
        results
    }
}

/// Orders items by a hash of their names and of `seed`.
pub(super) fn shuffle<T>(items: &mut [T], seed: &str, name: impl Fn(&T) -> &str) {
    items.sort_by_cached_key(|item| {
        let mut hasher = DefaultHasher::new();
        (seed, name(item)).hash(&mut hasher);
        hasher.finish()
    });
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_part_without_time_runs_one_batch_and_says_so() {
        for (limit, sums, notes) in [
            (Duration::ZERO, &[3][..], &["2 of 5 plans"][..]),
            (Duration::from_hours(1), &[3, 7, 5], &[]),
        ] {
            let limits = Limits::start(limit);
            let mut sampler = Sampler::new(String::new(), &limits);
            let ran =
                sampler.in_order("plans", &[1, 2, 3, 4, 5], 2, 0.1, |it| it.iter().sum::<i32>());
            assert_eq!(ran, sums);
            assert_eq!(sampler.notes, notes);
        }
    }
}
