//! The checks that count their steps must also decide histories that are too long for the search.

use mettle_workloads::Verdict;

use crate::bank::Bank;
use crate::comparison::check;
use crate::counter::Counter;
use crate::random::Random;
use crate::specification::Specification;
use crate::system::{self, Damage, Size};

fn verdicts<S: Specification>(
    specification: &S,
    size: Size,
    damage: Option<Damage>,
    seeds: u64,
) -> impl Iterator<Item = Verdict> {
    (0..seeds).map(move |seed| {
        check(specification, &system::run(specification, &mut Random(seed), size, damage)).unwrap()
    })
}

/// A fifth of the operations have an unknown outcome, and a third of those take effect late.
fn legal_histories_pass(seeds: u64) {
    for clients in [1, 5] {
        let size = Size { clients, operations: 300 };
        let banks = [Bank::OF_A_RUN, Bank::OF_JEPSEN];
        let of_banks = banks.iter().flat_map(|bank| verdicts(bank, size, None, seeds));
        for (index, verdict) in of_banks.chain(verdicts(&Counter, size, None, seeds)).enumerate() {
            assert!(
                verdict.violation.is_none() && verdict.doubt.is_none(),
                "{clients} {index}: {verdict:?}"
            );
        }
        // This bank has so few states that one may return by chance, which can leave the verdict unknown.
        for verdict in verdicts(&Bank::SMALL, size, None, seeds) {
            assert!(verdict.violation.is_none(), "{clients}: {verdict:?}");
        }
    }
}

#[test]
fn long_legal_histories_pass() {
    legal_histories_pass(3);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn many_long_legal_histories_pass() {
    legal_histories_pass(100);
}

#[test]
fn a_bank_that_forgets_does_not_pass_among_many_unknown_outcomes() {
    let size = Size { clients: 5, operations: 300 };
    for verdict in verdicts(&Bank::OF_A_RUN, size, Some(Damage::Forget), 4) {
        assert!(verdict.violation.is_some() || verdict.doubt.is_some(), "{verdict:?}");
    }
}

/// A stale final read looks like a loss, and a transfer of unknown outcome can hide either.
#[test]
fn a_bank_tells_stale_reads_from_lost_transfers() {
    let size = Size { clients: 3, operations: 30 };
    for (damage, kind) in [
        (Damage::StaleOutput, "a read is stale"),
        (Damage::DropEffect, "a transfer is lost"),
        (Damage::RollBack, "a transfer is lost"),
    ] {
        let found =
            verdicts(&Bank::OF_A_RUN, size, Some(damage), 150).filter_map(|it| it.violation);
        let (right, wrong): (Vec<_>, Vec<_>) = found
            .filter(|violation| violation.evidence[0] < size.operations as u64)
            .partition(|violation| violation.reason.starts_with(kind));
        assert!(right.len() > 15.max(9 * wrong.len()), "{damage:?}: {} {wrong:#?}", right.len());
    }
}
