//! Chooses the [`Target`] of a run. To add one, write a module that implements the trait and submits a [`Candidate`].

mod in_process;

use std::sync::Arc;

use mettle_cluster::target::Target;
use mettle_cluster::target::executable::{Executable, Programs};
use mettle_cluster::target::real::{Real, RealServers};

use crate::custom::Custom;
use crate::executable::Executables;
use crate::server::ServerTools;

/// What the command or the test has asked for.
struct Request<'a> {
    custom: &'a Custom,
    programs: Option<&'a Programs>,
    real: Option<Real>,
}

/// A kind of target. A run tests the one with the lowest rank that accepts its request.
struct Candidate {
    rank: u32,
    choose: fn(&Request<'_>) -> Option<Arc<dyn Target>>,
}

inventory::collect!(Candidate);

inventory::submit!(Candidate {
    rank: 10,
    choose: |request| {
        let has_maintenance_api = request.custom.system.has_hashes();
        let settings = request.real.clone()?;
        Some(Arc::new(RealServers { settings, has_maintenance_api, tools: &ServerTools }))
    },
});

inventory::submit!(Candidate {
    rank: 20,
    choose: |request| Some(Arc::new(Executable::new(request.programs?.clone(), &ServerTools))),
});

/// Returns the target of a run on real servers, on executables, or otherwise on `custom`'s system.
pub(crate) fn choose(
    custom: &Custom,
    executables: Option<&Executables>,
    real: Option<Real>,
) -> Arc<dyn Target> {
    let request = Request { custom, programs: executables.map(Executables::inner), real };
    let mut candidates: Vec<_> = inventory::iter::<Candidate>.into_iter().collect();
    candidates.sort_by_key(|it| it.rank);
    candidates.iter().find_map(|it| (it.choose)(&request)).expect("the last accepts every request")
}

/// Like [`choose`], but [`Executables::select`] takes precedence. A library test repeats that call in each child.
pub(crate) fn selected_or(
    custom: &Custom,
    executables: Option<&Executables>,
    real: Option<Real>,
) -> Arc<dyn Target> {
    choose(custom, crate::executable::selected().or(executables), real)
}

/// Returns the target for the released functions that have no parameter for it.
pub(crate) fn implied(custom: &Custom) -> Arc<dyn Target> {
    selected_or(custom, None, None)
}
