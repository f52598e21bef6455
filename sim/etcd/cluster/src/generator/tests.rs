//! Tests that generated requests are deterministic and valid, and that their values are unique.

use std::collections::BTreeSet;

use mettle_checker::history::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseRequest, PlainOp, Request,
    RequestOp, TxnRequest,
};
use mettle_scenarios::settings::WatchSettings;
use mettle_world::host::ClientNumber;

use super::*;

fn traffic() -> Traffic {
    let weights = OpWeights {
        put: 3,
        get: 2,
        range: 2,
        history: 1,
        serializable: 1,
        delete: 1,
        delete_range: 1,
        txn: 4,
        cas: 1,
        ..OpWeights::default()
    };
    Traffic { pace_ns: 1000, keys: 12, weights, deadline_ns: 1, watchers: 1, ..Traffic::default() }
}

fn lane(client: u16, lane: u16) -> LaneNumber {
    LaneNumber { client: ClientNumber::traffic(client), lane }
}

/// Returns the operations of a lane that receives no responses.
fn generate(seed: u64, lane: LaneNumber, traffic: &Traffic, count: usize) -> Vec<Operation> {
    let mut generator = Generator::new(Streams::new(seed), lane, traffic);
    (0..count).map(|_| generator.next_operation(&ClientView::default())).collect()
}

fn requests(seed: u64, lane: LaneNumber) -> Vec<Request> {
    generate(seed, lane, &traffic(), 2000).into_iter().map(|it| it.request).collect()
}

#[test]
fn requests_are_deterministic_per_seed_and_lane() {
    let one = lane(1, 0);
    assert_eq!(requests(7, one), requests(7, one));
    assert_ne!(requests(7, one), requests(8, one));
    assert_ne!(requests(7, one), requests(7, lane(2, 0)));
    assert_ne!(requests(7, one), requests(7, lane(1, 1)));
}

#[test]
fn leases_have_ids_of_both_signs() {
    let traffic = Traffic { weights: OpWeights { lease: 1, ..OpWeights::default() }, ..traffic() };
    let operations = generate(7, lane(1, 0), &traffic, 200);
    let signs = operations.iter().filter_map(|operation| match &operation.request {
        Request::LeaseGrant(grant) => Some(grant.id.signum()),
        _ => None,
    });
    assert_eq!(signs.collect::<BTreeSet<_>>(), BTreeSet::from([-1, 1]));
}

#[test]
fn values_are_unique() {
    let mut values = Vec::new();
    let lanes = [lane(1, 0), lane(1, 1), lane(1, 11), lane(11, 0), lane(111, 1)];
    for mut request in lanes.into_iter().flat_map(|lane| requests(7, lane)) {
        if let Request::Txn(txn) = &mut request {
            // Malformed transactions repeat a put on purpose.
            let mut once = BTreeSet::new();
            txn.success.retain(|operation| match operation {
                RequestOp::Put(put) => once.insert(put.value.clone()),
                _ => true,
            });
        }
        values.extend(request.ops().filter_map(|operation| match operation {
            PlainOp::Put(put) if !put.ignore_value => Some(put.value.clone()),
            _ => None,
        }));
    }
    let all = values.len();
    let unique: BTreeSet<Blob> = values.into_iter().collect();
    assert!(all > 1000, "{all}");
    assert_eq!(unique.len(), all);
}

/// Collects the keys that a branch puts. Returns false if any execution path puts a key twice.
fn written_once(operations: &[RequestOp], written: &mut BTreeSet<Blob>) -> bool {
    let mut once = true;
    for operation in operations {
        match operation {
            RequestOp::Put(put) => once &= written.insert(put.key.clone()),
            RequestOp::Txn(txn) => {
                let mut other = written.clone();
                once &= written_once(&txn.success, written);
                once &= written_once(&txn.failure, &mut other);
                written.append(&mut other);
            }
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => {}
        }
    }
    once
}

#[test]
fn hardly_any_transaction_writes_a_key_twice() {
    let mut transactions = 0;
    let mut malformed = 0;
    for request in (1..6).flat_map(|client| requests(7, lane(client, 0))) {
        if let Request::Txn(txn) = request {
            transactions += 1;
            let lawful = written_once(&txn.success, &mut BTreeSet::new())
                && written_once(&txn.failure, &mut BTreeSet::new());
            malformed += u32::from(!lawful);
        }
    }
    assert!(transactions > 1000 && malformed > 0, "{malformed} of {transactions}");
    assert!(malformed * 50 < transactions, "{malformed} of {transactions}");
}

#[test]
fn watches_repeat_and_ask_for_progress_in_order() {
    let plans = |seed| {
        let mut watcher = Watcher::new(Streams::new(seed), 1, &traffic(), 3);
        (0..200).map(|_| watcher.next_watch()).collect::<Vec<_>>()
    };
    assert_eq!(format!("{:?}", plans(3)), format!("{:?}", plans(3)));
    for plan in plans(3) {
        assert!((1..=3).contains(&plan.member.number()));
        assert!(plan.progress_ns.is_sorted());
        assert!(plan.progress_ns.last().is_none_or(|at| *at < plan.listen_ns));
    }
}

/// The keys that a transaction branch puts and deletes.
#[derive(Clone, Default)]
struct Changed {
    puts: BTreeSet<Blob>,
    deletes: Vec<Span>,
}

impl Changed {
    fn deletes(&self, key: &Blob) -> bool {
        // etcd's overlap check treats a range without an end as empty, so it never conflicts with a put.
        self.deletes.iter().any(|span| span.range_end[..] != [0] && span.contains(key))
    }

    fn put(&mut self, key: &Blob) {
        assert!(!self.deletes(key), "{key:?} is put and deleted");
        assert!(self.puts.insert(key.clone()), "{key:?} is put twice");
    }

    /// Validates a branch in etcd's order: deletes, then nested transactions, then puts.
    fn of(operations: &[RequestOp]) -> Changed {
        let mut changed = Changed::default();
        for operation in operations {
            if let RequestOp::DeleteRange(delete) = operation {
                changed.deletes.push(Span::new(&delete.key, &delete.range_end));
            }
        }
        for operation in operations {
            if let RequestOp::Txn(txn) = operation {
                let (then, otherwise) = (Changed::of(&txn.success), Changed::of(&txn.failure));
                then.puts.union(&otherwise.puts).for_each(|key| changed.put(key));
                changed.deletes.extend(then.deletes.into_iter().chain(otherwise.deletes));
            }
        }
        for operation in operations {
            if let RequestOp::Put(put) = operation {
                changed.put(&put.key);
            }
        }
        changed
    }
}

fn size(txn: &TxnRequest) -> usize {
    let own = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    let inside = txn.success.iter().chain(&txn.failure).map(|operation| match operation {
        RequestOp::Txn(txn) => size(txn),
        _ => 0,
    });
    own + inside.max().unwrap_or(0)
}

#[test]
fn large_transactions_are_valid_and_reach_the_limit() {
    let weights = OpWeights { large_txn: 1, ..OpWeights::default() };
    let (mut largest, mut nested) = (0, 0);
    for operation in generate(3, lane(1, 0), &Traffic { weights, keys: 300, ..traffic() }, 600) {
        let Request::Txn(txn) = operation.request else { panic!("{operation:?}") };
        Changed::of(&txn.success);
        Changed::of(&txn.failure);
        let count = size(&txn);
        assert!(count <= 128, "{count}");
        largest = largest.max(count);
        nested += u32::from(txn.success.iter().any(|inside| matches!(inside, RequestOp::Txn(_))));
    }
    assert!(largest > 120 && nested > 100, "{largest}, {nested}");
}

#[test]
fn malformed_requests_are_marked_as_expecting_rejection() {
    let weights = OpWeights { malformed: 1, odd: 1, ..OpWeights::default() };
    let operations = generate(3, lane(1, 0), &Traffic { weights, keys: 300, ..traffic() }, 600);
    let refusals =
        operations.iter().filter(|operation| operation.aim == StepPurpose::Refusal).count();
    assert!((200..400).contains(&refusals), "{refusals}");
}

#[test]
fn some_clients_only_read() {
    let calls = Calls { readers_permille: 500, ..Calls::default() };
    let traffic = Traffic { calls, ..traffic() };
    let is_reader = |number: &u16| {
        let operations = generate(3, lane(*number, 0), &traffic, 50);
        operations.iter().all(|it| matches!(it.request, Request::Range(_)))
    };
    let readers: Vec<u16> = (1..=40).filter(is_reader).collect();
    assert!((10..30).contains(&readers.len()) && !readers.contains(&1), "{readers:?}");
}

#[test]
fn a_holder_renews_its_lease_and_replaces_one_that_has_ended() {
    let calls = Calls { holders_permille: 1000, ..Calls::default() };
    let weights = OpWeights { lease: 1, ..traffic().weights };
    let traffic = Traffic { calls, weights, longest_ttl_s: 2, ..traffic() };
    let mut generator = Generator::new(Streams::new(3), lane(2, 0), &traffic);
    let seen = ClientView::default();
    let first = generator.next_operation(&seen);
    let Request::LeaseGrant(LeaseGrantRequest { id, ttl: 1..=2 }) = first.request else {
        panic!("{:?}", first.request)
    };
    generator.hear(&first, &Response::LeaseGrant(LeaseGrantResponse { id, ..Default::default() }));
    let renewal = Request::LeaseKeepAlive(LeaseRequest { id });
    let renewals = (0..100).filter(|_| generator.next_operation(&seen).request == renewal).count();
    assert!((70..95).contains(&renewals), "{renewals}");
    let ended = LeaseKeepAliveResponse { id, ttl: 0, header: None };
    generator.hear(&first, &Response::LeaseKeepAlive(ended));
    assert!(matches!(generator.next_operation(&seen).request, Request::LeaseGrant(_)));
}

#[test]
fn some_calls_have_short_deadlines_and_some_are_abandoned() {
    let calls = Calls { hurried_permille: 300, abandoned_permille: 200, ..Calls::default() };
    let traffic = Traffic { calls, deadline_ns: 1_000_000_000, ..traffic() };
    let operations = generate(3, lane(1, 0), &traffic, 1000);
    let patience: Vec<CallTimeout> = operations.iter().map(|it| it.patience).collect();
    let hurried: Vec<_> = patience.iter().filter(|patience| patience.hurried).collect();
    assert!((250..350).contains(&hurried.len()), "{}", hurried.len());
    let deadlines = hurried.iter().map(|patience| patience.deadline_ns);
    assert!(deadlines.clone().all(|ns| (5_000_000..=1_000_000_000).contains(&ns)));
    assert!(deadlines.clone().any(|ns| ns < 20_000_000) && deadlines.max().unwrap() > 500_000_000);
    let dropped = patience.iter().filter(|patience| patience.abandoned_ns.is_some()).count();
    assert!((150..250).contains(&dropped), "{dropped}");
    let usual = patience.iter().filter(|patience| **patience == CallTimeout::of(1_000_000_000));
    assert!(usual.count() > 400);
}

#[test]
fn some_stale_watchers_start_at_a_negative_revision() {
    let negative = |stale_permille| {
        let watch = WatchSettings { stale_permille, ..traffic().watch };
        let mut watcher = Watcher::new(Streams::new(3), 1, &Traffic { watch, ..traffic() }, 3);
        let plans = (0..200).map(|_| watcher.next_watch());
        plans.filter(|it| it.start == Start::Now && it.request.start_revision < 0).count()
    };
    assert_eq!(negative(0), 0);
    assert!((30..70).contains(&negative(1000)), "{}", negative(1000));
}

#[test]
fn streams_have_several_watchers_of_which_few_want_the_same_id() {
    let watch = WatchSettings {
        on_a_stream: 8,
        chosen_id_permille: 500,
        fragment_permille: 500,
        stale_permille: 0,
        slow_permille: 500,
        leader_permille: 500,
    };
    let traffic = Traffic { watch, ..traffic() };
    let mut watcher = Watcher::new(Streams::new(3), 1, &traffic, 3);
    let plans: Vec<WatchPlan> = (0..200).map(|_| watcher.next_watch()).collect();
    let mut taken = 0;
    for plan in &plans {
        let requests = plan.beside.iter().map(|beside| &beside.request);
        let ids = requests.chain([&plan.request]).map(|request| request.watch_id);
        let (small, own): (Vec<i64>, Vec<i64>) = ids.filter(|id| *id != 0).partition(|id| *id < 4);
        let different = |ids: &[i64]| ids.iter().collect::<BTreeSet<_>>().len();
        assert_eq!(different(&own), own.len());
        taken += small.len() - different(&small);
        for beside in &plan.beside {
            assert!(beside.after_ns < plan.listen_ns);
            assert!(beside.cancel_after_ns.is_none_or(|ns| ns >= beside.after_ns));
        }
    }
    assert!((1..100).contains(&taken), "{taken}");
    assert!(plans.iter().any(|plan| plan.beside.len() == 7));
    assert!(plans.iter().filter(|plan| plan.stops_reading.is_some()).count() > 50);
    assert!((50..150).contains(&plans.iter().filter(|plan| plan.needs_leader).count()));
}
