//! Modules of earlier releases whose items have moved.

/// Now [`crate::environment`].
#[cfg(madsim)]
pub mod platform {
    pub use mettle_harness::environment::{
        ClientPlatform, Environment as Worlds, EnvironmentConfig as WorldsConfig,
    };
}

/// Now [`crate::run`] and [`crate::outcome`].
pub mod world {
    pub use mettle_harness::outcome::{Convergence, EventHash, Outcome, Panic, Violation};
    #[cfg(madsim)]
    pub use mettle_harness::run::{RunOptions, run};
    pub use mettle_harness::run_context::RunContext as World;
    pub use mettle_reports::timeline::{FaultSpan, Leadership, Stop as Exit};
    pub use mettle_reports::verdict::{FaultCount, Operations as OperationCount};
}
