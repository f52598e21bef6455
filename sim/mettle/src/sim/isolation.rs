//! The methods that say which memory the Rust nodes share.

use super::Sim;

/// By default, Rust nodes and engines are *isolated*: each start is a new process, with fresh statics. That needs x86-64
/// and ptrace.
///
/// The process repeats the test's code up to this simulation, on its simulated machine. So it has its own copy of every
/// captured value, and shares no memory with other nodes, clients or conditions.
impl Sim {
    /// Runs all Rust nodes as threads of the test's process, which is faster and needs no ptrace. The summary says so.
    ///
    /// Their statics are then shared and survive a restart, so a cache in one can hide a lost write.
    pub fn single_process(mut self) -> Sim {
        self.0.system.rules.is_isolated = false;
        self
    }

    /// Keeps the nodes isolated, as they are by default. It undoes [`Sim::single_process`].
    pub fn isolated(mut self) -> Sim {
        self.0.system.rules.is_isolated = true;
        self.0.system.demands_isolation = true;
        self
    }

    /// Sets an environment variable in each isolated process, which inherits none. Reports record it.
    pub fn env(mut self, name: &str, value: impl ToString) -> Sim {
        self.0.system.rules.environment.insert(name.to_owned(), value.to_string());
        self
    }

    /// Lets nodes wake each other's threads through memory, as with a channel in place of the network. That needs a
    /// [single process](Sim::single_process), so this selects one, unless the test calls [`Sim::isolated`].
    ///
    /// Without it, such a wake-up gives a warning, because a shared thread pool would use the wrong disk.
    pub fn allow_shared_wakeups(mut self) -> Sim {
        self.0.system.rules.allows_shared_wakeups = true;
        if self.0.system.demands_isolation { self } else { self.single_process() }
    }
}
