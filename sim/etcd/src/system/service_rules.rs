//! Turns on the availability checks for a system that does not ask for them.

use std::sync::Arc;

use mettle_platform::{BoxFuture, Platform};

use super::{CommandLine, LogReader, MemberSpec, Process, System};

/// The same system, for which [`System::has_service_rules`] is true.
pub struct WithServiceRules(pub Arc<dyn System>);

impl System for WithServiceRules {
    fn run(&self, seat: MemberSpec, platform: Platform, stop: BoxFuture<'static, ()>) -> Process {
        self.0.run(seat, platform, stop)
    }

    fn run_with_flags(
        &self,
        seat: MemberSpec,
        flags: CommandLine,
        platform: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> Process {
        self.0.run_with_flags(seat, flags, platform, stop)
    }

    fn name(&self) -> String {
        self.0.name()
    }

    fn id(&self, seat: &MemberSpec) -> u64 {
        self.0.id(seat)
    }

    fn probes(&self) -> &'static [&'static str] {
        self.0.probes()
    }

    fn log_reader(&self) -> Option<LogReader> {
        self.0.log_reader()
    }

    fn has_hashes(&self) -> bool {
        self.0.has_hashes()
    }

    fn has_service_rules(&self) -> bool {
        true
    }
}
