//! Decides how much the transactions of one run contend, and draws their steps.

use super::Draw;

/// The choices of one seed, and the keys that are in use.
#[derive(Debug)]
pub(super) struct Contention {
    steps_max: u64,
    read_percent: u64,
    /// A key is retired after this many writes. That keeps lists short, and makes transactions insert rows.
    writes_per_key: u64,
    /// Whether the first of the live keys are much likelier.
    is_skewed: bool,
    /// Each live key, with its number of writes.
    live: Vec<(u64, u64)>,
    next_key: u64,
}

impl Contention {
    fn draw(draw: &mut Draw) -> Contention {
        let keys = (2 + draw.below(draw.keys())).min(draw.keys());
        Contention {
            steps_max: [2, 4, 4, 8][draw.below(4) as usize],
            read_percent: [30, 50, 50, 70][draw.below(4) as usize],
            writes_per_key: [2, 2, 4, 4, 4, 8, 8, 32][draw.below(8) as usize],
            is_skewed: draw.below(2) == 0,
            live: (0..keys).map(|key| (key, 0)).collect(),
            next_key: keys,
        }
    }

    fn step(&mut self, draw: &mut Draw) -> (u64, Option<u64>) {
        let mut slot = draw.below(self.live.len() as u64);
        if self.is_skewed {
            slot = draw.below(slot + 1);
        }
        let (key, writes) = &mut self.live[slot as usize];
        if draw.below(100) < self.read_percent {
            return (*key, None);
        }
        if *writes == self.writes_per_key {
            (*key, *writes) = (self.next_key, 0);
            self.next_key += 1;
        }
        *writes += 1;
        (*key, Some(draw.unique()))
    }
}

/// Draws the steps of a transaction: each a key, and a value unless it reads.
pub(super) fn steps(draw: &mut Draw) -> Vec<(u64, Option<u64>)> {
    let mut contention = draw.contention.take().unwrap_or_else(|| Contention::draw(draw));
    let steps = (0..=draw.below(contention.steps_max)).map(|_| contention.step(draw)).collect();
    draw.contention = Some(contention);
    steps
}
