//! Compares the server with what the internal crates, which cannot name it, assume about its limits and probes.

mod limits;
#[cfg(not(madsim))]
mod wal;

use mettle_cluster::target::{CRASH_PROBES, executable};
use mettle_server::probe::is_known;

#[test]
fn members_have_the_probes_at_which_faults_are_drawn() {
    for probe in CRASH_PROBES.iter().chain(executable::COUNTERPARTS.iter().map(|it| &it.0)) {
        assert!(is_known(probe), "{probe}");
    }
}
