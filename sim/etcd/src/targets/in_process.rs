//! The target whose members run inside this process.

use mettle_cluster::target::{Boot, Capabilities, Process, SET_ASIDE, Scope, Target, Tools};
use mettle_observe::model::Model;
use mettle_platform::{BoxFuture, Platform};

use crate::custom::Custom;
use crate::server::ServerTools;
use crate::system::{CommandLine, MemberSpec};

/// A [`System`](crate::system::System), which is Mettle's server unless a test supplies its own.
pub(super) struct InProcess(pub(super) Custom);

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
        let has_maintenance_api = self.0.system.has_hashes();
        if !cfg!(madsim) {
            return Capabilities { has_maintenance_api, ..Capabilities::default() };
        }
        if self.0.is_mettle() {
            return Capabilities { has_maintenance_api, ..Capabilities::BUILT_IN };
        }
        // Another system has only etcd's API. It runs on the simulator's platform, with its hook and all its disk faults.
        Capabilities {
            has_maintenance_api,
            reports_events: true,
            survives_torn_sectors: true,
            syncs_directories: true,
            has_no_known_deviations: true,
            ..Capabilities::default()
        }
    }

    fn scope(&self) -> Scope {
        if self.0.is_mettle() || self.0.system.has_service_rules() {
            Scope::All
        } else {
            Scope::Safety
        }
    }

    fn is_mettled(&self) -> bool {
        self.0.is_mettle()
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
    fn observer_options(
        &self,
        spec: &mettle_observe::spec::RunSpec,
    ) -> mettle_observe::observer::Options {
        crate::server::observer_options(spec.plan(), self.log_reader())
    }
}
