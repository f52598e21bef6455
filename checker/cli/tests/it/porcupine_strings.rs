//! Histories of 50 clients on 10 string keys must be decided in few steps. This relies on the search looking ahead to
//! the next read.

use crate::string_histories::strings;
use mettle_check::import::Input;
use mettle_check::judge;
use mettle_checker::{Options, Report};

fn check_strings(puts: u64, stale: bool) -> Report {
    judge(&Input::Strings(strings(50, 100, (puts, stale))), &Options::default())
}

#[test]
fn fifty_clients() {
    for puts in [0, 2, 10] {
        let legal = check_strings(puts, false);
        assert_eq!(legal.verdict.name(), "legal", "{puts} % puts");
        assert!(legal.figures.steps < 200_000, "{puts} % puts: {} steps", legal.figures.steps);
        if puts > 2 {
            continue; // Frequent puts keep the strings too short for the generator to make a stale read.
        }
        let broken = check_strings(puts, true);
        assert_eq!(broken.verdict.name(), "broken", "{puts} % puts");
        assert!(broken.figures.steps < 2_000_000, "{puts} % puts: {} steps", broken.figures.steps);
    }
}
