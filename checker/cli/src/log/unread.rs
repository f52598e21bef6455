//! Counts the acknowledged writes whose loss would not have made a log illegal, because nothing read them later.

use std::collections::BTreeMap;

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
}

impl Role for RegisterOp {
    fn reads(&self) -> bool {
        !matches!(self, RegisterOp::Write(_))
    }

    fn writes(&self) -> bool {
        matches!(self, RegisterOp::Write(_) | RegisterOp::Cas(..))
    }
}

impl Role for AppendOp {
    fn reads(&self) -> bool {
        matches!(self, AppendOp::Get(_))
    }

    fn writes(&self) -> bool {
        !self.reads()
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

/// Counts the writes after whose return no successful read of their key began. `all` is in call order.
pub(super) fn writes<Op: Role>(all: &Keyed<Op>) -> usize {
    let mut last_read: BTreeMap<&str, u64> = BTreeMap::new();
    let mut count = 0;
    for (key, logged) in all.iter().rev() {
        let call = &logged.call;
        let Some(returned) = call.returned else { continue };
        let read = last_read.get(&key[..]).copied();
        count += usize::from(call.op.writes() && read.is_none_or(|at| at < returned));
        if read.is_none() && call.op.reads() {
            last_read.insert(key, call.call);
        }
    }
    count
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
