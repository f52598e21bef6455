//! The simple tokens that clients have used on this member, and when.
//!
//! The replicated table cannot know which tokens are in use, so it evicts by age. A member keeps accepting an evicted
//! token that is in use here, until it expires or is revoked.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use super::policy::Generation;
use super::{AuthState, SimpleToken};
use crate::command::Login;
use crate::limits::{EVICTED_TOKENS_KEPT, TOKENS_MAX};
use crate::planted;

/// The used tokens, by the log index of their login.
#[derive(Default)]
pub(super) struct UsedTokens(BTreeMap<u64, LastUse>);

struct LastUse {
    login: Arc<Login>,
    /// Milliseconds since the Unix epoch.
    at_ms: u64,
    /// The auth revision, and the generation of the user's tokens. The token is not revoked while either is unchanged.
    revision: u64,
    generation: Generation,
}

impl UsedTokens {
    /// Returns the user of a token that was issued, or used on this member, within `ttl`, and records the use.
    pub(super) fn accept(
        &mut self,
        token: SimpleToken,
        state: &AuthState,
        now_ms: u64,
        ttl: Duration,
    ) -> Option<String> {
        if self.0.len() >= TOKENS_MAX + 2 * EVICTED_TOKENS_KEPT {
            self.forget_idle(state);
        }
        let (registered, revision) = (|| state.tokens.get(token.index), state.policy.revision);
        if planted!("token_in_use_evicted") && registered().is_none() {
            return None;
        }
        let used = match self.0.entry(token.index) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let login = Arc::clone(registered()?);
                let (at_ms, generation) = (login.issued_ms, Generation::default());
                entry.insert(LastUse { login, at_ms, revision, generation })
            }
        };
        let is_expired = Duration::from_millis(now_ms.saturating_sub(used.at_ms)) > ttl;
        if is_expired || used.login.token_hash != token.hash() {
            return None;
        }
        let generation = &state.policy.users.get(&used.login.user)?.tokens;
        if !generation.is(&used.generation) {
            if used.revision != revision && registered().is_none() {
                return None;
            }
            used.generation = generation.clone();
        }
        (used.at_ms, used.revision) = (now_ms, revision);
        Some(used.login.user.clone())
    }

    /// Of the tokens that have left the replicated table, keeps only those that were used last.
    fn forget_idle(&mut self, state: &AuthState) {
        let evicted = self.0.iter().filter(|(index, _)| state.tokens.get(**index).is_none());
        let mut evicted: Vec<_> = evicted.map(|(index, used)| (used.at_ms, *index)).collect();
        evicted.sort_unstable();
        for (_, index) in evicted.iter().rev().skip(EVICTED_TOKENS_KEPT) {
            self.0.remove(index);
        }
    }
}
