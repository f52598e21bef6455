//! The result table of one part, and unit formatting. Each row is also printed as soon as it is measured.

use std::cell::{Cell, RefCell};
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;

pub(crate) const MIB: u64 = 1 << 20;

const HEAD: &str = "| measurement | setup | result | target | met |\n|---|---|---|---|---|";

/// The table of a part.
#[derive(Default)]
pub(crate) struct Rows {
    lines: RefCell<Vec<String>>,
    has_failure: Cell<bool>,
}

impl Rows {
    /// Adds a measurement that has no target.
    pub(crate) fn record(&self, dimension: &str, description: &str, measured: &str) {
        self.add([dimension, description, measured, "", ""]);
    }

    /// Adds a measurement with its target.
    pub(crate) fn record_with_target(
        &self,
        dimension: &str,
        description: &str,
        measured: &str,
        target: &str,
        met: bool,
    ) {
        self.add([dimension, description, measured, target, if met { "yes" } else { "**no**" }]);
    }

    /// Runs `step`. If it panics, adds a row with the panic message and returns normally.
    pub(crate) fn attempt<'a>(
        &'a self,
        dimension: &'a str,
        step: impl Future<Output = ()> + 'a,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let Err(panic) = AssertUnwindSafe(step).catch_unwind().await else { return };
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let why = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("unknown panic");
            self.has_failure.set(true);
            self.record_with_target(dimension, "", &format!("failed: {why}"), "", false);
        })
    }

    pub(crate) fn has_failure(&self) -> bool {
        self.has_failure.get()
    }

    /// Renders the header and all rows.
    pub(crate) fn table(&self) -> String {
        format!("{HEAD}\n{}", self.lines.borrow().join("\n"))
    }

    fn add(&self, cells: [&str; 5]) {
        let cells = cells.map(|cell| cell.replace(['|', '\n'], " "));
        let line = format!("| {} |", cells.join(" | "));
        eprintln!("{line}");
        self.lines.borrow_mut().push(line);
    }
}

pub(crate) fn mib(bytes: u64) -> String {
    format!("{:.0} MiB", bytes as f64 / MIB as f64)
}

pub(crate) fn mb(bytes: u64) -> String {
    format!("{:.0} MB", bytes as f64 / 1e6)
}

pub(crate) fn ms(time: Duration) -> String {
    format!("{:.2} ms", time.as_secs_f64() * 1e3)
}

pub(crate) fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}
