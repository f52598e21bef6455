//! The corruption check flags, in all the forms that etcd 3.4 to 3.7 accept.
//!
//! # Source
//! `etcd --help` of 3.4, and `features/etcd_gate.go` of 3.6, in which two of the flags are feature gates.

use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use mettle_core::limits::CorruptionChecks;

use super::go_duration::time;

const AT_START: &str = "InitialCorruptCheck";
const AFTER_COMPACTION: &str = "CompactHashCheck";

/// Schedules state digest comparisons in addition to those that writes trigger.
#[derive(Clone, Debug, Args)]
pub(super) struct CheckFlags {
    /// Compare this member's state with its peers' after startup, once it has caught up
    #[arg(long, env = "ETCD_INITIAL_CORRUPT_CHECK", action = ArgAction::Set, default_value = "false")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    initial_corrupt_check: bool,
    /// Interval between periodic corruption checks; 0 disables them (writes still trigger checks)
    #[arg(long, env = "ETCD_CORRUPT_CHECK_TIME", default_value = "0s")]
    #[arg(value_parser = time, value_name = "TIME")]
    corrupt_check_time: Duration,
    /// Run a corruption check after each compaction
    #[arg(long, env = "ETCD_COMPACT_HASH_CHECK_ENABLED", action = ArgAction::Set)]
    #[arg(value_parser = BoolishValueParser::new(), default_value = "false", value_name = "BOOL")]
    compact_hash_check_enabled: bool,
    /// Interval at which the leader looks for a new compaction to check
    #[arg(long, env = "ETCD_COMPACT_HASH_CHECK_TIME", default_value = "1m0s")]
    #[arg(value_parser = time, value_name = "TIME")]
    compact_hash_check_time: Duration,
    /// Feature gates; only InitialCorruptCheck and CompactHashCheck are supported, and others log a warning
    #[arg(long, env = "ETCD_FEATURE_GATES", value_delimiter = ',', value_name = "NAME=BOOL,…")]
    feature_gates: Vec<String>,
}

impl CheckFlags {
    pub(super) fn asked(&self) -> CorruptionChecks {
        let is_on = |name, flag| {
            let mut said = self.feature_gates.iter().filter_map(|text| gate(text));
            said.rfind(|(gate, _)| *gate == name).map_or(flag, |(_, is_on)| is_on)
        };
        CorruptionChecks {
            at_start: is_on(AT_START, self.initial_corrupt_check),
            every: Some(self.corrupt_check_time).filter(|time| !time.is_zero()),
            after_compaction: is_on(AFTER_COMPACTION, self.compact_hash_check_enabled)
                .then_some(self.compact_hash_check_time),
        }
    }

    /// Returns a warning for each unsupported or malformed feature gate.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let others = self.feature_gates.iter().filter(|text| gate(text).is_none());
        others.map(|text| {
            format!("--feature-gates {text}: ignored; expected {AT_START}=BOOL or {AFTER_COMPACTION}=BOOL")
        })
    }
}

/// Parses `NAME=BOOL`. Returns `None` unless the gate is supported and the value is valid.
fn gate(text: &str) -> Option<(&str, bool)> {
    let (name, value) = text.split_once('=')?;
    let is_on = value.to_lowercase().parse().ok()?;
    [AT_START, AFTER_COMPACTION].contains(&name).then_some((name, is_on))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(args: &[&str]) -> (CorruptionChecks, Vec<String>) {
        let started = crate::flags::read(args.iter().map(|arg| (*arg).to_owned()), []).unwrap();
        (started.flags.checks.asked(), started.warnings)
    }

    #[test]
    fn flags_and_gates_ask_for_the_same() {
        assert_eq!(asked(&["--feature-gates="]), (CorruptionChecks::default(), vec![]));
        let (every, minute) = (Some(Duration::from_hours(4)), Some(Duration::from_mins(1)));
        let all = CorruptionChecks { at_start: true, every, after_compaction: minute };
        let old = [
            "--experimental-initial-corrupt-check",
            "--experimental-corrupt-check-time=4h",
            "--experimental-compact-hash-check-enabled=true",
        ];
        assert_eq!(asked(&old), (all, vec![]));
        let gates = "--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true";
        assert_eq!(asked(&[gates, "--corrupt-check-time", "4h"]), (all, vec![]));
    }

    #[test]
    fn another_gate_is_warned_of() {
        let (checks, warnings) = asked(&["--feature-gates=LeaseCheckpoint=true"]);
        assert_eq!((checks, warnings.len()), (CorruptionChecks::default(), 1));
        assert!(warnings[0].starts_with("--feature-gates LeaseCheckpoint=true: "), "{warnings:?}");
    }
}
