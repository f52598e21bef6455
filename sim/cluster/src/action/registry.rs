//! Finds the code that runs an action. Each action registers itself, so there is no list to extend.

use futures_util::future::BoxFuture;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_spec::Action;

use crate::context::RunContext;

/// Performs an action on its resolved target, and returns when it is healed.
type Handler =
    for<'a> fn(&'a RunContext, &'a PlannedFault, &'a ResolvedTarget) -> BoxFuture<'a, ()>;

/// The code of one declared action, or of one released family.
pub(super) struct Registration {
    pub(super) handles: fn(&Action) -> bool,
    pub(super) run: Handler,
}

inventory::collect!(Registration);

/// Returns the handler of an action. There is only one, so the order of linking does not matter.
pub(super) fn handler(action: &Action) -> Handler {
    let found = inventory::iter::<Registration>().find(|it| (it.handles)(action));
    found.unwrap_or_else(|| panic!("this build cannot run `{}`", action.name())).run
}

/// Adds an action to the program: `register!(DECLARATION => function)`.
///
/// The function is an `async fn(&RunContext, &PlannedAction, &[Member])`, which acts on these members. The action's
/// impairments and exemptions end when it returns. If it exists only in simulation, put `#[cfg(madsim)]` before its
/// name and set `only_simulated`, so that a run on real processes still reads the action, and skips it.
macro_rules! register {
    ($declaration:path => $(#[$cfg:meta])? $function:path) => {
        inventory::submit!(mettle_kinds::Declared(&$declaration));

        $(#[$cfg])?
        inventory::submit!($crate::action::registry::Registration {
            handles: |action| action.name() == $declaration.name,
            run: |run, planned, resolved| Box::pin(async move {
                let span = run.fault_begins(planned, resolved);
                $function(run, &mettle_spec::PlannedAction::from(planned), &resolved.group).await;
                run.fault_ends(planned, span);
            }),
        });
    };
}

/// Registers the function that runs all variants of a released fault enum.
macro_rules! register_family {
    ($family:path => $function:path) => {
        inventory::submit!($crate::action::registry::Registration {
            handles: |action| matches!(action.fault(), Some($family(_))),
            run: |run, planned, resolved| {
                let $family(fault) = &planned.fault else { unreachable!("`handles` accepted it") };
                Box::pin($function(run, planned, resolved, fault))
            },
        });
    };
}

pub(super) use {register, register_family};

#[cfg(test)]
mod tests {
    use mettle_scenarios::fault::{self, Fault};

    use super::*;
    use crate::target::test_plan;

    #[test]
    fn every_action_that_this_build_can_run_has_one_handler() {
        for (_, kind) in fault::all().filter(|(_, it)| cfg!(madsim) || it.only_simulated.is_none())
        {
            let probe = if kind.word == "crash_at" { "probe = 'log cut'" } else { "" };
            let plan =
                test_plan(&format!("members = 5\n[[fault]]\nkind = '{}'\n{probe}", kind.word));
            let action = Action::from(&plan.faults[0].fault);
            let handlers = inventory::iter::<Registration>().filter(|it| (it.handles)(&action));
            // The operator schedules these itself.
            let is_maintenance = matches!(action.fault(), Some(Fault::Maintenance(_)));
            assert_eq!(handlers.count(), usize::from(!is_maintenance), "{}", kind.word);
        }
    }
}
