//! Keeps a member to its kind. A data member that returned as an arbiter would silently drop a copy of the keys.

use super::{Effect, Exit, Misfit, Part, Startup};

impl Startup {
    /// Handles files that are not of the kind in the flags. Returns whether there are any.
    pub(super) fn stops_for_kind(&mut self) -> bool {
        match self.contents.misfit {
            // A refused start with `--arbiter` has created it, so dropping the flag must correct the mistake.
            Some(Misfit::ArbiterStore { is_empty: true }) if self.never_ran_as_arbiter() => {
                self.emit([Effect::RemoveState, Effect::List]);
            }
            Some(Misfit::ArbiterStore { .. }) => self.exit(Exit::WasArbiter),
            Some(Misfit::DataStore) => self.exit(Exit::WasDataMember),
            None if self.contents.is_sound && self.contents.was_data_member => {
                self.exit(Exit::WasDataMember);
            }
            None => return false,
        }
        true
    }

    /// Returns whether the WAL shows that no arbiter can have run on an empty store.
    fn never_ran_as_arbiter(&self) -> bool {
        match self.contents.log {
            Part::Absent => self.files.has_log,
            Part::Unreadable => false,
            Part::Read(_) => self.contents.start > 0 || self.contents.was_data_member,
        }
    }

    /// Returns why the member's kind does not fit its place among the voters.
    pub(super) fn wrong_place_for_kind(&self) -> Option<Exit> {
        let rules = self.flags.kind.rules();
        if !rules.may_vote && self.voters().any(|id| id == self.id()) {
            return Some(Exit::ReplicaVotes);
        }
        (!rules.is_copy && self.is_alone()).then_some(Exit::ArbiterAlone)
    }
}
