//! Runs the [selected executables](crate::executable) as the members of a simulated cluster.

#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod command;
#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod exit;
#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
pub(crate) mod processes;
#[cfg(not(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64")))]
#[path = "unsupported.rs"]
pub(crate) mod processes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Mutex;

use mettle_platform::{BoxFuture, Platform};

use crate::model::Model;
use crate::system::{CommandLine, MemberSpec, Mettle, Process, System};

/// A server with etcd's flags and API, whose system calls the simulated kernel serves.
pub(crate) struct Traced;

impl System for Traced {
    fn run(&self, seat: MemberSpec, _: Platform, stop: BoxFuture<'static, ()>) -> Process {
        Box::pin(processes::run(CommandLine::of(&seat).into_flags(), seat, stop))
    }

    fn run_with_flags(
        &self,
        seat: MemberSpec,
        flags: CommandLine,
        _: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> Process {
        Box::pin(processes::run(flags.into_flags(), seat, stop))
    }

    fn probes(&self) -> &'static [&'static str] {
        // Every scenario must load. A fault at a probe without a counterpart is reported as skipped.
        Mettle.probes()
    }

    fn has_hashes(&self) -> bool {
        true
    }
}

/// What a run has learned about its executables.
#[derive(Clone, Default)]
pub(crate) struct Identity {
    /// The versions in `Status` responses.
    pub(crate) versions: BTreeSet<String>,
    /// The hash of each file that a process has loaded.
    pub(crate) hashes: BTreeMap<PathBuf, String>,
}

impl Identity {
    pub(crate) fn with<T>(model: &Model, access: impl FnOnce(&mut Identity) -> T) -> T {
        access(&mut model.shared(Mutex::default).lock().expect("no holder panics"))
    }
}
