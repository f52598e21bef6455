//! The steps of an action that would otherwise draw them during the run.

use std::fmt;

use crate::kinds::Declaration;

/// The key that lists an action's steps.
pub const STEPS_KEY: &str = "steps";
/// The most steps that an action may list.
pub const STEPS_MAX: usize = 100;

/// One step, written as `NAME` or `NAME@POSITION`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// One of [`Declaration::steps`].
    pub name: &'static str,
    /// The number of draws that precede it in its random stream. With it, a step makes the same choices when earlier
    /// steps are removed.
    pub position: Option<u32>,
}

impl Step {
    /// Reaching a position takes one draw for each.
    pub(crate) const POSITION_MAX: u32 = 100_000;
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)?;
        self.position.map_or(Ok(()), |position| write!(f, "@{position}"))
    }
}

impl Declaration {
    /// Parses one of this action's steps.
    pub fn step(&self, text: &str) -> Option<Step> {
        let (name, position) = match text.split_once('@') {
            Some((name, number)) => {
                (name, Some(number.parse().ok().filter(|it| *it <= Step::POSITION_MAX)?))
            }
            None => (text, None),
        };
        Some(Step { name: self.steps.iter().find(|it| **it == name)?, position })
    }
}
