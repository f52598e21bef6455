//! Property test that compares the WAL with a reference model across crashes and failed syncs.

use proptest::prelude::*;

use super::*;

#[derive(Clone, Debug)]
enum Step {
    Append { back: u64, count: u64, size: usize, vote: bool },
    Sync,
    Seal,
    Cut { keep: u64 },
    Sweep,
    RollAhead,
    Snapshot { ahead: u64 },
    Recycle,
    Kill,
    FailSync,
    PowerLoss { seed: u64, in_sync: bool },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..4u64, 0..4u64, 0..700usize, any::<bool>())
            .prop_map(|(back, count, size, vote)| Step::Append { back, count, size, vote }),
        4 => Just(Step::Sync),
        1 => Just(Step::Seal),
        1 => (0..6u64).prop_map(|keep| Step::Cut { keep }),
        1 => (1..20u64).prop_map(|ahead| Step::Snapshot { ahead }),
        2 => prop_oneof![Just(Step::Recycle), Just(Step::Sweep), Just(Step::RollAhead)],
        1 => Just(Step::Kill),
        1 => Just(Step::FailSync),
        3 => (any::<u64>(), any::<bool>())
            .prop_map(|(seed, in_sync)| Step::PowerLoss { seed, in_sync }),
    ]
}

/// A WAL under test, together with its reference model.
struct ModelTest {
    disk: MemoryDisk,
    wal: Wal,
    /// The states that recovery may return: the last durable state, then one for each unsynced batch.
    states: Vec<Recovered>,
    term: u64,
    spares: usize,
}

const MODEL_SEGMENT_BYTES: u64 = 20_000;

impl ModelTest {
    fn new(spares: usize) -> ModelTest {
        let disk = MemoryDisk::default();
        let (wal, state) = open_with_spares(&disk, MODEL_SEGMENT_BYTES, spares).unwrap();
        ModelTest { disk, wal, states: vec![state], term: 1, spares }
    }

    fn last(&self) -> Recovered {
        self.states.last().unwrap().clone()
    }

    fn durable(&mut self) {
        self.states.drain(..self.states.len() - 1);
    }

    fn append(&mut self, append: AppendBatch) {
        let mut state = self.last();
        if let Some(mark) = &append.snapshot {
            (state.snapshot, state.entries) = (mark.clone(), vec![]);
        }
        if let Some(first) = append.entries.first() {
            state.entries.retain(|entry| entry.index < first.index);
            state.entries.extend(append.entries.iter().cloned());
        }
        state.hard_state = append.hard_state.unwrap_or(state.hard_state);
        now(self.wal.append(&append)).unwrap();
        self.states.push(state);
    }

    fn reopen(&mut self) {
        let (wal, mut found) =
            open_with_spares(&self.disk, MODEL_SEGMENT_BYTES, self.spares).unwrap();
        found.torn_bytes = 0;
        assert!(
            self.states.contains(&found),
            "recovered {found:#?}, expected one of {:#?}",
            self.states
        );
        self.states = vec![found];
        self.wal = wal;
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Append { back, count, size, vote } => {
                self.term += 1;
                let state = self.last();
                let first = (state.last_index() + 1 - back.min(state.entries.len() as u64))
                    .max(state.hard_state.commit + 1);
                let text = "v".repeat(size);
                let entries: Vec<Entry> =
                    (first..first + count).map(|index| entry(index, self.term, &text)).collect();
                let commit = state.hard_state.commit;
                self.append(batch(vote.then_some(hard(self.term, 1, commit)), entries));
            }
            Step::Sync => {
                now(self.wal.sync()).unwrap();
                self.durable();
            }
            Step::Seal => {
                now(self.wal.seal()).unwrap();
                self.durable();
            }
            Step::Cut { keep } => {
                let mut state = self.last();
                let Some(at) = state.entries.len().checked_sub(1 + keep as usize) else { return };
                let mark = mark(state.entries[at].index, state.entries[at].term);
                now(self.wal.cut(&mark)).unwrap();
                state.entries.drain(..=at);
                state.snapshot = mark;
                self.states.push(state);
            }
            Step::Sweep => while now(self.wal.remove_oldest(true)).unwrap() {},
            Step::RollAhead => now(self.wal.roll_ahead()).unwrap(),
            Step::Snapshot { ahead } => {
                self.term += 1;
                let index = self.last().last_index() + ahead;
                let append = batch(Some(hard(self.term, 0, index)), vec![]);
                self.append(AppendBatch { snapshot: Some(mark(index, self.term)), ..append });
            }
            // Every restart deletes the spare files, so random single steps rarely get as far as reusing one.
            Step::Recycle => {
                for round in 0..12 {
                    self.take(Step::Append { back: 0, count: 1, size: 700 * round, vote: false });
                    self.take(if round == 8 { Step::Cut { keep: 0 } } else { Step::Sync });
                    self.take(Step::Sweep);
                }
            }
            Step::Kill => self.reopen(),
            Step::FailSync => {
                self.disk.fail_syncs(1);
                let failed = now(self.wal.sync()).is_err();
                self.disk.fail_syncs(0);
                if failed {
                    self.reopen();
                }
            }
            Step::PowerLoss { seed, in_sync } => {
                if in_sync {
                    self.disk.interrupt_syncs(true);
                    drop(now(self.wal.sync()));
                    self.disk.interrupt_syncs(false);
                }
                let mut state = seed;
                self.disk.lose_power(&mut |below| {
                    state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    (state >> 33) % below
                });
                self.reopen();
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 150,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_crash_loses_what_was_synced_or_invents_anything(
        steps in proptest::collection::vec(step(), 1..60),
        spares in 0..3usize,
    ) {
        let mut trial = ModelTest::new(spares);
        for step in steps {
            trial.take(step);
        }
        trial.disk.lose_power(&mut |_| 0);
        trial.reopen();
    }
}
