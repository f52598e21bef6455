//! The parameters of a declared action.

use std::ops::RangeInclusive;

/// One key of an action's `[[fault]]` table.
#[derive(Debug, PartialEq, Eq)]
pub struct Parameter {
    /// The key in a scenario.
    pub key: &'static str,
    /// The valid values and the default.
    pub domain: Domain,
}

/// The valid values and the default of a parameter.
#[derive(Debug, PartialEq, Eq)]
pub enum Domain {
    /// An integer. A scenario may give a range or a list, and a swarm scales the default.
    Number {
        /// The valid values.
        limits: RangeInclusive<u64>,
        /// The default.
        default: u64,
    },
    /// A time above zero. A scenario may give a range.
    Time {
        /// The range from which the default is drawn.
        default_ns: RangeInclusive<u64>,
    },
    /// A boolean.
    Flag {
        /// The default.
        default: bool,
    },
    /// One of these strings. The first is the default.
    Choice(&'static [&'static str]),
}

impl Parameter {
    /// Declares an integer.
    pub const fn number(key: &'static str, limits: RangeInclusive<u64>, default: u64) -> Parameter {
        assert!(*limits.start() <= default && default <= *limits.end(), "invalid default");
        Parameter { key, domain: Domain::Number { limits, default } }
    }

    /// Declares a time.
    pub const fn time(key: &'static str, default_ns: RangeInclusive<u64>) -> Parameter {
        let (least, most) = (*default_ns.start(), *default_ns.end());
        assert!(0 < least && least <= most, "invalid default");
        Parameter { key, domain: Domain::Time { default_ns } }
    }

    /// Declares a boolean.
    pub const fn flag(key: &'static str, default: bool) -> Parameter {
        Parameter { key, domain: Domain::Flag { default } }
    }

    /// Declares a choice among strings. The first is the default.
    pub const fn choice(key: &'static str, names: &'static [&'static str]) -> Parameter {
        assert!(!names.is_empty(), "a choice needs a default");
        Parameter { key, domain: Domain::Choice(names) }
    }

    /// Returns the name of the parameter in a plan's JSON.
    pub fn field(&self) -> String {
        match self.domain {
            Domain::Time { .. } => format!("{}_ns", self.key),
            _ => self.key.to_owned(),
        }
    }
}
