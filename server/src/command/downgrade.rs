//! Whether the cluster keeps its storage readable for the earlier program (docs/decisions/0036).
//!
//! That program must apply this setting, keep it and pass it on, and it knows no command for it. So the setting travels
//! as the attributes of member 0, which is nobody's id. Every program keeps the attributes with the highest `boot`.

use std::collections::BTreeMap;

use super::Attributes;
use crate::identity::Life;

/// Stands for the cluster as a whole.
const CLUSTER: u64 = 0;

/// How often a downgrade was enabled or cancelled. A proposal that comes late has a lower count, and changes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Downgrade(u64);

impl Downgrade {
    /// The setting among the published attributes.
    pub fn among(published: &BTreeMap<u64, Attributes>) -> Downgrade {
        Downgrade(published.get(&CLUSTER).map_or(0, |said| said.life.boot))
    }

    /// Whether members write what the earlier program reads.
    pub fn is_enabled(self) -> bool {
        self.0 % 2 == 1
    }

    /// The next setting: cancelled if this one is enabled, and enabled if not.
    #[must_use]
    pub fn switched(self) -> Downgrade {
        Downgrade(self.0.saturating_add(1))
    }

    /// The setting as it is proposed.
    pub fn attributes(self) -> Attributes {
        let life = Life { incarnation: 0, boot: self.0 };
        Attributes { member: CLUSTER, life, ..Attributes::default() }
    }
}
