//! The cluster-wide downgrade setting, which keeps storage readable by the previous release.
//!
//! The previous release must apply, store and forward this setting, but has no command for it. So the setting is
//! published as the attributes of member 0, an unused id. Every release keeps the attributes with the highest `boot`.
//! See `docs/design/storage.md`.

use std::collections::BTreeMap;

use super::Attributes;
use crate::identity::BootId;

/// The reserved member id under which the setting is published.
const CLUSTER: u64 = 0;

/// The number of times that downgrade was enabled or cancelled. A delayed proposal has a lower count and is ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Downgrade(u64);

impl Downgrade {
    /// Extracts the setting from the published member attributes.
    pub fn among(published: &BTreeMap<u64, Attributes>) -> Downgrade {
        Downgrade(published.get(&CLUSTER).map_or(0, |said| said.life.boot))
    }

    /// Returns whether members must write the storage format of the previous release.
    pub fn is_enabled(self) -> bool {
        self.0 % 2 == 1
    }

    /// Returns the next setting, which toggles between enabled and cancelled.
    #[must_use]
    pub fn switched(self) -> Downgrade {
        Downgrade(self.0.saturating_add(1))
    }

    /// Encodes the setting as member attributes, for proposing.
    pub fn attributes(self) -> Attributes {
        let life = BootId { incarnation: 0, boot: self.0 };
        Attributes { member: CLUSTER, life, ..Attributes::default() }
    }
}
