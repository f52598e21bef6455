//! What a state tells whoever listens: where it stands, and a digest of all that it knows.
//!
//! States after the same entry are equal, at whatever member, and before and after a restart. So a state that its file
//! or a snapshot does not have whole is found out at once.

use serde::Serialize;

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
        let leases = (memory.leases.granted(), memory.leases.attached().collect::<Vec<_>>());
        let mut whole = Checksums::default();
        let parts = [
            ("revision", whole.add(&state.revision)),
            ("compact revision", whole.add(&state.compact_revision)),
            ("keys", whole.add(&index.digest())),
            ("members and alarms", whole.add(&*memory.cluster)),
            ("applied proposals", whole.add(&memory.proposals)),
            ("leases", whole.add(&leases)),
        ];
        probe::state_parts(&parts);
        probe::fact(Fact::Digested {
            index: state.applied.index,
            digest: crc32c::crc32c(&whole.0),
        });
    }
}

/// The serialized parts of a state, one after another.
#[derive(Default)]
struct Checksums(Vec<u8>);

impl Checksums {
    /// Appends a part, and returns its checksum.
    fn add(&mut self, part: &impl Serialize) -> u32 {
        let from = self.0.len();
        self.0 =
            postcard::to_extend(part, std::mem::take(&mut self.0)).expect("a state serializes");
        crc32c::crc32c(&self.0[from..])
    }
}
