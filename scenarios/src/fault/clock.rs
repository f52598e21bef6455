//! Clock faults, for members and for clients.

use serde::{Deserialize, Serialize};

use super::FaultImpact;
use super::kind::{Family, Kind, Lasts};
use super::{Fault, Group};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::settings::{Keyed, Random, Value};
use crate::time::{Draw, MILLISECOND, SECOND};

/// A clock fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    tag = "kind",
    rename_all = "snake_case",
    deny_unknown_fields,
    bound(
        serialize = "T: Serialize, T::Choice<Way>: Serialize, T::Count: Serialize",
        deserialize = "T: Deserialize<'de>, T::Choice<Way>: Deserialize<'de>, \
                       T::Count: Deserialize<'de>"
    )
)]
pub enum ClockFault<T: Value = u64> {
    /// The wall clock has a constant offset from true time.
    ClockOffset {
        /// The size of the offset.
        by_ns: T,
        /// Whether the clock is ahead of true time or behind it.
        way: T::Choice<Way>,
    },
    /// The wall clock and the monotonic clock run fast or slow.
    ClockDrift {
        /// The drift rate, in parts per million.
        ppm: T::Count,
        /// Whether the clock runs fast (`Ahead`) or slow (`Behind`).
        way: T::Choice<Way>,
    },
    /// The wall clock jumps, and jumps back when the fault ends.
    ClockStep {
        /// The size of the jump.
        by_ns: T,
        /// Whether the clock jumps forward or backward.
        way: T::Choice<Way>,
    },
    /// The wall clock stops.
    ClockFreeze,
    /// The wall clock jumps back and forth.
    ClockStrobe {
        /// The size of each jump.
        by_ns: T,
        /// The interval between jumps.
        period_ns: T,
    },
    /// All client clocks run fast or slow, which shortens or extends their deadlines.
    ClockOfClient {
        /// The drift rate, in parts per million.
        ppm: T::Count,
        /// Whether the clocks run fast (`Ahead`) or slow (`Behind`).
        way: T::Choice<Way>,
    },
}

/// The direction of a clock's error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Way {
    /// Ahead of true time.
    Ahead,
    /// Behind true time.
    Behind,
}

impl Way {
    /// Reads the key `way`. Returns `None`, for a random direction, if the key is absent or `any`.
    fn read(keys: &mut Keys<'_>) -> Result<Option<Way>, LoadError> {
        let words = [("any", None), ("ahead", Some(Way::Ahead)), ("behind", Some(Way::Behind))];
        keys.word("way", &words, None)
    }

    /// Returns the given direction, or a random one. Always consumes one random number, so later draws do not shift.
    fn draw(open: Option<Way>, random: &mut impl Random) -> Way {
        let drawn = if random.between(0, 1) == 0 { Way::Ahead } else { Way::Behind };
        open.unwrap_or(drawn)
    }
}

pub(super) static FAMILY: Family = Family {
    name: "clock",
    kinds: &[
        &CLOCK_OFFSET,
        &CLOCK_DRIFT,
        &CLOCK_STEP,
        &CLOCK_FREEZE,
        &CLOCK_STROBE,
        &CLOCK_OF_CLIENT,
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Clock),
};

const DEFAULTS: Kind = Kind {
    effect: "the clock was off by more than a heartbeat while the member ran",
    lasts: Lasts::Range(Draw::between(2 * SECOND, 15 * SECOND)),
    // No timer depends on the wall clock.
    hinders: FaultImpact::Nothing,
    only_simulated: Some("real processes use the host's clock"),
    ..Kind::DEFAULTS
};

/// The default size of a wall clock offset or jump.
const BY: Draw = Draw::between(SECOND / 2, 3600 * SECOND);

/// Reads the drift rate, in parts per million.
fn ppm(keys: &mut Keys<'_>, default: u64) -> Result<Number, LoadError> {
    keys.choice("ppm", 1..=900_000, default, Spread::Wide)
}

static CLOCK_OFFSET: Kind = Kind {
    word: "clock_offset",
    about: "The wall clock is offset from true time by the constant `by`.",
    read: |keys| {
        let by_ns = keys.draw_above_zero("by", BY)?;
        Ok(ClockFault::ClockOffset { by_ns, way: Way::read(keys)? }.into())
    },
    ..DEFAULTS
};

static CLOCK_DRIFT: Kind = Kind {
    word: "clock_drift",
    about: "The wall clock, the monotonic clock and all timers run fast or slow by `ppm` parts per million.",
    read: |keys| {
        let ppm = ppm(keys, 200_000)?;
        Ok(ClockFault::ClockDrift { ppm, way: Way::read(keys)? }.into())
    },
    hinders: FaultImpact::GroupSlowed,
    ..DEFAULTS
};

static CLOCK_STEP: Kind = Kind {
    word: "clock_step",
    about: "The wall clock jumps by `by`, and jumps back when the fault ends.",
    read: |keys| {
        let by_ns = keys.draw_above_zero("by", BY)?;
        Ok(ClockFault::ClockStep { by_ns, way: Way::read(keys)? }.into())
    },
    ..DEFAULTS
};

static CLOCK_FREEZE: Kind = Kind {
    word: "clock_freeze",
    about: "The wall clock stops.",
    read: |_| Ok(ClockFault::ClockFreeze.into()),
    ..DEFAULTS
};

static CLOCK_STROBE: Kind = Kind {
    word: "clock_strobe",
    about: "The wall clock jumps back and forth by `by`, once per `period`.",
    read: |keys| {
        let by_ns = keys.draw_above_zero("by", Draw::between(SECOND / 2, 10 * SECOND))?;
        let default = Draw::between(10 * MILLISECOND, SECOND / 2);
        let period_ns = keys.draw_above_zero("period", default)?;
        Ok(ClockFault::ClockStrobe { by_ns, period_ns }.into())
    },
    ..DEFAULTS
};

static CLOCK_OF_CLIENT: Kind = Kind {
    word: "clock_of_client",
    about: "All client clocks run fast or slow by `ppm` parts per million, which changes their deadlines.",
    effect: "a client's clock was off by more than a heartbeat",
    usual_target: Group::All,
    read: |keys| {
        let ppm = ppm(keys, 500_000)?;
        Ok(ClockFault::ClockOfClient { ppm, way: Way::read(keys)? }.into())
    },
    hinders: FaultImpact::AllCalls,
    ..DEFAULTS
};

impl<T: Value> ClockFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            ClockFault::ClockOffset { .. } => &CLOCK_OFFSET,
            ClockFault::ClockDrift { .. } => &CLOCK_DRIFT,
            ClockFault::ClockStep { .. } => &CLOCK_STEP,
            ClockFault::ClockFreeze => &CLOCK_FREEZE,
            ClockFault::ClockStrobe { .. } => &CLOCK_STROBE,
            ClockFault::ClockOfClient { .. } => &CLOCK_OF_CLIENT,
        }
    }
}

impl ClockFault<Draw> {
    pub(super) fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> ClockFault {
        match *self {
            ClockFault::ClockOffset { by_ns, way } => {
                ClockFault::ClockOffset { by_ns: by_ns.draw(random), way: Way::draw(way, random) }
            }
            ClockFault::ClockDrift { ref ppm, way } => {
                let ppm = ppm.draw_count("ppm", keyed);
                ClockFault::ClockDrift { ppm, way: Way::draw(way, random) }
            }
            ClockFault::ClockStep { by_ns, way } => {
                ClockFault::ClockStep { by_ns: by_ns.draw(random), way: Way::draw(way, random) }
            }
            ClockFault::ClockFreeze => ClockFault::ClockFreeze,
            ClockFault::ClockStrobe { by_ns, period_ns } => ClockFault::ClockStrobe {
                by_ns: by_ns.draw(random),
                period_ns: period_ns.draw(random),
            },
            ClockFault::ClockOfClient { ref ppm, way } => {
                let ppm = ppm.draw_count("ppm", keyed);
                ClockFault::ClockOfClient { ppm, way: Way::draw(way, random) }
            }
        }
    }
}

impl<T: Value> From<ClockFault<T>> for Fault<T> {
    fn from(fault: ClockFault<T>) -> Fault<T> {
        Fault::Clock(fault)
    }
}
