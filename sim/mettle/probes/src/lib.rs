//! Assertions, probes and injected misbehaviour for production code, which act only in a Mettle simulation.
//!
//! Outside a simulation, no argument is evaluated. In a build without the `mettle` crate, the macros are dead code, and
//! this crate has no dependencies.
//!
//! ```
//! use mettle_probes::{always, buggify, probe, sometimes};
//!
//! # let (applied, committed, waiting) = (1, 2, 3);
//! always!(applied <= committed, "applied {applied} of {committed}");
//! let limit = if buggify!("tiny batch") { 1 } else { 1000 };
//! sometimes!(waiting > limit, "a batch is full");
//! probe!("batch written");
//! ```

#[doc(hidden)]
pub mod hook;

/// Fails the run if the condition is false. A message is optional, as in [`assert!`].
#[macro_export]
macro_rules! always {
    ($condition:expr $(,)?) => { $crate::always!($condition, "") };
    ($condition:expr, $($message:tt)+) => {
        if let ::core::option::Option::Some(simulator) = $crate::hook::simulator() {
            let site = $crate::__site!(Always, ::core::stringify!($condition));
            if $condition {
                simulator.reached(site);
            } else {
                simulator.violated(site, &::std::format!($($message)+));
            }
        }
    };
}

/// States that the condition is true at least once in some run. A test reports it otherwise, even if this line never
/// runs. The name is optional.
#[macro_export]
macro_rules! sometimes {
    ($condition:expr $(,)?) => {
        $crate::sometimes!($condition, ::core::stringify!($condition))
    };
    ($condition:expr, $name:expr $(,)?) => {
        if let ::core::option::Option::Some(simulator) = $crate::hook::simulator() {
            if $condition {
                simulator.reached($crate::__site!(Sometimes, $name));
            }
        }
    };
}

/// Returns whether to misbehave here, such as by returning an error or taking a rare path.
///
/// Half of the seeds enable a site. It then returns true with the given probability, 0.25 by default, until the faults
/// are healed. Without a name, its line identifies it, so moving it changes its seeds.
#[macro_export]
macro_rules! buggify {
    () => {
        $crate::buggify!(::core::concat!(::core::module_path!(), ":", ::core::line!()))
    };
    ($name:expr $(,)?) => {
        $crate::buggify!($name, 0.25)
    };
    ($name:expr, $probability:expr $(,)?) => {
        match $crate::hook::simulator() {
            ::core::option::Option::Some(simulator) => {
                simulator.buggify($crate::__site!(Buggify, $name), $probability)
            }
            ::core::option::Option::None => false,
        }
    };
}

/// Names a place at which a fault can start, with `after = "probe:NAME"` or `crash_at`. Swarms aim at it too.
#[macro_export]
macro_rules! probe {
    ($name:expr $(,)?) => {
        if let ::core::option::Option::Some(simulator) = $crate::hook::simulator() {
            simulator.reached($crate::__site!(Probe, $name));
        }
    };
}

#[cfg(test)]
mod tests {
    #[test]
    fn nothing_is_evaluated_outside_a_simulation() {
        let mut calls = 0.0;
        let mut call = || {
            calls += 1.0;
            calls
        };
        always!(call() < 0.0, "{}", call());
        sometimes!(call() > 0.0);
        assert!(!buggify!("certain", call()) && !buggify!());
        assert!(calls < 1.0);
    }
}
