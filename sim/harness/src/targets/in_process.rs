//! The target whose members run inside this process.

use std::sync::Arc;

use mettle_cluster::target::{Boot, Capabilities, Process, SET_ASIDE, Scope, Target, Tools};
use mettle_observe::model::Model;
use mettle_platform::{BoxFuture, Platform};

use super::Candidate;
use crate::custom::Custom;
use crate::server::ServerTools;
use crate::system::{CommandLine, MemberSpec};

inventory::submit!(Candidate {
    rank: u32::MAX,
    choose: |request| Some(Arc::new(InProcess(request.custom.clone()))),
});

/// A [`System`](crate::system::System), which is Mettle's server unless a test supplies its own.
struct InProcess(Custom);

impl Target for InProcess {
    fn name(&self, _: &Model) -> String {
        self.0.system_name()
    }

    fn tools(&self) -> &'static dyn Tools {
        &ServerTools
    }

    fn start_member(
        &self,
        boot: Boot,
        platform: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> Process {
        let (spec, flags) = (MemberSpec::of(&boot), CommandLine::from_flags(boot.flags));
        self.0.system.run_with_flags(spec, flags, platform, stop)
    }

    /// Only a simulated build runs a member inside this process.
    fn capabilities(&self) -> Capabilities {
        let is_mettle = cfg!(madsim) && self.0.is_mettle();
        Capabilities {
            has_maintenance_api: self.0.system.has_hashes(),
            handles_edge_cases: is_mettle,
            frees_client_resources: is_mettle,
            follows_recovery_tables: is_mettle,
            ..if cfg!(madsim) { Capabilities::BUILT_IN } else { Capabilities::default() }
        }
    }

    fn scope(&self) -> Scope {
        if self.0.is_mettle() || self.0.system.has_service_rules() {
            Scope::All
        } else {
            Scope::Safety
        }
    }

    fn probes(&self) -> &'static [&'static str] {
        self.0.system.probes()
    }

    fn member_id(&self, boot: &Boot) -> u64 {
        self.0.system.id(&MemberSpec::of(boot))
    }

    fn set_aside_directory(&self) -> Option<&'static str> {
        self.0.is_mettle().then_some(SET_ASIDE)
    }

    fn log_reader(&self) -> Option<crate::system::LogReader> {
        self.0.system.log_reader()
    }

    #[cfg(madsim)]
    fn observer_options(&self, spec: &mettle_spec::RunSpec) -> mettle_observe::observer::Options {
        crate::server::observer_options(spec.plan(), self.log_reader())
    }
}
