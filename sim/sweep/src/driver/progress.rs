//! Shows how far a sweep is: as a bar on a terminal, and otherwise as a line now and then.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use indicatif::{HumanDuration, ProgressBar, ProgressStyle};

use crate::Limits;
use crate::console::Console;

/// The interval at which the bar is drawn.
const TICK: Duration = Duration::from_millis(250);
/// When the first line is printed. The interval doubles from there, up to the second.
const FIRST_LINE: Duration = Duration::from_secs(5);
const LINE_INTERVAL_MAX: Duration = Duration::from_mins(1);
/// The steps of the bar.
const STEPS: u64 = 1000;

pub(super) struct Progress<'a> {
    console: Console,
    limits: &'a Limits,
    /// The runs to make, unless only the time limits them.
    all: Option<u64>,
    /// The runs so far, and their results.
    done: std::sync::Mutex<(u64, String)>,
    bar: ProgressBar,
}

/// Returns the time that is left: until the time limit, or until the last run if that comes first.
fn time_left(
    done: u64,
    all: Option<u64>,
    elapsed: Duration,
    limit: Option<Duration>,
) -> Option<Duration> {
    let by_runs = all.filter(|_| done > 0).and_then(|all| {
        Duration::try_from_secs_f64(
            elapsed.as_secs_f64() * all.saturating_sub(done) as f64 / done as f64,
        )
        .ok()
    });
    by_runs.into_iter().chain(limit.map(|limit| limit.saturating_sub(elapsed))).min()
}

impl<'a> Progress<'a> {
    pub(super) fn new(console: Console, limits: &'a Limits, all: Option<u64>) -> Progress<'a> {
        let style =
            ProgressStyle::with_template("{bar:30} {wide_msg}").expect("the template is valid");
        let bar = if console.is_talking() {
            ProgressBar::new(STEPS).with_style(style)
        } else {
            ProgressBar::hidden()
        };
        Progress { console, limits, all, done: (0, "no run has ended yet".to_owned()).into(), bar }
    }

    pub(super) fn line(&self, text: &str) {
        self.bar.suspend(|| self.console.text(text));
    }

    /// Counts a seed, after which the results are as `brief` says.
    pub(super) fn advance(&self, brief: String) {
        let done = &mut *self.done.lock().expect("no holder panics");
        *done = (done.0 + 1, brief);
    }

    /// Shows the progress while `work` runs.
    pub(super) fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        let (running, ended) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let mut next_line = FIRST_LINE;
                while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                    let (text, elapsed) = (self.draw(), self.limits.elapsed());
                    if self.bar.is_hidden() && next_line <= elapsed {
                        next_line = elapsed + elapsed.min(LINE_INTERVAL_MAX);
                        self.console.text(&text);
                    }
                }
                self.bar.finish_and_clear();
            });
            let result = work();
            drop(running);
            result
        })
    }

    fn draw(&self) -> String {
        let ((done, brief), elapsed) =
            (self.done.lock().expect("no holder panics").clone(), self.limits.elapsed());
        let left = time_left(done, self.all, elapsed, self.limits.expected_time());
        let of_all = self.all.map(|all| format!("{done} of {all}: ")).unwrap_or_default();
        let outlook = match left {
            Some(Duration::ZERO) => "; finishing".to_owned(),
            Some(left) => format!("; about {} left", HumanDuration(left)),
            None => String::new(),
        };
        let share = left.map_or(0.0, |left| elapsed.div_duration_f64(elapsed.saturating_add(left)));
        let text = format!("{of_all}{brief}{outlook}");
        self.bar.set_message(text.clone());
        self.bar.set_position((share * STEPS as f64) as u64);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_earlier_of_the_two_limits_decides() {
        let seconds = Duration::from_secs;
        let left =
            |done, all, limit: Option<u64>| time_left(done, all, seconds(10), limit.map(seconds));
        assert_eq!(left(3, None, Some(720)), Some(seconds(710)));
        assert_eq!(left(1, Some(1_000_000), Some(60)), Some(seconds(50)));
        assert_eq!(left(1, Some(4), Some(60)), Some(seconds(30)));
        assert_eq!(left(0, Some(4), None), None);
    }
}
