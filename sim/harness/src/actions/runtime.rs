//! Decides whether a fault applies to the way in which the simulated members run.

use mettle_scenarios::fault::executable::FAULTS;
use mettle_scenarios::plan::PlannedFault;

use crate::executable::{probes, selected, support};
use crate::run_context::RunContext;
use crate::traced::processes::has_probe;

/// Returns the fault to inject, or the reason to skip it.
pub(super) fn adapt(run: &RunContext, planned: &PlannedFault) -> Result<PlannedFault, String> {
    let Some(executables) = selected() else {
        let is_foreign =
            FAULTS.contains(&planned.fault.word()) || probes::needs_executable(planned);
        return if is_foreign { Err("it needs --server".to_owned()) } else { Ok(planned.clone()) };
    };
    if let Some(reason) = executables.refusal(planned.fault.kind(), run.plan.unrestricted) {
        return Err(reason.to_owned());
    }
    if support::as_documented(planned) != *planned {
        return Err(format!("{} with these options; see docs/etcd.md", support::UNDOCUMENTED));
    }
    let planned = probes::translate(planned.clone());
    if let Some(probe) = probes::needed(&planned).find(|it| !has_probe(it)) {
        return Err(format!(
            "the executable has no probe `{}`",
            mettle_scenarios::probes::name(probe)
        ));
    }
    Ok(planned)
}
