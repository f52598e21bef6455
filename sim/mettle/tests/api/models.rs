//! Each model passes a correct system, and fails one with a typical bug. The systems are engines in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::thread::ThreadId;
use std::time::Instant;

use mettle::models::custom::{Operation, Violation};
use mettle::models::transactions::{ListAppend, RwRegister, Step, Transaction};
use mettle::models::{bank, counter, kafka, lock, queue, set};
use mettle::{Answer, CustomModel, Draw, Engine, Error, Model, Node, Sim};

use crate::systems::{fails, ms, rejects, short};

/// A model's state, whose operations have a bug on demand.
trait Machine: Default + Send + 'static {
    type Model: Model;

    fn apply(
        &mut self,
        op: <Self::Model as Model>::Op,
        has_bug: bool,
    ) -> <Self::Model as Model>::Reply;
}

/// With `IS_BUGGY`, every seventh operation has the bug.
struct InMemory<M, const IS_BUGGY: bool>(Mutex<(M, u64)>);

impl<M: Machine, const IS_BUGGY: bool> Engine for InMemory<M, IS_BUGGY> {
    type Model = M::Model;

    fn open(_: &Node) -> Result<Self, Error> {
        Ok(InMemory(Mutex::default()))
    }

    fn call(&self, op: <M::Model as Model>::Op) -> Answer<<M::Model as Model>::Reply> {
        let (machine, calls) = &mut *self.0.lock().unwrap();
        *calls += 1;
        Answer::Ok(machine.apply(op, IS_BUGGY && *calls % 7 == 0))
    }
}

#[track_caller]
fn only_the_bug_fails<M: Machine>(parts: &[&str]) {
    short(Sim::engine::<InMemory<M, false>>(3), 1, "").run();
    fails(short(Sim::engine::<InMemory<M, true>>(3), 1, ""), "consistency", parts);
}

#[derive(Default)]
struct Elements(Vec<u64>);

impl Machine for Elements {
    type Model = set::Set;

    fn apply(&mut self, op: set::Op, has_bug: bool) -> set::Reply {
        let set::Op::Add(value) = op else { return set::Reply::Elements(self.0.clone()) };
        self.0.extend((!has_bug).then_some(value));
        set::Reply::Done
    }
}

#[derive(Default)]
struct Sum(u64);

impl Machine for Sum {
    type Model = counter::Counter;

    fn apply(&mut self, op: counter::Op, has_bug: bool) -> counter::Reply {
        let counter::Op::Add(amount) = op else { return counter::Reply::Value(self.0 as i64) };
        self.0 += amount << u32::from(has_bug);
        counter::Reply::Done
    }
}

/// How far each account is from its initial balance.
#[derive(Default)]
struct Accounts([i64; bank::ACCOUNTS as usize]);

impl Machine for Accounts {
    type Model = bank::Bank;

    fn apply(&mut self, op: bank::Op, has_bug: bool) -> bank::Reply {
        let balances = self.0.map(|change| bank::BALANCE + change);
        let bank::Op::Transfer { from, to, amount } = op else {
            return bank::Reply::Balances(balances.into());
        };
        if amount <= balances[from as usize] {
            self.0[from as usize] -= amount;
            self.0[to as usize] += if has_bug { 0 } else { amount };
        }
        bank::Reply::Done
    }
}

#[derive(Default)]
struct Waiting(VecDeque<u64>);

impl Machine for Waiting {
    type Model = queue::Queue;

    fn apply(&mut self, op: queue::Op, has_bug: bool) -> queue::Reply {
        match op {
            queue::Op::Enqueue(value) => self.0.extend((!has_bug).then_some(value)),
            queue::Op::Dequeue => return queue::Reply::Value(self.0.pop_front()),
            _ => return queue::Reply::Values(self.0.drain(..).collect()),
        }
        queue::Reply::Done
    }
}

/// A lock with a lease of 1 s. Each client is a thread. The bug gives it to a second one.
#[derive(Default)]
struct Lease {
    token: i64,
    holder: Option<(ThreadId, Instant)>,
}

impl Machine for Lease {
    type Model = lock::Lock;

    fn apply(&mut self, op: lock::Op, has_bug: bool) -> lock::Reply {
        let client = std::thread::current().id();
        if op == lock::Op::Release {
            self.holder.take_if(|(holder, _)| *holder == client);
            return lock::Reply::Done;
        }
        if !has_bug && self.holder.is_some_and(|(_, since)| since.elapsed() < ms(1000)) {
            return lock::Reply::Token(None);
        }
        self.token += 1;
        self.holder = Some((client, Instant::now()));
        lock::Reply::Token(Some(self.token))
    }
}

#[derive(Default)]
struct Records {
    all: Vec<[u64; 3]>,
    /// How many each consumer, which is a thread, has polled.
    polled: Vec<(ThreadId, usize)>,
}

impl Machine for Records {
    type Model = kafka::Kafka;

    fn apply(&mut self, op: kafka::Op, has_bug: bool) -> kafka::Reply {
        match op {
            kafka::Op::Send(key, value) => {
                let offset = self.all.len() as u64;
                self.all.extend((!has_bug).then_some([key, offset, value]));
                kafka::Reply::Offset(offset)
            }
            kafka::Op::Poll(_) => {
                let consumer = std::thread::current().id();
                let last = self.polled.iter().rfind(|(thread, _)| *thread == consumer);
                let records = self.all[last.map_or(0, |(_, count)| *count)..].to_vec();
                self.polled.push((consumer, self.all.len()));
                kafka::Reply::Records(records)
            }
            _ => kafka::Reply::Records(self.all.clone()),
        }
    }
}

/// Squares numbers.
#[derive(Default)]
struct Squares;

impl CustomModel for Squares {
    type Op = u64;
    type Reply = u64;

    fn operation(draw: &mut Draw) -> u64 {
        1 + draw.below(9)
    }

    fn final_operations(_: &mut Draw) -> Vec<u64> {
        Vec::new()
    }

    fn writes(_: &u64) -> bool {
        false
    }

    fn check(history: &[Operation<'_, u64, u64>]) -> Result<(), Violation> {
        let wrong = history.iter().find(|call| call.answer != Answer::Ok(&(call.op * call.op)));
        wrong.map_or(Ok(()), |call| {
            Err(Violation::new(format!("a square is wrong: that of {}", call.op), [call.id]))
        })
    }
}

impl Machine for Squares {
    type Model = Squares;

    fn apply(&mut self, number: u64, has_bug: bool) -> u64 {
        if has_bug { 0 } else { number * number }
    }
}

#[test]
fn a_set_lists_its_lost_elements() {
    only_the_bug_fails::<Elements>(&["a write is lost", "; lost: "]);
}

#[test]
fn a_counter_must_not_add_twice() {
    only_the_bug_fails::<Sum>(&["a counter is too high"]);
}

#[test]
fn a_bank_keeps_its_total() {
    only_the_bug_fails::<Accounts>(&["the total is wrong", "instead of 500"]);
}

#[test]
fn a_bank_must_not_reset_at_a_restart() {
    let sim = short(
        Sim::engine::<InMemory<Accounts, false>>(3),
        1,
        "{ kind = 'kill', at = '1s', for = '100ms' }",
    );
    let found = fails(sim.clone(), "consistency", &["a transfer is lost"]);
    let history = std::fs::read_to_string(found.report.join("history.edn")).unwrap();
    assert!(history.contains(":f :initial-state, :value [100 100 100 100 100]"));
    sim.isolation("serializable").run();
}

#[test]
fn a_queue_delivers_every_value() {
    only_the_bug_fails::<Waiting>(&["drained the queue without it"]);
}

#[test]
fn a_lock_has_one_holder() {
    only_the_bug_fails::<Lease>(&["a lock has two holders"]);
}

#[test]
fn a_log_with_offsets_keeps_its_records() {
    only_the_bug_fails::<Records>(&["offset"]);
}

#[test]
fn a_custom_check_is_shrunk_to_the_operations_that_it_needs() {
    short(Sim::engine::<InMemory<Squares, false>>(3), 1, "").run();
    let sim = short(Sim::engine::<InMemory<Squares, true>>(3), 1, "").shrink_for(ms(60_000));
    assert_eq!(fails(sim, "consistency", &["a square is wrong", "→ 0"]).operations, 7);
}

#[test]
fn a_crash_may_lose_only_the_writes_that_the_test_allows() {
    let crash = "{ kind = 'kill', at = '1s', for = '100ms' }";
    let sim = short(Sim::engine::<InMemory<Elements, false>>(3), 1, crash);
    let summary = sim.clone().lost_writes(ms(1100)).try_run().unwrap().to_string();
    assert!(summary.contains("lost writes, acknowledged up to"), "{summary}");
    fails(sim.clone().stale_reads(ms(500)), "consistency", &["a write is lost"]);
    fails(sim.clone().lost_writes(ms(500)), "consistency", &["a write is lost", "allowed  "]);
    rejects(
        sim.isolation("serializable"),
        "`isolation` applies only to list-append, rw-register and a bank",
    );
}

/// Snapshot isolation: a transaction reads a snapshot, and aborts if another has changed a key that it writes.
struct Snapshots(Mutex<BTreeMap<u64, Vec<u64>>>);

impl Engine for Snapshots {
    type Model = ListAppend;

    fn open(_: &Node) -> Result<Snapshots, Error> {
        Ok(Snapshots(Mutex::default()))
    }

    fn call(&self, mut transaction: Transaction<Vec<u64>>) -> Answer<Transaction<Vec<u64>>> {
        let snapshot = self.0.lock().unwrap().clone();
        let mut written = BTreeMap::new();
        for step in &mut transaction.steps {
            let old = |key: &u64| snapshot.get(key).cloned().unwrap_or_default();
            match step {
                Step::Read(key, list) => {
                    *list = written.get(key).cloned().unwrap_or_else(|| old(key));
                }
                Step::Write(key, value) => written.entry(*key).or_insert_with_key(old).push(*value),
                _ => unreachable!(),
            }
        }
        std::thread::sleep(ms(20));
        let mut lists = self.0.lock().unwrap();
        if written.keys().any(|key| lists.get(key) != snapshot.get(key)) {
            return Answer::DidNotHappen;
        }
        lists.extend(written);
        Answer::Ok(transaction)
    }
}

#[test]
fn write_skew_fails_only_serializability_and_shrinks_to_its_steps() {
    let sim = short(Sim::engine::<Snapshots>(4), 1, "").seeds(0..4);
    assert!(sim.clone().isolation("strong-snapshot-isolation").try_run().unwrap().refused > 0);
    let serializable = sim.clone().isolation("serializable").shrink_for(ms(60_000));
    let found = fails(serializable, "isolation", &["G2-item (write skew)", " is before T"]);
    let read = |name: &str| std::fs::read_to_string(found.report.join(name)).unwrap();
    let plan: serde_json::Value = serde_json::from_str(&read("plan.json")).unwrap();
    let operations = plan["tape"]["steps"].as_array().unwrap();
    assert!(operations.len() <= 4, "{found}");
    assert!(
        operations.iter().all(|step| step["request"]["txn"].as_array().unwrap().len() <= 2),
        "{found}"
    );
    assert!(read("history.edn").contains(":type :ok, :f :txn, :value [[:"));
    assert!(read("index.html").contains("\"kind\":\"rw\""));
    rejects(sim.isolation("snapshot"), "unknown isolation level \"snapshot\"");
}

#[derive(Default)]
struct Registers(BTreeMap<u64, u64>, i64);

impl Machine for Registers {
    type Model = RwRegister;

    fn apply(
        &mut self,
        mut transaction: Transaction<Option<u64>>,
        _: bool,
    ) -> Transaction<Option<u64>> {
        for step in &mut transaction.steps {
            match step {
                Step::Read(key, value) => *value = self.0.get(key).copied(),
                Step::Write(key, value) => _ = self.0.insert(*key, *value),
                _ => unreachable!(),
            }
        }
        self.1 += 1;
        transaction.commit = Some(self.1);
        transaction
    }
}

#[test]
fn a_write_that_a_crash_loses_fails_even_the_weakest_level() {
    let sim = |faults| short(Sim::engine::<InMemory<Registers, false>>(3), 1, faults);
    sim("").assume("commit-order").run();
    let crash = "{ kind = 'kill', at = '1900ms', for = '50ms' }";
    fails(sim(crash).isolation("read-uncommitted"), "isolation", &["lost-write", "; lost: "]);
}
