//! The declarations that a program links.

use std::sync::LazyLock;

use crate::kinds::{Declaration, shipped};

/// Adds a declaration to the program when it is passed to [`submit!`](crate::kinds::submit).
pub struct Declared(pub &'static Declaration);

inventory::collect!(Declared);

/// Returns the program's declarations, sorted by name because the order of linking varies.
pub fn declared() -> &'static [&'static Declaration] {
    static ALL: LazyLock<Vec<&Declaration>> = LazyLock::new(|| {
        let submitted = inventory::iter::<Declared>().map(|it| it.0);
        let mut all: Vec<_> = shipped::ALL.into_iter().chain(submitted).collect();
        all.sort_by_key(|it| it.name);
        all.dedup();
        all
    });
    &ALL
}

impl Declaration {
    /// Looks up a declaration by name.
    pub fn named(name: &str) -> Option<&'static Declaration> {
        declared().iter().copied().find(|it| it.name == name)
    }
}
