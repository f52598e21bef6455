//! The actions of a run: what each does, to which members, and when.

use mettle_kinds::{Declaration, Parameter, STEPS_KEY, Step};
use mettle_scenarios::fault::{self, ClientFault, Fault, Kind, Start, Target, Trigger};
use serde_json::{Map, Value};

/// Maximum number of writes that one fault has in flight.
pub const FAULT_WRITES_MAX: u16 = mettle_kinds::released::WRITE_BURST.concurrent_calls;

/// An action with its target and schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedAction {
    /// Selects the action's random streams. Unique in the run.
    pub id: u32,
    /// The action and its parameters.
    pub action: Action,
    /// The affected members or link.
    pub target: Target,
    /// The start time. With `start`, the time at which the action starts to wait.
    pub at_ns: u64,
    /// The duration, or 0 for an instantaneous action.
    pub duration_ns: u64,
    /// The name by which the trigger `fault:NAME` refers to this action.
    pub name: Option<String>,
    /// The condition that the action waits for. If `None`, it starts at `at_ns`.
    pub start: Option<Start>,
}

impl PlannedAction {
    /// Returns the trigger that the action waits for, if any.
    pub fn trigger(&self) -> Option<&Trigger> {
        self.start.as_ref()?.after.as_ref()
    }

    /// Returns the steps that the plan lists, or `None` if the run draws them.
    pub fn steps(&self) -> Option<Vec<Step>> {
        let Action::Named(declaration, Arguments(fields)) = &self.action else { return None };
        fields.get(STEPS_KEY)?.as_array()?.iter().map(|it| declaration.step(it.as_str()?)).collect()
    }

    /// Returns the values of the parameters. Panics unless the action has a declaration.
    pub fn arguments(&self) -> &Arguments {
        match &self.action {
            Action::Named(_, arguments) => arguments,
            Action::Fault(fault) => panic!("`{}` has its parameters in its variant", fault.word()),
        }
    }
}

/// A fault or an operator's action, with its parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// An action that has a variant in the released enums. It is what that variant says.
    Fault(Fault),
    /// An action that has a declaration.
    Named(&'static Declaration, Arguments),
}

impl Action {
    /// Returns the action's name, such as `power_loss`.
    pub fn name(&self) -> &'static str {
        self.kind().word
    }

    /// Returns the description of the action's kind.
    pub fn kind(&self) -> &'static Kind {
        match self {
            Action::Fault(fault) => fault.kind(),
            Action::Named(declaration, _) => {
                fault::named(declaration.name).expect("every declaration has a kind").1
            }
        }
    }

    /// Returns the action's variant in the released enums, if it has one.
    pub fn fault(&self) -> Option<&Fault> {
        match self {
            Action::Fault(fault) => Some(fault),
            Action::Named(..) => None,
        }
    }

    /// Returns whether the action counts against the fault budget.
    pub fn damages(&self) -> bool {
        match self {
            Action::Fault(fault) => fault.damages(),
            Action::Named(declaration, _) => declaration.damages,
        }
    }

    /// Returns the most calls that the action has in flight.
    pub(crate) fn concurrent_calls(&self) -> u16 {
        match self {
            Action::Fault(Fault::Client(ClientFault::Overload { .. })) => FAULT_WRITES_MAX,
            Action::Fault(_) => 0,
            Action::Named(declaration, _) => declaration.concurrent_calls,
        }
    }
}

/// The values of a declared action's parameters. Asking for another parameter, or another type, panics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arguments(pub(crate) Map<String, Value>);

impl Arguments {
    /// Returns an integer, or a time in ns.
    pub fn number(&self, parameter: &Parameter) -> u64 {
        self.get(parameter, Value::as_u64)
    }

    /// Returns a boolean.
    pub fn flag(&self, parameter: &Parameter) -> bool {
        self.get(parameter, Value::as_bool)
    }

    /// Returns the chosen string.
    pub fn choice(&self, parameter: &Parameter) -> &str {
        self.get(parameter, Value::as_str)
    }

    fn get<'a, T>(&'a self, parameter: &Parameter, typed: fn(&'a Value) -> Option<T>) -> T {
        let value = self.0.get(&parameter.field()).and_then(typed);
        value.unwrap_or_else(|| panic!("the action has no `{}` of this type", parameter.key))
    }
}
