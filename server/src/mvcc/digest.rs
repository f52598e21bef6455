//! What a state tells whoever listens: where it stands, and a digest of all that it knows.
//!
//! States after the same entry are equal, at whatever member, and before and after a restart. So a state that its file
//! or a snapshot does not have whole is found out at once.

use super::Store;
use crate::probe::{self, Fact};

impl Store {
    /// Says where the state stands that was opened or put in place.
    pub fn tell_standing(&self) {
        probe::fact(Fact::StandsAt { index: self.applied().index });
        if probe::is_heard() {
            self.tell_digest();
        }
    }

    /// Says what the state knows. That takes as long as writing leases and members does.
    pub(crate) fn tell_digest(&self) {
        let Ok(memory) = self.memory() else { return };
        let state = &memory.state;
        let mut index = memory.index.clone();
        if memory.forgetting.is_some() {
            index.compact(state.compact_revision);
        }
        let known = (
            (state.revision, state.compact_revision, index.digest()),
            &*memory.cluster,
            &memory.proposals,
            memory.leases.granted(),
            memory.leases.attached().collect::<Vec<_>>(),
        );
        let room = Vec::with_capacity(4096);
        let known = postcard::to_extend(&known, room).expect("a state can be written");
        let digest = crc32c::crc32c(&known);
        probe::fact(Fact::Digested { index: state.applied.index, digest });
    }
}
