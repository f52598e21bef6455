//! Checks that a lock or an election has one holder at a time, with a live lease, and never returns to a past holder.
//!
//! A lock alone does not guarantee exclusion, because a paused holder can lose its lease without noticing. So holders
//! write under a *fence*: a transaction that compares the create revision of their key, which is their *token*.

use serde::{Deserialize, Serialize};

use super::{AccessHistory, AccessViolation, Cases, EXCLUSIVE, LEADER_ORDER, LEASE_ALIVE};
use crate::display::time;

/// A successful `Lock` or `Campaign` call, and what the holder then wrote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenure {
    /// A description of the call, its client and its member, for violation messages.
    pub what: String,
    /// The create revision of the holder's key, if the holder learned it.
    pub token: Option<i64>,
    /// The revision in the response's header.
    pub revision: i64,
    /// When the response arrived (ns).
    pub return_ns: u64,
    /// The revision at which the lease was revoked, if a revocation during the call succeeded.
    pub lease_ended: Option<i64>,
    /// The holder's writes that passed the fencing comparison.
    pub writes: Vec<FencedWrite>,
}

/// A successful fenced write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencedWrite {
    /// When the request was sent (ns).
    pub call_ns: u64,
    /// The revision that it produced.
    pub revision: i64,
}

impl Tenure {
    /// Returns the writes of all holders with a lower token, each with its holder.
    fn earlier_writes<'h>(
        &self,
        all: &'h [Tenure],
    ) -> impl Iterator<Item = (&'h Tenure, FencedWrite)> {
        let earlier =
            all.iter().filter(|other| other.token.zip(self.token).is_some_and(|(a, b)| a < b));
        earlier.flat_map(|other| other.writes.iter().map(move |write| (other, *write)))
    }

    fn overlap(&self, all: &[Tenure]) -> Option<String> {
        let first = self.writes.iter().map(|write| write.revision).min().unwrap_or(i64::MAX);
        let mut writes = self.earlier_writes(all);
        let (other, write) =
            writes.find(|(_, it)| it.call_ns > self.return_ns || it.revision > first)?;
        Some(format!(
            "two clients held the lock: {} succeeded at {}, but the earlier holder ({}) still wrote under its fence \
             at revision {}",
            self.what,
            time(self.return_ns),
            other.what,
            write.revision
        ))
    }

    /// Returns a violation if the lock was acquired at or after revision `ended`, which revoked its lease. It was
    /// acquired no earlier than the header's revision and the last write of any earlier holder.
    fn after_lease(&self, ended: i64, all: &[Tenure]) -> Option<String> {
        let writes = self.earlier_writes(all).map(|(_, write)| write.revision);
        let waited_until = writes.fold(self.revision, i64::max);
        (waited_until >= ended).then(|| {
            format!(
                "a lock was granted for a lease that had ended: {} succeeded at revision {waited_until} or later, but \
                 its lease was revoked at revision {ended}",
                self.what
            )
        })
    }
}

pub(super) fn cases(history: &AccessHistory) -> [Cases; 3] {
    let all = &history.tenures;
    let read = history.leaders.iter().map(|&(call_ns, token)| {
        let later = all.iter().find(|it| it.return_ns < call_ns && it.token > Some(token))?;
        let reason = format!(
            "Leader returned a past leader: called at {}, it returned the key created at revision {token}, although \
             {} had succeeded with a later key",
            time(call_ns),
            later.what
        );
        Some(AccessViolation { at_ns: Some(call_ns), reason })
    });
    let streamed = history.observed.iter().flat_map(|tokens| tokens.windows(2)).map(|pair| {
        let [before, after] = [pair[0], pair[1]];
        (after < before).then(|| AccessViolation {
            at_ns: None,
            reason: format!("Observe went back to a past leader: from the key created at revision {before} to {after}"),
        })
    });
    let overlaps = all.iter().map(|it| AccessViolation::at(it.return_ns, it.overlap(all)));
    let late = all
        .iter()
        .map(|it| AccessViolation::at(it.return_ns, it.after_lease(it.lease_ended?, all)));
    [
        (EXCLUSIVE, overlaps.collect()),
        (LEASE_ALIVE, late.collect()),
        (LEADER_ORDER, read.chain(streamed).collect()),
    ]
}
