//! Actions that are known by their name alone. They take a target and a duration.
//!
//! The fault enums are released, and cannot gain a variant. In memory, such an action is therefore a
//! [`ProcessFault::CrashAt`] of a probe that no server has. Scenarios, plans and reports show only its name.

use super::{Crash, Fault, Kind, ProcessFault, named};
use crate::reader::Keys;
use crate::settings::Value;
use crate::time::Draw;

const PREFIX: &str = "action:";

impl<T: Value> Fault<T> {
    /// Returns the kind of an action that has no variant of its own. Check this before you match on the variants.
    pub fn registered(&self) -> Option<&'static Kind> {
        let Fault::Process(ProcessFault::CrashAt { probe, .. }) = self else { return None };
        named(probe.strip_prefix(PREFIX)?).map(|(_, kind)| kind)
    }
}

fn encode<T: Value>(word: &str, zero: T) -> Fault<T> {
    ProcessFault::CrashAt { probe: format!("{PREFIX}{word}"), by: Crash::Kill, down_ns: zero }
        .into()
}

/// Returns the action of this name, for the `read` of its [`Kind`].
pub(crate) fn read(word: &str) -> Fault<Draw> {
    encode(word, Draw::exactly(0))
}

/// Returns a plan's action of this kind, unless the kind has a variant.
pub(super) fn planned(kind: &Kind) -> Option<Fault> {
    let example = Keys::chosen(&mut |_, _| 0, &["probe"], kind.read);
    example.registered().map(|_| encode(kind.word, 0))
}
