//! Exemptions for faults on clients or client connections. They cover only the calls and streams that they target.

use super::{FaultSpan, ServedRun, Strikes};

impl ServedRun<'_> {
    /// Returns whether a client-side fault may have affected a call to `member` in this interval.
    pub(super) fn affects_call(&self, member: u64, from_ns: u64, to_ns: u64) -> bool {
        self.strikes(&[Strikes::Calls, Strikes::Clients], member, from_ns, to_ns)
    }

    /// Returns whether a client-side fault may have affected a watch stream to `member` in this interval.
    pub(super) fn affects_stream(&self, member: u64, from_ns: u64, to_ns: u64) -> bool {
        self.strikes(&[Strikes::Streams, Strikes::Clients], member, from_ns, to_ns)
    }

    /// Extends each fault by the recovery timeout, since a broken connection gets as long to recover as a cluster.
    fn strikes(&self, kinds: &[Strikes], member: u64, from_ns: u64, to_ns: u64) -> bool {
        let holds = |span: &&FaultSpan| {
            span.start_ns <= to_ns
                && from_ns < span.end_ns.saturating_add(self.settings.recovery_ns)
        };
        let mut faults = self.faults.iter().filter(holds);
        faults.any(|span| kinds.contains(&span.strikes) && span.group.contains(&member))
    }
}
