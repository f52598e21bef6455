//! Makes planned faults happen: one file a family, each fault measured.
//!
//! Every fault of the plan is a task of its own. The task waits for the fault's time and for what
//! the fault waits for, resolves the target (the leader of that moment, a follower by a keyed coin),
//! asks the atlas whether one more copy may be damaged, acts, and undoes the fault after its
//! duration, at the latest when traffic ends. The [`Ledger`](crate::effects::Ledger) counts
//! what was armed, what fired, and what had an effect, as the fault list defines it for each kind.
//!
//! A family's file is the twin of the file of that name in `scenarios/src/fault/`: that one says
//! what the fault is called and whom it may be aimed at, this one how the fault is armed and healed,
//! and what counts as its effect.

mod client;
#[cfg(madsim)]
mod clock;
mod cut;
#[cfg(madsim)]
mod disk;
#[cfg(madsim)]
mod image;
mod link;
mod links;
mod network;
mod operator;
mod process;
#[cfg(madsim)]
mod repair;
mod start;
mod witness;

use mettle_scenarios::fault::{Fault, ImageFault, Trigger};
use mettle_scenarios::plan::PlannedFault;

use crate::machine;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::target::ResolvedTarget;
use crate::trace::Kind;

#[cfg(madsim)]
pub(crate) use start::begin;

/// Runs one planned fault from its beginning to its undoing.
pub async fn run(run: RunContext, planned: PlannedFault) {
    let Some(planned) = start::begin(&run, planned).await else { return };
    if run.environment.streams.has_forked(run.environment.now_ns()) {
        return;
    }
    let able = if cfg!(madsim) { Ok(()) } else { machine::can_do(&planned) };
    let resolved = match able.map_err(str::to_owned).and_then(|()| resolve(&run, &planned)) {
        Ok(resolved) => resolved,
        Err(reason) => return skip(&run, &planned, &reason),
    };
    #[cfg(madsim)]
    let began_ns = run.environment.now_ns();
    match &planned.fault {
        Fault::Network(fault) => network::run(&run, &planned, &resolved, fault).await,
        Fault::Cut(fault) => cut::run(&run, &planned, &resolved, fault).await,
        Fault::Link(fault) => link::run(&run, &planned, &resolved, fault).await,
        Fault::Process(fault) => process::run(&run, &planned, &resolved, fault).await,
        Fault::Client(fault) => client::run(&run, &planned, &resolved, fault).await,
        Fault::Maintenance(_) => unreachable!("the operator of a maintenance run does it"),
        Fault::Operator(act) => operator::run(&run, &planned, &resolved, *act).await,
        #[cfg(madsim)]
        Fault::Disk(fault) => disk::run(&run, &planned, &resolved, fault).await,
        #[cfg(madsim)]
        Fault::Image(fault) => image::run(&run, &planned, &resolved, fault).await,
        #[cfg(madsim)]
        Fault::Clock(fault) => clock::run(&run, &planned, &resolved, fault).await,
        #[cfg(not(madsim))]
        Fault::Disk(_) | Fault::Image(_) | Fault::Clock(_) => {
            unreachable!("a machine cannot do it: it was left out")
        }
    }
    #[cfg(madsim)]
    repair::watch(&run, &planned, &resolved.group, began_ns).await;
}

/// The fault does not happen, and the run says why.
pub(crate) fn skip(run: &RunContext, planned: &PlannedFault, reason: &str) {
    run.note(Kind::Fault, format_args!("{} is skipped: {reason}", planned.id));
    run.ledger.skipped(planned.id);
}

/// Whom the fault strikes at this moment, or why nobody.
fn resolve(run: &RunContext, planned: &PlannedFault) -> Result<ResolvedTarget, String> {
    let kind = planned.fault.kind();
    let mut view = run.view();
    view.struck = struck(run, planned);
    if kind.targets.strikes_stopped {
        let gone = run.cluster.gone();
        view.running = view.members.iter().copied().filter(|m| !gone.contains(m)).collect();
    }
    let candidates = view.running.clone();
    if planned.fault.damages() {
        view.running = run.atlas.open_to(&view.running);
    }
    let nobody = || {
        if view.running.len() < candidates.len() {
            "no more copies may be damaged".to_owned()
        } else {
            format!("{}: nobody to strike", planned.target)
        }
    };
    let mut resolved = view.resolve(planned.id, planned.target).ok_or_else(nobody)?;
    if planned.fault == Fault::Image(ImageFault::Swap) {
        resolved = view.with_partner(planned.id, resolved, &candidates).ok_or_else(nobody)?;
    }
    if let Some(why) = witness::missing(run, planned) {
        return Err(why.to_owned());
    }
    #[cfg(madsim)]
    if let Some(why) = operator::objection(run, planned) {
        return Err(why.to_owned());
    }
    if planned.fault.damages() {
        let empty: Vec<Member> =
            view.members.iter().copied().filter(|m| !run.observer.holds_a_log(*m)).collect();
        run.atlas.damage(&resolved.group, &empty).map_err(|too_many| too_many.to_string())?;
    }
    Ok(resolved)
}

/// Whom the steps before have struck, and the fault that was waited for.
pub(crate) fn struck(run: &RunContext, planned: &PlannedFault) -> Vec<Member> {
    let mut struck = Vec::new();
    let mut follows = planned.start.as_ref().and_then(|start| start.follows);
    while let Some(id) = follows {
        struck.extend(run.ledger.struck(id));
        let before = run.plan.faults.iter().find(|other| other.id == id);
        follows = before.and_then(|before| before.start.as_ref()?.follows);
    }
    if let Some(Trigger::Fault(name)) = planned.trigger() {
        let named = run.plan.faults.iter().filter(|other| other.name.as_ref() == Some(name));
        struck.extend(named.flat_map(|other| run.ledger.struck(other.id)));
    }
    struck.sort_unstable();
    struck.dedup();
    struck
}
