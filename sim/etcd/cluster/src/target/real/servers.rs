//! The target whose members are real processes.

use mettle_observe::model::Model;
use mettle_observe::spec::RunSpec;
use mettle_platform::{BoxFuture, Platform};
use mettle_scenarios::plan::PlannedFault;

use super::{Real, Servers, can_inject};
use crate::target::{Boot, Capabilities, Ended, Process, Scope, Target, Tools};
#[cfg(not(madsim))]
use {
    super::{Cluster, Endpoints, Environment, Server, Stalls},
    crate::error::HarnessError,
    mettle_world::{stream::Streams, trace::Trace},
    std::io,
};

/// Servers that the harness starts on this machine, or an existing cluster.
pub struct RealServers {
    /// Where the servers come from, and what they promise.
    pub settings: Real,
    /// Whether they have etcd's maintenance API.
    pub has_maintenance_api: bool,
    /// See [`Target::tools`].
    pub tools: &'static dyn Tools,
}

/// Real members that have been started or found.
#[cfg(not(madsim))]
pub enum Launched {
    /// Processes into which the run injects its faults.
    Processes(Box<Environment>, Cluster, Stalls),
    /// A cluster that others operate.
    Existing(Endpoints),
}

impl Target for RealServers {
    fn name(&self, _: &Model) -> String {
        self.settings.system()
    }

    fn tools(&self) -> &'static dyn Tools {
        self.tools
    }

    fn start_member(&self, _: Boot, _: Platform, _: BoxFuture<'static, ()>) -> Process {
        Box::pin(async { Err(Ended::own("real processes need a build without the simulator")) })
    }

    fn capabilities(&self) -> Capabilities {
        let is_shared = matches!(self.settings.servers, Servers::Running(_));
        Capabilities {
            has_maintenance_api: self.has_maintenance_api,
            is_shared,
            has_no_known_deviations: self.settings.promises,
            ..Capabilities::default()
        }
    }

    fn scope(&self) -> Scope {
        if self.settings.promises { Scope::All } else { Scope::Etcd }
    }

    fn adapt(&self, _: &RunSpec, planned: &PlannedFault) -> Result<PlannedFault, String> {
        can_inject(planned).map(|()| planned.clone()).map_err(str::to_owned)
    }

    #[cfg(not(madsim))]
    fn launch(&self, spec: &RunSpec, trace: Trace) -> Result<Launched, HarnessError> {
        match self.settings.servers.clone() {
            Servers::Started { program, flags, data } => {
                start(spec, Server { program, data }, flags, trace)
                    .map_err(|cause| HarnessError::NoCluster { cause })
            }
            Servers::Running(endpoints) => Ok(Launched::Existing(endpoints)),
        }
    }
}

#[cfg(not(madsim))]
fn start(spec: &RunSpec, server: Server, flags: Vec<String>, trace: Trace) -> io::Result<Launched> {
    let has_regions = spec.network.longest_latency() != spec.network.latency;
    let has_caches = spec.traffic.cache_clients + spec.traffic.calls.proxy_permille > 0;
    if spec.has_roles() || has_regions || has_caches {
        let reason = "arbiters, read replicas, regions, cache clients and the proxy run only in the simulator";
        return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
    }
    let streams = Streams::new(spec.seed);
    let (environment, proxies) =
        Environment::new(streams, trace, spec.members, &server.data.join("clients"))?;
    let data = server.data.clone();
    let cluster = Cluster::start_with_flags(spec.plan(), &environment, server, flags, proxies)?;
    let members = cluster.clone();
    let stalls = Stalls::watch(environment.now(), &data, move || {
        let members = members.processes().into_iter().map(|(_, process)| process);
        members.chain([std::process::id()]).collect()
    })?;
    Ok(Launched::Processes(Box::new(environment), cluster, stalls))
}
