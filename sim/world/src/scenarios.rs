//! Lets a scenario draw its settings from this crate's random streams.

use mettle_scenarios::settings::{self, Random, Sources};

use crate::stream::{Latency, Stream, Streams};

impl Sources for Streams {
    type Source = Stream;

    fn source(&self, purpose: &str, ordinal: u64) -> Stream {
        self.open(purpose, 0, ordinal)
    }
}

impl Random for Stream {
    fn between(&mut self, low: u64, high: u64) -> u64 {
        Stream::between(self, low, high)
    }
}

impl From<settings::Latency> for Latency {
    fn from(latency: settings::Latency) -> Latency {
        Latency {
            base_ns: latency.base_ns,
            jitter_ns: latency.jitter_ns,
            tail_ppm: latency.tail_permille * 1000,
            tail_ns: latency.tail_ns,
        }
    }
}
