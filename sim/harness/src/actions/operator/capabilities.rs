//! What the operator can rely on in the server under test.

use crate::executable::is_in_process;

pub(super) struct Capabilities {
    /// The leader promotes a learner that has caught up.
    pub(super) promotes_learners: bool,
    /// It accepts a membership change without waiting for five seconds of stable connections.
    pub(super) reconfigures_at_once: bool,
    /// A leader serves forwarded requests even if it does not listen on its listed peer URL.
    pub(super) tolerates_stale_peer_url: bool,
    /// It recovers every write that is in its files.
    pub(super) recovers_stored_writes: bool,
    /// It rejects a token from a lost history, instead of waiting for the log index in it.
    pub(super) rejects_stale_tokens: bool,
    /// It detects an unfinished restore at startup.
    pub(super) detects_unfinished_restore: bool,
    /// It reports why it does not serve.
    pub(super) explains_waits: bool,
    /// The harness can call its restore and salvage code directly.
    pub(super) has_linked_tools: bool,
}

/// Returns the server's capabilities. An executable may be etcd, which promises none of them.
pub(super) fn server() -> Capabilities {
    let is_built_in = is_in_process();
    Capabilities {
        promotes_learners: is_built_in,
        reconfigures_at_once: is_built_in,
        tolerates_stale_peer_url: is_built_in,
        recovers_stored_writes: is_built_in,
        rejects_stale_tokens: is_built_in,
        detects_unfinished_restore: is_built_in,
        explains_waits: is_built_in,
        has_linked_tools: is_built_in,
    }
}
