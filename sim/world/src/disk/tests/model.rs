//! Checks random file operations against a simple in-memory model.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

const PATHS: [&str; 3] = ["a", "b", "wal/c"];

#[derive(Clone, Debug)]
enum Op {
    Write { path: usize, offset: u64, len: usize, fill: u8 },
    SetLen { path: usize, len: u64 },
    Truncate { path: usize },
    Rename { from: usize, to: usize },
    Remove { path: usize },
    Sync { path: usize },
    SyncDirs,
    Kill,
}

fn op() -> impl Strategy<Value = Op> {
    let path = 0usize..PATHS.len();
    prop_oneof![
        6 => (path.clone(), 0u64..3000, 1usize..2000, 1u8..).prop_map(|(path, offset, len, fill)| {
            Op::Write { path, offset, len, fill }
        }),
        1 => (path.clone(), 0u64..4000).prop_map(|(path, len)| Op::SetLen { path, len }),
        1 => path.clone().prop_map(|path| Op::Truncate { path }),
        1 => (path.clone(), path.clone()).prop_map(|(from, to)| Op::Rename { from, to }),
        1 => path.clone().prop_map(|path| Op::Remove { path }),
        2 => path.prop_map(|path| Op::Sync { path }),
        1 => Just(Op::SyncDirs),
        1 => Just(Op::Kill),
    ]
}

/// The contents of each path, as a process reads them.
type Model = BTreeMap<&'static str, Vec<u8>>;

fn step(fixture: &mut Fixture, model: &mut Model, op: &Op) {
    match *op {
        Op::Write { path, offset, len, fill } => {
            let file = fixture.open(PATHS[path]);
            fixture.write(file, offset, &vec![fill; len]).unwrap();
            let content = model.entry(PATHS[path]).or_default();
            let end = offset as usize + len;
            content.resize(content.len().max(end), 0);
            content[offset as usize..end].fill(fill);
        }
        Op::SetLen { path, len } => {
            let file = fixture.open(PATHS[path]);
            fixture.disk.set_len(fixture.caller(), file, len).result.unwrap();
            model.entry(PATHS[path]).or_default().resize(len as usize, 0);
        }
        Op::Truncate { path } => {
            let how = Open::Truncate;
            fixture.disk.open(fixture.caller(), PATHS[path], how).result.unwrap();
            model.entry(PATHS[path]).or_default().clear();
        }
        Op::Rename { from, to } => {
            let renamed = fixture.disk.rename(fixture.caller(), PATHS[from], PATHS[to]);
            let content = model.remove(PATHS[from]);
            assert_eq!(renamed.result.is_ok(), content.is_some());
            content.and_then(|content| model.insert(PATHS[to], content));
        }
        Op::Remove { path } => {
            let removed = fixture.disk.remove(fixture.caller(), PATHS[path]);
            assert_eq!(removed.result.is_ok(), model.remove(PATHS[path]).is_some());
        }
        Op::Sync { path } => {
            if model.contains_key(PATHS[path]) {
                let file = fixture.open(PATHS[path]);
                fixture.sync(file).unwrap();
            }
        }
        Op::SyncDirs => {
            fixture.sync_dir("");
            fixture.sync_dir("wal");
        }
        Op::Kill => {
            fixture.disk.kill(fixture.now);
            fixture.process = fixture.disk.boot(fixture.now);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn reads_match_the_model(
        seed: u64,
        ops in prop::collection::vec(op(), 0..60),
        end in prop::sample::select(vec![Keep::Nothing, Keep::Everything]),
    ) {
        let mut fixture = Fixture::new(seed);
        fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
        fixture.sync_dir("");
        let mut model = Model::new();
        let mut durable = model.clone();
        for op in &ops {
            step(&mut fixture, &mut model, op);
            fixture.disk.check_invariants();
            if matches!(op, Op::SyncDirs) {
                // Syncing every file too makes the whole model durable.
                for path in model.keys() {
                    let file = fixture.open(path);
                    fixture.sync(file).unwrap();
                }
                durable = model.clone();
            }
            for path in PATHS {
                prop_assert_eq!(fixture.content(path), model.get(path).cloned());
            }
        }
        let all_durable = matches!(ops.last(), Some(Op::SyncDirs));
        fixture.lose_power(PowerLoss::clean(end));
        let expected = match end {
            Keep::Everything => Some(&model),
            _ if all_durable => Some(&durable),
            _ => None,
        };
        for path in PATHS {
            if let Some(expected) = expected {
                prop_assert_eq!(fixture.content(path), expected.get(path).cloned());
            }
        }
    }
}
