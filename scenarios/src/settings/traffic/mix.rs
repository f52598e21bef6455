//! `[traffic.weights]`: the relative frequency of each operation.

use serde::{Deserialize, Serialize};

use crate::error::LoadError;
use crate::reader::Keys;
use crate::settings::{Drawn, Keyed, Random, settings};

macro_rules! weights {
    ($(#[doc = $doc:literal] $operation:ident = $default:literal,)*) => {
        settings! {
            /// The relative frequency of each operation; 0 for those that a plan does not name.
            #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
            #[serde(default, deny_unknown_fields)]
            pub struct OpWeights {
                $(#[doc = $doc] $operation: u32 = weight($default),)*
                /// Whether clients add edge cases, such as reused ids, and `odd` draws more kinds of request.
                #[serde(skip_serializing_if = "std::ops::Not::not")]
                edge_cases: bool = flag(false),
            }
        }

        impl OpWeights {
            /// Returns mutable references to all weights, in field order.
            pub(crate) fn each(&mut self) -> [&mut u32; 16] {
                [$(&mut self.$operation),*]
            }
        }
    };
}

weights! {
    /// Put of a unique value, sometimes with `prev_kv`.
    put = 30,
    /// Linearizable read of one key.
    get = 20,
    /// Linearizable read of a range, with a limit, `count_only` or `keys_only`.
    range = 8,
    /// Read at an earlier revision.
    history = 5,
    /// Serializable read.
    serializable = 4,
    /// Delete of one key.
    delete = 8,
    /// Delete of a range.
    delete_range = 2,
    /// Transaction with comparisons and several operations.
    txn = 13,
    /// Compare-and-swap on the last revision seen.
    cas = 10,
    /// Nested transaction of up to 128 operations, with reads at earlier revisions.
    large_txn = 0,
    /// Delete of every key with a prefix.
    delete_prefix = 0,
    /// Delete of every key.
    delete_all = 0,
    /// Paginated list, with all pages at the revision of the first.
    paged = 0,
    /// Unusual request, such as an inverted range.
    odd = 0,
    /// Request that validation must reject.
    malformed = 0,
    /// Lease grant, put with a lease, keep-alive, revocation or query.
    lease = 0,
}

impl Keys<'_> {
    /// Reads one weight. If the table is present, an omitted weight is 0 instead of its default.
    fn weight(&mut self, key: &'static str, default: u32) -> Result<u32, LoadError> {
        self.count(key, 0..=1000, if self.written().is_some() { 0 } else { default })
    }
}

impl OpWeights {
    /// Returns this mix with only its reads, for a read-only client.
    #[must_use]
    pub fn of_reader(&self) -> OpWeights {
        let OpWeights { get, range, history, serializable, paged, .. } = *self;
        OpWeights { get: get.max(1), range, history, serializable, paged, ..OpWeights::default() }
    }

    pub(super) fn read(keys: &mut Keys<'_>) -> Result<OpWeights, LoadError> {
        let weights = OpWeights::read_keys(keys)?;
        match keys.written() {
            Some(section) if weights.total() == 0 => Err(section
                .complain("weights", "all weights are zero")
                .remedy("give at least one operation a weight; an operation left out has weight 0")
                .into()),
            _ => Ok(weights),
        }
    }

    /// Returns the default mix, for a scenario without `weights`.
    pub fn usual() -> OpWeights {
        Keys::defaults(OpWeights::read)
    }

    /// Returns the sum of all weights.
    pub fn total(&self) -> u32 {
        self.in_order().into_iter().sum()
    }

    /// Returns all weights, in field order.
    pub fn in_order(&self) -> [u32; 16] {
        self.clone().each().map(|weight| *weight)
    }
}

impl Drawn<OpWeights> for OpWeights {
    fn drawn(&self, _: &'static str, _: &mut impl Random, _: &mut impl Keyed) -> OpWeights {
        self.clone()
    }
}
