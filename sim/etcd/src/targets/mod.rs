//! Chooses the [`Target`] of a run.

mod in_process;
#[cfg(test)]
#[cfg(madsim)]
mod member_tests;
#[cfg(test)]
#[cfg(madsim)]
mod run_tests;

use std::sync::Arc;

use mettle_cluster::target::Target;
use mettle_cluster::target::executable::{Executable, Programs};
use mettle_cluster::target::real::{Real, RealServers};

use crate::custom::Custom;
use crate::server::ServerTools;

/// Returns the target of a run on real servers, on executables, or otherwise on `custom`'s system.
pub(crate) fn choose(
    custom: &Custom,
    programs: Option<Programs>,
    real: Option<Real>,
) -> Arc<dyn Target> {
    match (real, programs) {
        (Some(settings), _) => {
            let has_maintenance_api = custom.system.has_hashes();
            Arc::new(RealServers { settings, has_maintenance_api, tools: &ServerTools })
        }
        (None, Some(programs)) => Arc::new(Executable::new(programs, &ServerTools)),
        (None, None) => Arc::new(in_process::InProcess(custom.clone())),
    }
}
