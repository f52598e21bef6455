//! Makes the shipped scenarios and saved plans available from any working directory.

mod walk;

use std::path::Path;
use std::sync::LazyLock;

use mettle_scenarios::catalog::Catalog;
use mettle_scenarios::invocation;

/// Path and contents of each shipped file, embedded by `build.rs`.
static BUILT_IN: &[(&str, &str)] = &include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

/// Under Cargo the checkout's files replace the built-in ones, so that editing a scenario needs no rebuild.
static CHECKOUT: LazyLock<Option<Vec<(&str, &str)>>> = LazyLock::new(|| {
    let manifest_dir = std::env::var_os("CARGO_MANIFEST_DIR").filter(|_| invocation::is_cargo())?;
    let files = walk::read(&walk::in_checkout(Path::new(&manifest_dir))?).ok()?;
    Some(files.into_iter().map(|(path, text)| (&*path.leak(), &*text.leak())).collect())
});

/// Returns the catalog of the scenario files under the current directory and the shipped ones.
pub(super) fn catalog() -> Catalog<'static> {
    Catalog { root: Path::new("."), built_in: CHECKOUT.as_deref().unwrap_or(BUILT_IN) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_of_the_checkout_is_shipped() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
        assert_eq!(catalog().all().unwrap(), Catalog { root, built_in: &[] }.all().unwrap());
        assert!(BUILT_IN.iter().any(|(path, _)| *path == "scenarios/faults/standard.toml"));
    }
}
