//! Finds the code that runs an action. Each action registers itself, so there is no list to extend.

use futures_util::future::BoxFuture;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::Fault;
use mettle_scenarios::plan::PlannedFault;

use crate::context::RunContext;

/// Performs an action on its resolved target, and returns when it is healed.
type Handler =
    for<'a> fn(&'a RunContext, &'a PlannedFault, &'a ResolvedTarget) -> BoxFuture<'a, ()>;

/// Keeps conflicting actions from starting until it is dropped.
pub(super) type Turn = Box<dyn Send>;

/// The code of one declared action, or of one family.
pub(super) struct Registration {
    pub(super) handles: fn(&Fault) -> bool,
    pub(super) scheduling: Scheduling,
    pub(super) run: Handler,
}

inventory::collect!(Registration);

/// The steps before an action runs.
pub(super) struct Scheduling {
    /// Starts what the action needs from the beginning of the traffic. It may be called repeatedly.
    pub(super) prepare: fn(&RunContext, &PlannedFault),
    /// Waits until no conflicting action is in progress.
    pub(super) admit: fn(&RunContext) -> BoxFuture<'_, Turn>,
    /// Chooses the target and checks the action's needs, or returns the reason to skip it.
    pub(super) resolve: fn(&RunContext, &PlannedFault) -> Result<ResolvedTarget, String>,
}

impl Scheduling {
    /// The action may overlap with any other.
    pub(super) const CONCURRENT: Scheduling = Scheduling {
        prepare: |_, _| {},
        admit: |_| Box::pin(async { Box::new(()) as Turn }),
        resolve: super::resolve,
    };
}

/// Returns `None` if this build cannot run the action. There is only one match, so the order of linking does not matter.
pub(super) fn find(action: &Fault) -> Option<&'static Registration> {
    inventory::iter::<Registration>().find(|it| (it.handles)(action))
}

/// Like [`find`], for an action that the target has accepted.
pub(super) fn of(action: &Fault) -> &'static Registration {
    find(action).unwrap_or_else(|| panic!("this build cannot run `{}`", action.word()))
}

/// Adds an action to the program: `register!(DECLARATION => function)`, optionally with its [`Scheduling`].
///
/// The function is an `async fn(&RunContext, &PlannedFault, &[Member])`, which acts on these members. The action's
/// impairments and exemptions end when it returns. If it exists only in simulation, put `#[cfg(madsim)]` before its
/// name and set `only_simulated`, so that a run on real processes still reads the action, and skips it.
macro_rules! register {
    ($declaration:path => $(#[$cfg:meta])? $function:path) => {
        register!($declaration => $(#[$cfg])? $function, $crate::action::registry::Scheduling::CONCURRENT);
    };
    ($declaration:path => $(#[$cfg:meta])? $function:path, $scheduling:expr) => {
        inventory::submit!(mettle_scenarios::kinds::Declared(&$declaration));

        $(#[$cfg])?
        inventory::submit!($crate::action::registry::Registration {
            handles: |action| action.word() == $declaration.name,
            scheduling: $scheduling,
            run: |run, planned, resolved| Box::pin(async move {
                let span = run.fault_begins(planned, resolved);
                $function(run, planned, &resolved.group).await;
                run.fault_ends(planned, span);
            }),
        });
    };
}

/// Registers the function that runs all variants of a fault enum, and optionally their [`Scheduling`].
macro_rules! register_family {
    ($family:path => $function:path) => {
        register_family!($family => $function, $crate::action::registry::Scheduling::CONCURRENT);
    };
    ($family:path => $function:path, $scheduling:expr) => {
        inventory::submit!($crate::action::registry::Registration {
            handles: |action| matches!(action, $family(_)),
            scheduling: $scheduling,
            run: |run, planned, resolved| Box::pin(async move {
                let $family(fault) = &planned.fault else { unreachable!("`handles` accepted it") };
                $function(run, planned, resolved, fault).await;
            }),
        });
    };
}

pub(super) use {register, register_family};

#[cfg(test)]
mod tests {
    use mettle_scenarios::fault;

    use super::*;
    use crate::target::test_plan;

    #[test]
    fn every_action_that_this_build_can_run_has_one_handler() {
        for (_, kind) in fault::all().filter(|(_, it)| cfg!(madsim) || it.only_simulated.is_none())
        {
            let probe = if kind.word == "crash_at" { "probe = 'log truncated'" } else { "" };
            let plan =
                test_plan(&format!("members = 5\n[[fault]]\nkind = '{}'\n{probe}", kind.word));
            let action = &plan.faults[0].fault;
            let handlers = inventory::iter::<Registration>().filter(|it| (it.handles)(action));
            assert_eq!(handlers.count(), 1, "{}", kind.word);
        }
    }
}
