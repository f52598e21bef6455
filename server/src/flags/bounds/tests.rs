//! Tests of limit flags set on the command line, in the environment and in a configuration file.

use mettle_core::limits::{Limits, StoreLimits};

use super::PREFIX;
use super::table::BOUNDS;
use crate::flags::read;

/// Returns the limits that result from these arguments and variables, or the startup error.
fn limits(args: &[&str], environment: &[(&str, &str)]) -> Result<Limits, String> {
    let owned = |text: &&str| (*text).to_owned();
    let environment = environment.iter().map(|(name, value)| (owned(name), owned(value)));
    let started = read(args.iter().map(owned), environment).map_err(|error| error.to_string())?;
    started.flags.config().map(|config| config.limits).map_err(|error| error.to_string())
}

/// Fails when a field is added to `Limits` without a row in the flag table.
#[test]
fn every_bound_has_one_row() {
    let mut limits = Limits::default();
    for bound in BOUNDS {
        *(bound.field)(&mut limits) = 7_777_777;
    }
    let shown = format!("{limits:#?}");
    let fields = shown.lines().filter_map(|line| line.trim().strip_suffix(',')?.split_once(": "));
    let (set, left): (Vec<_>, Vec<_>) = fields.partition(|(_, value)| *value == "7777777");
    assert_eq!(set.len(), BOUNDS.len());
    let left: Vec<&str> = left.into_iter().map(|(name, _)| name).collect();
    let others = "client_streams wal_reads_back has_atomic_sectors founds_with_quorum \
                  reuses_revisions scrub_after absence_max healthy_after note_after \
                  at_start every after_compaction follower_commit is_read_replica is_redb is_keyless";
    assert_eq!(left.join(" "), others);
}

#[test]
fn every_flag_takes_its_range_and_no_more() {
    for bound in BOUNDS {
        let flag = bound.flag;
        assert!(flag.starts_with(PREFIX), "{flag}");
        let given = |value: usize| -> Result<usize, String> {
            let arg = format!("--{flag}={}", bound.show(value));
            // The ballast must hold two segments.
            let environment: &[_] = match flag {
                "bound-segment-bytes" => &[("ETCD_BOUND_BALLAST_BYTES", "1GiB")],
                "bound-ballast-bytes" => &[("ETCD_BOUND_SEGMENT_BYTES", "1KiB")],
                _ => &[],
            };
            let mut limits = limits(&["--max-request-bytes=1", &arg], environment)?;
            Ok(*(bound.field)(&mut limits))
        };
        let (least, most) = (*bound.takes.start(), *bound.takes.end());
        assert_eq!((given(least), given(most)), (Ok(least), Ok(most)), "{flag}");
        assert!(given(most + 1).unwrap_err().contains("too large"), "{flag}");
        if least > 0 {
            assert!(given(least - 1).unwrap_err().contains("too small"), "{flag}");
        }
        let usual = *(bound.field)(&mut Limits { store: StoreLimits::USUAL, ..Limits::default() });
        assert!(usual == usize::MAX || bound.takes.contains(&usual), "{flag}");
    }
}

#[test]
fn the_command_line_wins_bound_by_bound() {
    let environment = [("ETCD_BOUND_INBOX_BYTES", "8MiB"), ("ETCD_BOUND_TURN_EVENTS", "9")];
    let given = limits(&["--bound-inbox-bytes", "32MiB"], &environment).unwrap();
    assert_eq!((given.inbox_bytes, given.turn_events, given.inbox_events), (32 << 20, 9, 4096));
}

#[test]
fn a_file_sets_bounds_and_may_not_misspell_them() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("file.yml");
    let file = format!("--config-file={}", path.display());
    let texts = ["bound-values-bytes: 1 GiB\nbound-turn-events: 9\n", "bound-turn-event: 9\n"];
    let [good, misspelt] = texts.map(|text| {
        std::fs::write(&path, text).unwrap();
        limits(&[&file], &[])
    });
    let (good, misspelt) = (good.unwrap(), misspelt.unwrap_err());
    assert_eq!((good.store.values_bytes, good.turn_events), (1 << 30, 9));
    assert!(misspelt.contains("'--bound-turn-events'"), "{misspelt}");
}

#[test]
fn a_misspelt_variable_is_refused_with_the_nearest_name() {
    let error = limits(&[], &[("ETCD_BOUND_INBOX_BYTE", "8MiB")]).unwrap_err();
    assert!(error.contains("'--bound-inbox-bytes'"), "{error}");
}

#[test]
fn errors_name_cause_and_remedy() {
    let metrics = "--listen-metrics-urls=http://127.0.0.1:1";
    for (arg, expected) in [
        ("--bound-segment-bytes=5", "too small; the range is 1 KiB to 256 MiB"),
        ("--bound-inbox-bytes=32MB", "of bytes, optionally followed by KiB, MiB or GiB"),
        ("--bound-inbox-events=1KiB", "expected a whole number\n"),
        ("--bound-inbox-bytes=1MiB", "use at least 1536 KiB, or lower --max-request-bytes"),
        ("--bound-ballast-bytes=1MiB", "use at least 1536 KiB, or lower --max-request-bytes"),
        ("--bound-client-connections=1", "needs at least one connection; use at least 2"),
    ] {
        let error = limits(&[arg, metrics], &[]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_ballast_holds_two_segments() {
    let usual = format!("--bound-segment-bytes={}", StoreLimits::USUAL.segment_bytes);
    limits(&[&usual], &[]).unwrap();
    limits(&["--bound-segment-bytes=256MiB", "--bound-ballast-bytes=512MiB"], &[]).unwrap();
    let small = limits(&[&usual, "--bound-ballast-bytes=2MiB"], &[]).unwrap_err();
    assert!(small.contains("use at least 8 MiB, or lower --bound-segment-bytes"), "{small}");
    let large = limits(&["--bound-segment-bytes=256MiB"], &[]).unwrap_err();
    assert!(large.contains("use at least 512 MiB"), "{large}");
}
