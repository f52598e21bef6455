//! A writer for the Prometheus text format.

use std::fmt::{Display, Write as _};
use std::time::Duration;

use mettle_core::histogram::{Distribution, Histogram, Summary};

/// A metrics page under construction.
#[derive(Default)]
pub(in crate::api) struct Page(String);

impl Page {
    /// Returns the rendered page.
    pub(in crate::api) fn text(self) -> String {
        self.0
    }

    /// Writes the `HELP` and `TYPE` lines of a metric family.
    pub(in crate::api) fn family(&mut self, name: &str, about: &str, kind: &str) {
        let _ = writeln!(self.0, "# HELP {name} {about}\n# TYPE {name} {kind}");
    }

    /// Writes one sample. `labels` is the text between the braces.
    pub(in crate::api) fn sample(&mut self, name: &str, labels: &str, value: impl Display) {
        let _ = match labels {
            "" => writeln!(self.0, "{name} {value}"),
            _ => writeln!(self.0, "{name}{{{labels}}} {value}"),
        };
    }

    /// Writes the bucket, sum and count samples of a histogram.
    pub(in crate::api) fn times(&mut self, name: &str, labels: &str, times: &Histogram) {
        self.distribution(name, labels, &times.distribution);
    }

    /// Writes a histogram without labels.
    pub(super) fn histogram<const FIRST: u64, const N: usize>(
        &mut self,
        name: &str,
        about: &str,
        times: &Distribution<FIRST, N>,
    ) {
        self.family(name, about, "histogram");
        self.distribution(name, "", times);
    }

    /// Writes the samples of a histogram: in milliseconds if its name says so, otherwise in seconds.
    pub(super) fn distribution<const FIRST: u64, const N: usize>(
        &mut self,
        name: &str,
        labels: &str,
        times: &Distribution<FIRST, N>,
    ) {
        let unit = Duration::from_millis(if name.ends_with("_milliseconds") { 1 } else { 1000 });
        let Summary { buckets, sum, count } = times.summary(unit);
        let comma = if labels.is_empty() { "" } else { "," };
        // Most lines of the page are buckets, so they are written without temporary strings.
        for (bound, count) in buckets {
            let _ = writeln!(self.0, "{name}_bucket{{{labels}{comma}le=\"{bound}\"}} {count}");
        }
        let _ = writeln!(self.0, "{name}_bucket{{{labels}{comma}le=\"+Inf\"}} {count}");
        self.sample(&format!("{name}_sum"), labels, sum);
        self.sample(&format!("{name}_count"), labels, count);
    }

    /// Writes a gauge without labels.
    pub(in crate::api) fn gauge(&mut self, name: &str, about: &str, value: impl Display) {
        self.family(name, about, "gauge");
        self.sample(name, "", value);
    }

    /// Writes a counter without labels.
    pub(in crate::api) fn counter(&mut self, name: &str, about: &str, value: impl Display) {
        self.family(name, about, "counter");
        self.sample(name, "", value);
    }
}
