//! Runs a function as the program of each node. A failed assertion in it fails the test.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Client, Error, Failure, Node, Problem, Sim};

// In a single process, all nodes and clients share these.
static UNFINISHED: AtomicU32 = AtomicU32::new(0);
static STORE: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());

/// A client that succeeds only after the program has returned on every node.
struct Waiting;

impl Client for Waiting {
    type Model = Map;

    async fn connect(_: &[Node]) -> Result<Waiting, Error> {
        if UNFINISHED.load(Ordering::Relaxed) == 0 {
            Ok(Waiting)
        } else {
            Err("the program has not finished".into())
        }
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        let mut store = STORE.lock().unwrap();
        Answer::Ok(match op {
            Op::Put(key, value) => store.insert(key, value).map_or(Reply::Done, |_| Reply::Done),
            Op::Get(key) => Reply::Value(store.get(&key).copied()),
        })
    }
}

/// Returns the text of a scenario with little traffic. `faults` are its `[[fault]]` tables.
pub(crate) fn scenario(nodes: u32, faults: &str) -> String {
    format!(
        "title = 't'\nwhy = 'w'\n[cluster]\nmembers = {nodes}\nconverge_within = '10s'\n[traffic]\nduration = '10s'\npace = '1s'\n{faults}"
    )
}

#[track_caller]
pub(crate) fn program(
    nodes: u32,
    main: impl Fn(Node) -> Result<(), Error> + Send + Sync + 'static,
) -> Sim {
    UNFINISHED.store(nodes, Ordering::Relaxed);
    let main = move |node| {
        main(node)?;
        UNFINISHED.fetch_sub(1, Ordering::Relaxed);
        loop {
            std::thread::park();
        }
    };
    Sim::processes(nodes, main)
        .clients::<Waiting>(1)
        .single_process()
        .scenario(&scenario(nodes, ""))
        .seeds(0..2)
        .twice()
}

#[track_caller]
pub(crate) fn failure(sim: Sim) -> Failure {
    match sim.try_run() {
        Err(Problem::Failed(failure)) => *failure,
        Err(problem) => panic!("{problem}"),
        Ok(summary) => panic!("{summary}"),
    }
}

/// Asserts that the test has no verdict, with an error that contains `expected`. Returns the error.
#[track_caller]
pub(crate) fn error(sim: Sim, expected: &str) -> String {
    match sim.try_run() {
        Err(Problem::Error(error)) if error.contains(expected) => error,
        Err(problem) => panic!("{problem}"),
        Ok(summary) => panic!("{summary}"),
    }
}
