//! Checks a history of any format.

use mettle_checker::display::row::Row;
use mettle_checker::{Figures, Options, Report};
use mettle_search::append::Append;
use mettle_search::register::Register;

use crate::import::{Input, Logged, Recording};
use crate::log::keys::by_key;
use crate::log::search::{Explained, report, searched};
use crate::rows;

/// Checks a history.
pub fn check(recording: &Recording, options: &Options) -> Report {
    match recording {
        Recording::Etcd { history, .. } => mettle_checker::check(history, options),
        Recording::Log(log) => log.check(options),
    }
}

/// Checks the operations of an [`Input`].
pub fn judge(input: &Input, options: &Options) -> Report {
    match input {
        Input::KeySpace(history) => mettle_checker::check(history, options),
        Input::Register(all) => {
            let row = |_: &str, logged: &_| rows::register(logged);
            of_log(Register::default(), all.iter().map(|logged| ("", logged)), row, options)
        }
        Input::Registers(all) => of_log(Register::default(), keyed(all), rows::registers, options),
        Input::Strings(all) => of_log(Append, keyed(all), rows::strings, options),
    }
}

fn keyed<Op>(all: &[(String, Logged<Op>)]) -> impl Iterator<Item = (&str, &Logged<Op>)> + Clone {
    all.iter().map(|(key, logged)| (&key[..], logged))
}

fn of_log<'a, M: Explained<Op: 'a>>(
    model: M,
    all: impl Iterator<Item = (&'a str, &'a Logged<M::Op>)> + Clone,
    row: impl Fn(&str, &Logged<M::Op>) -> Row,
    options: &Options,
) -> Report {
    let ok = all.clone().filter(|(_, logged)| logged.call.returned.is_some()).count() as u64;
    let unknown = all.clone().count() as u64 - ok;
    let (verdict, steps) = by_key(all, options, row, searched(model));
    report(verdict, Figures { ok, unknown, steps, ..Figures::default() })
}
