//! The `quiesced` record, which marks a fault-free period long enough for pending responses to arrive.

use serde::{Deserialize, Serialize};

/// Marks a quiet period. From the record's `call_ns` to its `return_ns` the cluster was healthy: no fault was active,
/// every member was up, and every client was connected to a member that could reach the others. The recorder kept
/// reading its watch streams, so every response pending at the start must have arrived by the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct QuiescedRequest {}
