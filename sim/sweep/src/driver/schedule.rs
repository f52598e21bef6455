//! Decides which scenario runs with which seed, and in what order.

use crate::{Seeds, Shard};

/// 2^64 divided by the golden ratio. Its multiples spread any range of seeds evenly.
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// A scenario, a saved plan or a test.
#[derive(Clone, Debug)]
pub struct Input {
    /// Its name in the results.
    pub name: String,
    /// In a portfolio, its part of the runs, relative to the other inputs. Otherwise it runs with every seed.
    pub weight: Option<u32>,
}

/// The runs of one shard.
pub(super) struct Schedule<'a> {
    pub(super) inputs: &'a [Input],
    pub(super) seeds: Seeds,
    first_seed: Option<u64>,
    pub(super) shard: Shard,
}

impl Schedule<'_> {
    pub(super) fn new(
        inputs: &[Input],
        seeds: Seeds,
        first_seed: Option<u64>,
        shard: Shard,
    ) -> Schedule<'_> {
        let seeds = first_seed.into_iter().fold(seeds, Seeds::with);
        Schedule { inputs, seeds, first_seed, shard }
    }

    /// Returns whether each seed runs only one of the inputs.
    pub(super) fn is_portfolio(&self) -> bool {
        self.inputs.iter().any(|input| input.weight.is_some())
    }

    pub(super) fn len(&self) -> u64 {
        let per_seed = if self.is_portfolio() { 1 } else { self.inputs.len() as u64 };
        self.shard.share(self.seeds.count().saturating_mul(per_seed))
    }

    /// Returns each run's input and seed, ordered by seed so that an early stop still covers all inputs.
    pub(super) fn runs(&self) -> impl Iterator<Item = (usize, u64)> + Send {
        let later = self.seeds.clone().all().filter(|seed| Some(*seed) != self.first_seed);
        let seeds = self.first_seed.into_iter().chain(later);
        self.shard.select(seeds.flat_map(|seed| self.inputs_of(seed).map(move |at| (at, seed))))
    }

    /// In a portfolio the seed alone picks the input, so that no run depends on the speed of the machine.
    fn inputs_of(&self, seed: u64) -> std::ops::Range<usize> {
        if !self.is_portfolio() {
            return 0..self.inputs.len();
        }
        let weights = self.inputs.iter().map(|input| u128::from(input.weight.unwrap_or(0)));
        let point = (u128::from(seed.wrapping_mul(GOLDEN)) * weights.clone().sum::<u128>()) >> 64;
        let ends = weights.scan(0, |sum, weight| {
            *sum += weight;
            Some(*sum)
        });
        let picked = ends.take_while(|end| *end <= point).count();
        picked..picked + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inputs<const N: usize>(weights: [Option<u32>; N]) -> [Input; N] {
        weights.map(|weight| Input { name: String::new(), weight })
    }

    #[test]
    fn seeds_are_spread_over_scenarios() {
        let inputs = inputs([None; 2]);
        let runs = |first_seed, shard| {
            Schedule::new(&inputs, (3..5).into(), first_seed, shard).runs().collect::<Vec<_>>()
        };
        assert_eq!(runs(None, Shard::WHOLE), [(0, 3), (1, 3), (0, 4), (1, 4)]);
        assert_eq!(runs(None, Shard { number: 2, of: 3 }), [(1, 3)]);
        assert_eq!(runs(Some(4), Shard::WHOLE), [(0, 4), (1, 4), (0, 3), (1, 3)]);
    }

    #[test]
    fn each_shard_of_a_portfolio_follows_the_weights() {
        let inputs = inputs([Some(70), Some(29), Some(1)]);
        for shard in (Shard { number: 1, of: 4 }).siblings() {
            let schedule = Schedule::new(&inputs, (77_000..81_000).into(), None, shard);
            assert_eq!(schedule.runs().count() as u64, schedule.len());
            for (input, expected) in [700, 290, 10].into_iter().enumerate() {
                let runs = schedule.runs().filter(|run| run.0 == input).count();
                assert!(runs.abs_diff(expected) <= 4, "{shard}: {runs} runs of input {input}");
            }
        }
    }
}
