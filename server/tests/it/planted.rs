//! Tests that `mettled` contains no planted bugs, which belong only in the simulator build.

/// A copy of `PLANTED_MARK` in `src/probe.rs`. A simulator test checks that the simulator binary does contain it.
const MARK: &str = "mettle: planted bugs are compiled in";

#[test]
fn mettled_has_no_planted_bugs() {
    let binary = std::fs::read(env!("CARGO_BIN_EXE_mettled")).unwrap();
    assert!(!String::from_utf8_lossy(&binary).contains(MARK));
}
