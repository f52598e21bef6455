//! Exemptions for faults on clients or client connections. They cover only the calls and streams that they target.

use super::{Exemption, Run, Scope};

impl Run<'_> {
    /// Returns whether a client-side fault may have affected a call to `member` in this interval.
    pub(super) fn affects_call(&self, member: u64, from_ns: u64, to_ns: u64) -> bool {
        self.strikes(
            |scope| matches!(scope, Scope::Calls(_) | Scope::Clients(_)),
            member,
            from_ns,
            to_ns,
        )
    }

    /// Returns whether a client-side fault may have affected a watch stream to `member` in this interval.
    pub(super) fn affects_stream(&self, member: u64, from_ns: u64, to_ns: u64) -> bool {
        self.strikes(
            |scope| matches!(scope, Scope::Streams(_) | Scope::Clients(_)),
            member,
            from_ns,
            to_ns,
        )
    }

    /// Extends each fault by the recovery timeout, since a broken connection gets as long to recover as a cluster.
    fn strikes(&self, covers: fn(&Scope) -> bool, member: u64, from_ns: u64, to_ns: u64) -> bool {
        let holds = |exemption: &&Exemption| {
            exemption.interval.start <= to_ns
                && from_ns < exemption.interval.end.saturating_add(self.settings.recovery_ns)
        };
        let mut faults = self.exemptions.iter().filter(holds);
        faults.any(|exemption| {
            let scope = &exemption.scope;
            // A proxy or a library carries calls and streams on one connection, to any member.
            if member == 0 {
                !scope.is_of_cluster()
            } else {
                covers(scope) && scope.members().contains(&member)
            }
        })
    }
}
