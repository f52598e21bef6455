//! The operations of a contest: calls of the Lock and Election services on a few names and leases.

use mettle_world::stream::Stream;
use serde::{Deserialize, Serialize};

use super::{AccessAction, below, flag};

/// One step of a contest. Numbers select a name, a lease, a key or a waiter, and wrap around.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Move {
    /// Calls `Lock` or `Campaign`, and leaves the call pending if it waits.
    Join {
        name: u8,
        lease: u8,
        campaign: bool,
    },
    /// Repeats the call of a holder, and drops it in flight.
    Vanish {
        ms: u8,
        campaign: bool,
    },
    Cancel(u8),
    Unlock(u8),
    /// Without a lease, the leader key also has no name.
    Proclaim {
        key: u8,
        revision: Claimed,
        lease: Option<u8>,
    },
    Resign {
        key: u8,
        revision: Claimed,
    },
    /// Revokes a lease if it exists, and may grant it again at once.
    Revoke {
        lease: u8,
        again: bool,
    },
    Leader(u8),
    Observe(u8),
    /// Leaves out a required field.
    Incomplete(u8),
}

/// The revision that a leader key claims.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Claimed {
    /// The key's create revision plus this offset.
    Created(i8),
    Modified,
    Omitted,
}

pub(super) fn action(stream: &mut Stream) -> AccessAction {
    // Most calls share the first name, so that its queue grows.
    let name = [0, 0, 0, 0, 0, 0, 1, 1, 2, 3][stream.below(10) as usize];
    let (key, lease, campaign) = (below(stream, 240), below(stream, 4), flag(stream));
    let revision = match stream.below(11) {
        0 => Claimed::Created(-1),
        1 => Claimed::Created(1),
        2 => Claimed::Modified,
        3 => Claimed::Omitted,
        _ => Claimed::Created(0),
    };
    AccessAction::Contest(match stream.below(40) {
        0..=13 => Move::Join { name, lease, campaign },
        14 => Move::Vanish { ms: below(stream, 6), campaign },
        15..=18 => Move::Cancel(key),
        19..=21 => Move::Unlock(key),
        22..=27 => Move::Proclaim { key, revision, lease: (stream.below(3) > 0).then_some(lease) },
        28..=31 => Move::Resign { key, revision },
        32 | 33 => Move::Revoke { lease, again: stream.below(3) > 0 },
        34 | 35 => Move::Leader(name),
        36..=38 => Move::Observe(name),
        _ => Move::Incomplete(key),
    })
}
