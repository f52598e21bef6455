//! Reports the applied index and a digest of the full state to the simulator, and alters the state for it.
//!
//! The state at a given log index must be the same on every member and across restarts, so these reports immediately
//! expose anything that a state file or a snapshot lost.

use serde::Serialize;

use super::Store;
use crate::probe::{self, Fact};

/// The leases that a report keeps, so that the simulator can show the first one that differs.
const LEASES_SHOWN: usize = 32;

impl Store {
    /// Reports the applied index and the digest of a store that was just opened or installed.
    pub fn tell_standing(&self) {
        probe::fact(Fact::StoreOpened { index: self.applied().index });
        if probe::is_installed() {
            self.report_digest();
        }
    }

    /// Reports the state digest. This serializes all leases and members.
    pub(crate) fn report_digest(&self) {
        let Ok(memory) = self.memory() else { return };
        let state = &memory.state;
        let mut index = memory.index.clone();
        if memory.pruning.is_some() {
            index.compact(state.compact_revision);
        }
        let leases = (memory.leases.granted(), memory.leases.attached().collect::<Vec<_>>());
        let mut whole = Checksums::default();
        let mut parts = vec![
            ("revision", whole.add(&state.revision)),
            ("compact revision", whole.add(&state.compact_revision)),
            ("keys", whole.add(&index.digest())),
            ("members and alarms", whole.add(&*memory.cluster)),
            ("applied proposals", whole.add(&memory.proposals)),
            ("leases", whole.add(&leases)),
        ];
        parts.extend(memory.auth.digest().map(|auth| ("users and roles", whole.add(&auth))));
        probe::storage(probe::StorageEvent::State(state.applied.index, &parts));
        // An arbiter's state can be compared only with its own files.
        if self.limits().is_keyless {
            return;
        }
        probe::state_parts(&parts);
        let granted: Vec<_> = memory
            .leases
            .granted()
            .iter()
            .take(LEASES_SHOWN)
            .map(|(id, lease)| (*id, *lease))
            .collect();
        let cluster = memory.cluster.clone();
        let rows = move || {
            let leases = granted
                .iter()
                .map(|(id, lease)| (format!("lease {id:016x}"), format!("{lease:?}")));
            let members = cluster
                .published
                .iter()
                .map(|(id, row)| (format!("member {id:x}"), format!("{row:?}")));
            let others = [
                ("membership", format!("{:?}", cluster.membership)),
                ("alarms", format!("{:?}", cluster.alarms)),
            ];
            leases.chain(members).chain(others.map(|(name, row)| (name.to_owned(), row))).collect()
        };
        probe::state_keys(probe::KeyDigests::new(move || index.key_digests()).with_rows(rows));
        probe::fact(Fact::Digested {
            index: state.applied.index,
            digest: crc32c::crc32c(&whole.0),
        });
    }
}

#[cfg(madsim)]
impl super::Writer<'_> {
    /// Alters the state if the simulator asks for it. The change is stored like any other, with valid checksums.
    pub(crate) fn alter_for_simulator(&mut self) {
        use probe::{ALTERED_ID, StatePart};
        match probe::alteration() {
            Some(StatePart::Proposals) => {
                self.admit(crate::command::ProposalId {
                    member: ALTERED_ID.into(),
                    boot: 1,
                    sequence: 1,
                });
            }
            Some(StatePart::Leases) => {
                let _ = self.grant_lease(ALTERED_ID.into(), 1 << 30);
            }
            None => {}
        }
    }
}

/// The concatenated encodings of the state's components.
#[derive(Default)]
struct Checksums(Vec<u8>);

impl Checksums {
    /// Appends a component and returns its checksum.
    fn add(&mut self, part: &impl Serialize) -> u32 {
        let from = self.0.len();
        self.0 = postcard::to_extend(part, std::mem::take(&mut self.0))
            .expect("the state always serializes");
        crc32c::crc32c(&self.0[from..])
    }
}
