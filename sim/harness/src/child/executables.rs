//! Prepares a run of executables, and describes them for its report.

use std::sync::Arc;

use mettle_checker::history;
use mettle_scenarios::Plan;

use super::stale_renewals;
use crate::custom::Custom;
use crate::error::HarnessError;
use crate::executable::{Record, selected, support};
use crate::model::Model;
use crate::traced::{Identity, Traced, processes};

const CPU_IS_VISIBLE: &str = "that the run repeats on another CPU, or if the program uses RDRAND: this machine cannot trap `cpuid`";

/// Returns the system to run, and what it leaves unchecked.
pub(super) fn prepare(
    plan: &Plan,
    custom: &Custom,
) -> Result<(Custom, Vec<&'static str>), HarnessError> {
    if selected().is_none() {
        return Ok((custom.clone(), Vec::new()));
    }
    support::check(plan)?;
    let fixes_cpu = processes::check_support()
        .map_err(|cause| HarnessError::InChild { reason: cause.to_string(), trace: Vec::new() })?;
    let not_checked =
        support::NOT_CHECKED.into_iter().chain((!fixes_cpu).then_some(CPU_IS_VISIBLE));
    Ok((Custom { system: Arc::new(Traced), ..custom.clone() }, not_checked.collect()))
}

/// Withdraws the responses that etcd makes no promise about.
pub(super) fn adapt_history(records: &mut [history::Record], model: &Model) {
    let epochs_ns: Vec<_> = model.epochs().iter().map(|it| it.began_ns).collect();
    if selected().is_some() && stale_renewals::make_unknown(records, &epochs_ns) {
        model
            .not_checked("renewals in a term that had ended, which etcd does not order".to_owned());
    }
}

/// Returns the name of the system. It has no path, which may differ in a replay.
pub(super) fn name(model: &Model) -> String {
    let versions = Identity::with(model, |it| Vec::from_iter(it.versions.clone()).join(" and "));
    format!("executable {}", versions.escape_debug()).trim_end().to_owned()
}

pub(super) fn record(model: &Model) -> Option<Record> {
    Some(Record::new(selected()?, Identity::with(model, |it| it.hashes.clone())))
}
