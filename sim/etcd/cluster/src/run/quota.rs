//! Finds when a database may have reached the `--quota-backend-bytes` that the user has set.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use mettle_checker::history::{PlainOp, Record};
use mettle_observe::model::{Impairment, Model};
use mettle_world::member::Member;

use crate::context::RunContext;
use crate::outcome::Miss;
use crate::outcome::{Convergence, Outcome};

/// What etcd adds to the size of a put, and more than it charges for a lease.
const PUT_OVERHEAD_BYTES: usize = 256;

/// The `dbSize` in each member's `Status` responses, with their times (ns).
#[derive(Default)]
pub(super) struct DatabaseSizes(Mutex<BTreeMap<Member, Vec<(u64, usize)>>>);

impl DatabaseSizes {
    fn of(model: &Model) -> Arc<DatabaseSizes> {
        model.shared(DatabaseSizes::default)
    }

    pub(super) fn report(model: &Model, member: Member, call_ns: u64, bytes: i64) {
        let sizes = DatabaseSizes::of(model);
        let mut sizes = sizes.0.lock().expect("no holder panics");
        sizes.entry(member).or_default().push((call_ns, bytes as usize));
    }
}

/// Makes the quota a cause of the excuse `no_space`. The alarm stays raised, so the cluster need not accept writes again.
pub(super) fn excuse(run: &RunContext, outcome: &mut Outcome) {
    let quota = run.lowered_limit("quota-backend-bytes").filter(|bytes| *bytes > 0);
    let Some(quota_bytes) = quota else { return };
    let full_bytes =
        quota_bytes.saturating_sub(outcome.records.iter().map(cost).max().unwrap_or(0));
    let sizes = DatabaseSizes::of(run.model());
    let sizes = sizes.0.lock().expect("no holder panics");
    let mut is_reached = false;
    for (member, samples) in &*sizes {
        if let Some(since_ns) = reached_ns(samples, full_bytes) {
            run.model().impair(*member, Impairment::NoSpace, since_ns);
            is_reached = true;
        }
    }
    if let Convergence::Missed(Miss { reason, .. }) = &outcome.convergence
        && is_reached
        && reason.contains("database space exceeded")
    {
        let reason = format!("the database reached --quota-backend-bytes: {reason}");
        outcome.convergence = Convergence::NotOwed { reason };
    }
}

fn cost(record: &Record) -> usize {
    let put_bytes = record.request.ops().map(|op| match op {
        PlainOp::Put(put) => PUT_OVERHEAD_BYTES + put.key.len() + put.value.len(),
        _ => 0,
    });
    put_bytes.sum::<usize>().max(PUT_OVERHEAD_BYTES)
}

/// Returns the time of the last sample before the first that has `full_bytes` (ns).
fn reached_ns(samples: &[(u64, usize)], full_bytes: usize) -> Option<u64> {
    let first = samples.iter().position(|(_, bytes)| *bytes >= full_bytes)?;
    Some(samples[..first].last().map_or(0, |(at_ns, _)| *at_ns))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_database_near_its_quota_has_no_space() {
        let samples = [(10, 100), (20, 200), (30, 300)];
        assert_eq!(
            [100, 201, 301].map(|full| reached_ns(&samples, full)),
            [Some(0), Some(20), None]
        );
    }
}
