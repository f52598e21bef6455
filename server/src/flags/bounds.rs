//! The `--bound-*` flags, which set a member's resource limits. etcd does not have them.

use std::ops::RangeInclusive;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use mettle_core::config::Config;
use mettle_core::limits::{Limits, RESERVED_DESCRIPTORS, StoreLimits};

use super::FlagError;

#[cfg(test)]
mod page;
mod table;
#[cfg(test)]
mod tests;

use table::{BOUNDS, Bound};

/// The prefix of all limit flags. An unknown name with this prefix is an error, even in the environment or a file.
pub(super) const PREFIX: &str = "bound-";

/// Byte size suffixes and their powers of two, largest first.
const UNITS: [(&str, u32); 3] = [("GiB", 30), ("MiB", 20), ("KiB", 10)];

/// The limits that must be at least `--max-request-bytes`, each with the reason.
const MUST_FIT_A_REQUEST: [(&str, &str); 2] = [
    ("bound-inbox-bytes", "one large request would cause all others to be rejected"),
    ("bound-ballast-bytes", "a large write could not complete on a full disk"),
];

/// The minimum size of the ballast (disk space reserved for when the disk fills up), in state file segments.
const BALLAST_SEGMENTS: usize = 2;

/// Calls `visit` for each `--bound-*` flag, with its name, the values that it accepts, and its field of `limits`.
pub fn visit_bounds(
    limits: &mut Limits,
    mut visit: impl FnMut(&'static str, RangeInclusive<usize>, &mut usize),
) {
    for bound in BOUNDS {
        visit(bound.flag, bound.takes.clone(), (bound.field)(limits));
    }
}

/// The limit flags that were set, with their values.
#[derive(Clone, Debug, Default)]
pub(super) struct Bounds(Vec<(&'static Bound, usize)>);

impl Bounds {
    /// Applies the limits to `config`. Fails if one conflicts with another setting.
    pub(super) fn set(&self, config: &mut Config) -> Result<(), FlagError> {
        for &(bound, value) in &self.0 {
            if let Some(why) = contradiction(bound.flag, value, config) {
                return Err(FlagError { flag: bound.flag, value: bound.show(value), why });
            }
            *(bound.field)(&mut config.limits) = value;
        }
        check_ballast(&config.limits)
    }
}

/// Checks the minimum ballast size. The store writes whole segments, even when the disk is full.
fn check_ballast(limits: &Limits) -> Result<(), FlagError> {
    let least = BALLAST_SEGMENTS * limits.store.segment_bytes;
    if limits.ballast_bytes >= least {
        return Ok(());
    }
    let why = format!(
        "the ballast is too small to write a segment on a full disk; use at least {}, or lower --bound-segment-bytes",
        size(least)
    );
    Err(FlagError { flag: "bound-ballast-bytes", value: size(limits.ballast_bytes), why })
}

/// Returns the reason and the remedy if `value` conflicts with other flags.
fn contradiction(flag: &str, value: usize, config: &Config) -> Option<String> {
    let addresses = config.addresses_for_clients();
    if flag == "bound-client-connections" && value < addresses {
        return Some(format!(
            "each client or metrics address needs at least one connection; use at least {addresses}"
        ));
    }
    let (_, why) = MUST_FIT_A_REQUEST.iter().find(|(name, _)| *name == flag)?;
    (value < config.max_request_bytes).then(|| {
        let least = size(config.max_request_bytes);
        format!("{why}; use at least {least}, or lower --max-request-bytes")
    })
}

impl Args for Bounds {
    fn augment_args(command: Command) -> Command {
        command.args(BOUNDS.iter().map(Bound::arg))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Bounds::augment_args(command)
    }
}

impl FromArgMatches for Bounds {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Bounds, clap::Error> {
        let mut bounds = Bounds::default();
        bounds.update_from_arg_matches(matches)?;
        Ok(bounds)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for bound in BOUNDS {
            self.0.extend(matches.get_one::<usize>(bound.flag).map(|value| (bound, *value)));
        }
        Ok(())
    }
}

impl Bound {
    /// Builds the clap argument. Its environment variable is handled in `command_line`, with all the others.
    fn arg(&'static self) -> Arg {
        let Bound { flag, what, beyond, .. } = self;
        let variable = flag.to_uppercase().replace('-', "_");
        let help = format!("Maximum {what} [default: {}]", self.default_text());
        let more = format!("Range: {}. At the limit: {beyond}", self.range());
        Arg::new(self.flag)
            .long(self.flag)
            .value_name(if self.is_bytes() { "BYTES" } else { "COUNT" })
            .value_parser(move |text: &str| self.parse(text))
            .long_help(format!("{help}\n\n{more}\n\n[env: ETCD_{variable}]"))
            .help(help)
            .help_heading("Limits (not in etcd)")
    }

    fn is_bytes(&self) -> bool {
        self.flag.ends_with("-bytes")
    }

    /// Parses a value and checks its range. The error describes the accepted values.
    fn parse(&self, text: &str) -> Result<usize, String> {
        let with_unit =
            UNITS.iter().find_map(|(unit, shift)| Some((text.strip_suffix(*unit)?, *shift)));
        let (digits, shift) = with_unit.filter(|_| self.is_bytes()).unwrap_or((text, 0));
        let Ok(number) = digits.trim().parse::<usize>() else {
            let unit = if self.is_bytes() {
                " of bytes, optionally followed by KiB, MiB or GiB"
            } else {
                ""
            };
            return Err(format!("expected a whole number{unit}"));
        };
        let value = number.saturating_mul(1 << shift);
        if self.takes.contains(&value) {
            return Ok(value);
        }
        let side = if value < *self.takes.start() { "small" } else { "large" };
        Err(format!("too {side}; the range is {}", self.range()))
    }

    /// Formats a value in the syntax that [`Bound::parse`] accepts.
    fn show(&self, value: usize) -> String {
        if self.is_bytes() { size(value) } else { value.to_string() }
    }

    /// Formats the accepted range.
    fn range(&self) -> String {
        format!("{} to {}", self.show(*self.takes.start()), self.show(*self.takes.end()))
    }

    /// Formats the production default.
    fn default_text(&self) -> String {
        let mut limits = Limits { store: StoreLimits::USUAL, ..Limits::default() };
        match *(self.field)(&mut limits) {
            // Only the connection limit has no fixed default.
            usize::MAX => format!("the file descriptor limit minus {RESERVED_DESCRIPTORS}"),
            value => self.show(value),
        }
    }
}

/// Formats a byte count in the largest unit that divides it exactly.
fn size(bytes: usize) -> String {
    UNITS
        .into_iter()
        .find(|(_, shift)| bytes.is_multiple_of(1 << shift) && bytes >> shift > 0)
        .map_or_else(|| bytes.to_string(), |(unit, shift)| format!("{} {unit}", bytes >> shift))
}
