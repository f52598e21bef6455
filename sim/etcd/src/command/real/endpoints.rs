//! `real --endpoints`: checks an existing cluster.

use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_sweep::child::Forward;
use mettle_sweep::interrupt;

use super::super::report_dir::is_free;
use super::super::repro;
use super::super::run::drawn_seed;
use super::{RealRun, binaries, each, job, plans, report};
use crate::args::RealArgs;
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::parent::{self, RunEnd};
use crate::planner;
use mettle_cluster::target::real::{Endpoints, Real, Servers};

/// The scenario used when the command names none.
const DEFAULT: &str = "title = 'An existing cluster'\nwhy = 'Any faults are injected by its operator.'\n[cluster]\n\
                       [traffic]\npace = '20ms'";

/// Checks that may go unexercised, because a run on a shared cluster gives them nothing to examine.
const NOT_EXAMINED: [&str; 3] = ["session", "watch.live", "watch.prev_kv"];

pub(super) fn check(
    args: &RealArgs,
    cluster: Endpoints,
    console: Console,
) -> Result<u8, HarnessError> {
    let plans = if let Some(word) = &args.scenario {
        plans(args, word)?.1
    } else {
        let scenario = mettle_scenarios::parse("the default scenario", "endpoints", DEFAULT, &[])?;
        let first = args.seed.map_or_else(drawn_seed, Ok)?;
        (first..first.saturating_add(args.runs))
            .map(|seed| planner::plan(&scenario, seed, &[]))
            .collect()
    };
    let has_faults = plans.iter().any(|plan| !plan.faults.is_empty());
    let left_out =
        Vec::from_iter(has_faults.then(|| "all faults: --endpoints injects none".to_owned()));
    let plans: Vec<Plan> =
        plans.into_iter().map(|plan| without_faults(plan, args.duration)).collect();
    let (runner, repro) = (binaries::runner(console)?, repro::typed());
    let under = format!("keys under {}", cluster.prefix);
    let real = Real { servers: Servers::Running(cluster), promises: false };
    let seconds = plans.first().map_or(0.0, |plan| plan.duration_ns as f64 / 1e9);
    console.text(&format!(
        "{}, {under}, for {seconds} s; Ctrl-C ends the traffic early",
        real.system()
    ));
    interrupt::install();
    let run = |plan: Plan| {
        let report = report(args, &plan);
        is_free(&report)?;
        let mut job = job(plan, &real, runner.clone(), &report, &repro)?;
        job.forward = Forward { stderr: Some(warn), interrupt: true };
        let RunEnd { verdict, cost, .. } = parent::run(&job);
        Ok(RealRun { verdict: verdict?, cost, report, repro: repro.clone(), data: None })
    };
    Ok(each(args, plans.into_iter().take_while(|_| !interrupt::is_set()), run, &left_out, console))
}

/// Adapts a plan to an existing cluster. Only its duration, client and key counts, pace and deadlines apply.
fn without_faults(plan: Plan, duration_ns: Option<u64>) -> Plan {
    let floor = Floor { not_examined: NOT_EXAMINED.map(str::to_owned).into(), ..Floor::default() };
    let duration_ns = duration_ns.unwrap_or(plan.duration_ns);
    Plan { faults: Vec::new(), dropped: Vec::new(), tape: None, floor, duration_ns, ..plan }
}
