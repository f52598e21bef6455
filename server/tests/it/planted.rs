//! Planted bugs exist only in the simulator's build.

/// `PLANTED_MARK` in `src/probe.rs`. A test of the simulator checks that this search finds it there.
const MARK: &str = "mettle: planted bugs are compiled in";

#[test]
fn mettled_has_no_planted_bugs() {
    let binary = std::fs::read(env!("CARGO_BIN_EXE_mettled")).unwrap();
    assert!(!String::from_utf8_lossy(&binary).contains(MARK));
}
