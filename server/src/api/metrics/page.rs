//! A writer for the Prometheus text format.

use std::fmt::{Display, Write as _};

use crate::histogram::Histogram;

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
        let (sum, count) = times.sum_and_count();
        let comma = if labels.is_empty() { "" } else { "," };
        let buckets =
            times.cumulated().into_iter().map(|(bound, count)| (bound.to_string(), count));
        for (bound, count) in buckets.chain([("+Inf".to_owned(), count)]) {
            let labels = format!("{labels}{comma}le=\"{bound}\"");
            self.sample(&format!("{name}_bucket"), &labels, count);
        }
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
