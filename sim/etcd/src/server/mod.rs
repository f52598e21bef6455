//! All of the harness's calls into Mettle's server: its configuration, its exits, its recovery and its tools.

mod config;
#[cfg(madsim)]
mod core_cases;
mod exit;
#[cfg(madsim)]
mod recovery;
mod signer;
#[cfg(test)]
mod tests;
mod tools;

use mettle_platform::{BoxFuture, Platform};
use mettle_server::api::AccessConfig;
use mettle_server::config::Config;
use mettle_server::node::Fatal;

pub use config::config;
pub(crate) use config::{auth, lower_limits, parse_flags};
pub(crate) use exit::ended;
pub(crate) use tools::ServerTools;

/// Runs a server until `stop` completes. All callers share this one compiled copy of its future.
pub(crate) fn run(
    config: Config,
    access: AccessConfig,
    platform: Platform,
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, Result<(), Fatal>> {
    Box::pin(mettle_server::server::run_with_access(config, access, platform, stop, None))
}

/// Returns how the observer follows a server that reports its events, as Mettle's does.
#[cfg(madsim)]
pub(crate) fn observer_options(
    plan: &mettle_scenarios::Plan,
    log_reader: Option<mettle_observe::wal::LogReader>,
) -> mettle_observe::observer::Options {
    mettle_observe::observer::Options {
        log_reader,
        recovery: Some(std::sync::Arc::new(recovery::ServerRecovery::new(plan))),
        is_polled: false,
        // These serve only a sweep's coverage, so no fault or request is aimed at them.
        is_only_counted: |probe| {
            probe.starts_with(mettle_cluster::target::limits::PROBE_PREFIX)
                || mettle_server::api::access_refusal_probes().any(|it| it == probe)
        },
    }
}

/// Plans a scenario that has `settings` after its `[cluster]` line.
#[cfg(test)]
pub(crate) fn test_plan(settings: &str) -> mettle_scenarios::Plan {
    use mettle_cluster::target::CRASH_PROBES;
    let text = format!("title = 't'\nwhy = 'w'\n[cluster]\n{settings}\n");
    let scenario = mettle_scenarios::parse("x", "test/x", &text, CRASH_PROBES).unwrap();
    mettle_plans::planner::plan(&scenario, 1, &[], CRASH_PROBES)
}
