//! The flags `--bound-…`, which set how much a member takes at a time. etcd has none of them.

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::FlagError;
use crate::config::Config;
use crate::limits::{Limits, RESERVED_DESCRIPTORS, StoreLimits};

#[cfg(test)]
mod page;
mod table;
#[cfg(test)]
mod tests;

use table::{BOUNDS, Bound};

/// Every flag of a bound begins with this. An unknown name with it is a slip, and is refused wherever it stands.
pub(super) const PREFIX: &str = "bound-";

/// The units of bytes with their powers of two, the largest first.
const UNITS: [(&str, u32); 3] = [("GiB", 30), ("MiB", 20), ("KiB", 10)];

/// The bounds that need room for the largest request, each with the reason.
const HOLD_A_REQUEST: [(&str, &str); 2] = [
    ("bound-inbox-bytes", "one large request would have all others refused"),
    ("bound-ballast-bytes", "a large write that meets a full disk could not come to its end"),
];

/// The ballast has room for so many segments of the state.
const BALLAST_SEGMENTS: usize = 2;

/// The bounds that were given, with their values.
#[derive(Clone, Debug, Default)]
pub(super) struct Bounds(Vec<(&'static Bound, usize)>);

impl Bounds {
    /// Puts the values into a configuration, unless they contradict the rest of it.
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

/// The state writes whole segments, also when it meets a full disk.
fn check_ballast(limits: &Limits) -> Result<(), FlagError> {
    let least = BALLAST_SEGMENTS * limits.store.segment_bytes;
    if limits.ballast_bytes >= least {
        return Ok(());
    }
    let why = format!(
        "a segment that meets a full disk could not be written; give at least {}, or lower --bound-segment-bytes",
        size(least)
    );
    Err(FlagError { flag: "bound-ballast-bytes", value: size(limits.ballast_bytes), why })
}

/// Why a value does not go with the other flags, and what to do.
fn contradiction(flag: &str, value: usize, config: &Config) -> Option<String> {
    let addresses = config.addresses_for_clients();
    if flag == "bound-client-connections" && value < addresses {
        return Some(format!(
            "an address for clients or metrics would take no connection; give at least {addresses}"
        ));
    }
    let (_, why) = HOLD_A_REQUEST.iter().find(|(name, _)| *name == flag)?;
    (value < config.max_request_bytes).then(|| {
        let least = size(config.max_request_bytes);
        format!("{why}; give at least {least}, or lower --max-request-bytes")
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
    /// The flag. Its variable is read with all others, in `command_line`.
    fn arg(&'static self) -> Arg {
        let Bound { flag, what, beyond, .. } = self;
        let variable = flag.to_uppercase().replace('-', "_");
        let help = format!("Most {what} [default: {}]", self.usual());
        let more = format!("Takes {}. Beyond: {beyond}", self.range());
        Arg::new(self.flag)
            .long(self.flag)
            .value_name(if self.is_bytes() { "BYTES" } else { "COUNT" })
            .value_parser(move |text: &str| self.parse(text))
            .long_help(format!("{help}\n\n{more}\n\n[env: ETCD_{variable}]"))
            .help(help)
            .help_heading("Bounds (not in etcd)")
    }

    fn is_bytes(&self) -> bool {
        self.flag.ends_with("-bytes")
    }

    /// Reads a value; an error says what the bound takes.
    fn parse(&self, text: &str) -> Result<usize, String> {
        let with_unit =
            UNITS.iter().find_map(|(unit, shift)| Some((text.strip_suffix(*unit)?, *shift)));
        let (digits, shift) = with_unit.filter(|_| self.is_bytes()).unwrap_or((text, 0));
        let Ok(number) = digits.trim().parse::<usize>() else {
            let unit =
                if self.is_bytes() { " of bytes, alone or with KiB, MiB or GiB" } else { "" };
            return Err(format!("expected a whole number{unit}"));
        };
        let value = number.saturating_mul(1 << shift);
        if self.takes.contains(&value) {
            return Ok(value);
        }
        let side = if value < *self.takes.start() { "few" } else { "many" };
        Err(format!("too {side} for a member to work with; give {}", self.range()))
    }

    /// A value as [`Bound::parse`] reads it.
    fn show(&self, value: usize) -> String {
        if self.is_bytes() { size(value) } else { value.to_string() }
    }

    /// The least and the most, in words.
    fn range(&self) -> String {
        format!("{} to {}", self.show(*self.takes.start()), self.show(*self.takes.end()))
    }

    /// The default of a real member, in words.
    fn usual(&self) -> String {
        let mut limits = Limits { store: StoreLimits::USUAL, ..Limits::default() };
        match *(self.field)(&mut limits) {
            // Only connections have no figure.
            usize::MAX => format!("descriptors of the process, less {RESERVED_DESCRIPTORS}"),
            value => self.show(value),
        }
    }
}

/// Bytes in the largest unit that leaves a whole number.
fn size(bytes: usize) -> String {
    UNITS
        .into_iter()
        .find(|(_, shift)| bytes.is_multiple_of(1 << shift) && bytes >> shift > 0)
        .map_or_else(|| bytes.to_string(), |(unit, shift)| format!("{} {unit}", bytes >> shift))
}
