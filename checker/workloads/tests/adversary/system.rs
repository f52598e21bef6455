//! A simulated system that follows a specification, apart from one damaged operation.

use mettle_workloads::{Moment, Operation, Outcome};

use crate::random::Random;
use crate::specification::{Request, Specification};

/// The time between two entries of a history (ns).
const TICK_NS: u64 = 1_000_000;

/// What goes wrong with one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Damage {
    /// It is acknowledged, and has no effect.
    DropEffect,
    /// It is acknowledged, and takes effect later.
    DelayEffect,
    ApplyTwice,
    /// It takes effect, and is reported as failed.
    ApplyFailed,
    /// Its output comes from an earlier state.
    StaleOutput,
    ChangeOutput,
    /// Before it, the system returns to an earlier state.
    RollBack,
    /// Before it, the system returns to its initial state.
    Forget,
}

impl Damage {
    pub(crate) const ALL: [Damage; 8] = [
        Damage::DropEffect,
        Damage::DelayEffect,
        Damage::ApplyTwice,
        Damage::ApplyFailed,
        Damage::StaleOutput,
        Damage::ChangeOutput,
        Damage::RollBack,
        Damage::Forget,
    ];
}

/// The size of a history.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) clients: usize,
    /// The number of operations before the final ones.
    pub(crate) operations: usize,
}

#[derive(Clone, Copy)]
enum Phase {
    Idle,
    Called(usize),
    Served(usize),
}

struct System<'a, S: Specification> {
    specification: &'a S,
    random: &'a mut Random,
    /// Each state so far. The last is the current one.
    states: Vec<S::State>,
    history: Vec<Operation>,
    /// The operations that have yet to take effect, although their clients no longer wait.
    delayed: Vec<usize>,
    damage: Option<(usize, Damage)>,
    order: u64,
}

/// Returns a history in the order of its calls. Of ten operations, one fails and two have an unknown outcome.
pub(crate) fn run<S: Specification>(
    specification: &S,
    random: &mut Random,
    size: Size,
    damage: Option<Damage>,
) -> Vec<Operation> {
    let finals = specification.final_requests();
    let damage = damage.map(|damage| (random.index(size.operations + finals.len()), damage));
    let (states, history, delayed) = (vec![specification.initial()], Vec::new(), Vec::new());
    let mut system = System { specification, random, states, history, delayed, damage, order: 0 };
    let mut clients: Vec<(u64, Phase)> = (0..).zip(vec![Phase::Idle; size.clients]).collect();
    let mut new_process = size.clients as u64;
    while !clients.is_empty() {
        system.perhaps_apply_delayed();
        let client = system.random.index(clients.len());
        let (process, phase) = &mut clients[client];
        match *phase {
            Phase::Idle if system.history.len() == size.operations => _ = clients.remove(client),
            Phase::Idle => {
                let request = specification.draw(system.random, system.history.len() as u64 + 1);
                let outcome = match system.random.below(10) {
                    0 => Outcome::Aborted,
                    1 | 2 => Outcome::Unknown,
                    _ => Outcome::Committed,
                };
                *phase = Phase::Called(system.call(*process, request, outcome));
            }
            Phase::Called(index) => {
                system.serve(index);
                *phase = Phase::Served(index);
            }
            Phase::Served(index) => {
                system.history[index].end = system.tick();
                *phase = Phase::Idle;
                if system.history[index].outcome == Outcome::Unknown {
                    *process = new_process;
                    new_process += 1;
                }
            }
        }
    }
    for request in finals {
        let index = system.call(new_process, request, Outcome::Committed);
        system.perhaps_apply_delayed();
        system.serve(index);
        system.history[index].end = system.tick();
        system.history[index].is_final = true;
    }
    system.history
}

impl<S: Specification> System<'_, S> {
    fn tick(&mut self) -> Moment {
        self.order += 1;
        Moment { order: self.order, ns: self.order * TICK_NS }
    }

    fn call(&mut self, process: u64, (function, input): Request, outcome: Outcome) -> usize {
        let (index, call) = (self.history.len(), self.tick());
        let mut operation = Operation::new(index as u64, process, function, outcome, call);
        // As in Jepsen, a completion without a result repeats the input.
        (operation.call, operation.output, operation.input) = (Some(call), input.clone(), input);
        self.history.push(operation);
        index
    }

    fn effect(&mut self, index: usize, state: usize) -> (S::State, serde_json::Value) {
        self.random.pick(&self.specification.effects(&self.states[state], &self.history[index]))
    }

    fn apply(&mut self, index: usize) {
        let (next, _) = self.effect(index, self.states.len() - 1);
        self.states.push(next);
    }

    fn perhaps_apply_delayed(&mut self) {
        if !self.delayed.is_empty() && self.random.below(6) == 0 {
            let index = self.delayed.remove(self.random.index(self.delayed.len()));
            self.apply(index);
        }
    }

    fn serve(&mut self, index: usize) {
        let damage = self.damage.filter(|(at, _)| *at == index).map(|(_, damage)| damage);
        let earlier = self.random.index(self.states.len());
        match damage {
            Some(Damage::RollBack) => self.states.push(self.states[earlier].clone()),
            Some(Damage::Forget) => self.states.push(self.specification.initial()),
            Some(Damage::ApplyFailed) => {
                self.history[index].outcome = Outcome::Aborted;
                self.apply(index);
            }
            Some(Damage::ApplyTwice) if self.random.below(2) == 0 => self.apply(index),
            Some(Damage::ApplyTwice) => self.delayed.push(index),
            _ => {}
        }
        match self.history[index].outcome {
            Outcome::Committed => self.acknowledge(index, damage, earlier),
            Outcome::Aborted => {}
            Outcome::Unknown => match self.random.below(3) {
                0 => self.apply(index),
                1 => self.delayed.push(index),
                _ => {}
            },
        }
    }

    fn acknowledge(&mut self, index: usize, damage: Option<Damage>, earlier: usize) {
        let (next, mut output) = self.effect(index, self.states.len() - 1);
        match damage {
            Some(Damage::DropEffect) => {}
            Some(Damage::DelayEffect) => self.delayed.push(index),
            _ => self.states.push(next),
        }
        if damage == Some(Damage::StaleOutput) {
            output = self.effect(index, earlier).1;
        }
        let operation = &mut self.history[index];
        operation.output = output;
        // An output that only repeats an input says nothing.
        let is_echo = !operation.input.is_null() && operation.output == operation.input;
        if damage == Some(Damage::ChangeOutput) && !is_echo {
            self.specification.change(self.random, operation);
        }
    }
}
