//! Counts the acknowledged writes whose loss would not have made a log illegal, because nothing read them later.

use std::collections::BTreeMap;

use mettle_search::Call;
use mettle_search::append::AppendOp;
use mettle_search::register::RegisterOp;

use super::Keyed;
use super::queue::QueueOp;
use super::set::SetOp;

/// What a successful operation does with its key.
pub(super) trait Role {
    /// Whether its result depends on earlier writes.
    fn reads(&self) -> bool;

    /// Whether it may change the value.
    fn writes(&self) -> bool;

    /// Whether it leaves no trace of earlier writes.
    fn overwrites(&self) -> bool {
        false
    }
}

impl Role for RegisterOp {
    fn reads(&self) -> bool {
        !matches!(self, RegisterOp::Write(_))
    }

    fn writes(&self) -> bool {
        matches!(self, RegisterOp::Write(_) | RegisterOp::Cas(..))
    }

    fn overwrites(&self) -> bool {
        !self.reads()
    }
}

impl Role for AppendOp {
    fn reads(&self) -> bool {
        matches!(self, AppendOp::Get(_))
    }

    fn writes(&self) -> bool {
        !self.reads()
    }

    fn overwrites(&self) -> bool {
        matches!(self, AppendOp::Put(_))
    }
}

impl Role for SetOp {
    fn reads(&self) -> bool {
        matches!(self, SetOp::Read { .. })
    }

    fn writes(&self) -> bool {
        !self.reads()
    }
}

/// Counts the writes after whose return no successful read of their key began, and those that were overwritten before
/// any read could see them. `all` is in call order.
pub(super) fn writes<Op: Role>(all: &Keyed<Op>) -> usize {
    let mut keys: BTreeMap<&str, Vec<(&Call<Op>, u64)>> = BTreeMap::new();
    for (key, logged) in all {
        keys.entry(key).or_default().extend(logged.call.returned.map(|at| (&logged.call, at)));
    }
    keys.values().map(|calls| of_key(calls)).sum()
}

fn of_key<Op: Role>(calls: &[(&Call<Op>, u64)]) -> usize {
    // For each index, the latest return of a read before it, and the earliest of an overwrite from it on.
    let (mut read_until, mut overwritten_by) =
        (vec![None; calls.len() + 1], vec![u64::MAX; calls.len() + 1]);
    for (index, (call, returned)) in calls.iter().enumerate() {
        read_until[index + 1] = read_until[index].max(call.op.reads().then_some(*returned));
    }
    for (index, (call, returned)) in calls.iter().enumerate().rev() {
        let own = if call.op.overwrites() { *returned } else { u64::MAX };
        overwritten_by[index] = overwritten_by[index + 1].min(own);
    }
    let first_after = |at: u64| calls.partition_point(|(call, _)| call.call <= at);
    let last_read = calls.iter().rfind(|(call, _)| call.op.reads()).map(|(call, _)| call.call);
    let is_unread = |(call, returned): &&(&Call<Op>, u64)| {
        let visible_until = overwritten_by[first_after(*returned)];
        last_read < Some(*returned) || read_until[first_after(visible_until)] < Some(call.call)
    };
    calls.iter().filter(|(call, _)| call.op.writes()).filter(is_unread).count()
}

/// Counts the enqueues whose value no dequeue returned.
pub(super) fn enqueues(all: &Keyed<QueueOp>) -> usize {
    let mut balance: BTreeMap<(u64, &str), isize> = BTreeMap::new();
    for (key, logged) in all.iter().filter(|(_, logged)| logged.call.returned.is_some()) {
        match logged.call.op {
            QueueOp::Enqueue(value) => *balance.entry((value, &key[..])).or_default() += 1,
            QueueOp::Dequeue(Some(value)) => *balance.entry((value, &key[..])).or_default() -= 1,
            QueueOp::Dequeue(None) | QueueOp::Take => {}
        }
    }
    balance.into_values().filter_map(|left| usize::try_from(left).ok()).sum()
}
