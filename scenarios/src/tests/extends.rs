//! Tests for `extends`.

use crate::catalog::Catalog;
use crate::number::Number;
use crate::swarm::Feature;
use crate::{LoadError, Scenario};

const BASE: &str = "title = 'base'\nwhy = 'w'\nswarm.access_permille = 250\ncluster.members = [1, 3]\n\
                    [traffic]\nclients = 9\npace = '5ms'\nweights = { put = 1, get = 1 }";

fn load(own: &str, base: &str) -> Result<Scenario, LoadError> {
    let built_in = &[("scenarios/a/own.toml", own), ("scenarios/a/base.toml", base)];
    Catalog { root: ".".as_ref(), built_in }.load("scenarios/a/own.toml".as_ref(), &[], &[])
}

#[test]
fn own_keys_override_inherited_ones() {
    for name in ["a/base", "base.toml"] {
        let own = format!(
            "extends = '{name}'\ncluster.arbiter = 1\n[traffic]\nrate = 2\nweights.cas = 7"
        );
        let Scenario { title, members, traffic, warnings, .. } = load(&own, BASE).unwrap();
        assert_eq!((&*title, members.least(), warnings), ("base", 3, Vec::new()));
        assert_eq!((traffic.clients, traffic.weights.total()), (Number::One(9), 7));
    }
}

#[test]
fn a_written_feature_is_not_drawn() {
    let permille = |own| load(own, BASE).unwrap().swarm.unwrap().permille(Feature::Access);
    assert_eq!(permille("extends = 'a/base'"), 250);
    assert_eq!(permille("extends = 'a/base'\ntraffic.access = false"), 0);
}

#[test]
fn an_error_names_the_file_that_has_it() {
    for (own, base, expected) in [
        ("extends = 'a/base'\ntraffic.keys = 0", BASE, "own.toml:2:16: `keys` is out of range"),
        ("extends = 'a/base'", &format!("{BASE}\nkeys = 0"), "base.toml:9:8: `keys` is out"),
        ("extends = 'a/base'", "title = ?", "base.toml:1:9:"),
        ("extends = 'a/none'", BASE, "own.toml:1:11: cannot read scenarios/a/none.toml"),
        ("extends = 'a/base'", "extends = 'a/own'", "1:11: `extends` forms a cycle"),
        ("extends = 1", BASE, "own.toml:1:11: `extends` is not a string"),
    ] {
        let error = load(own, base).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
