//! Simple tokens: their text form, and the replicated table of their hashes.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::cached::Cached;
use crate::command::Login;
use crate::limits::TOKENS_MAX;
use crate::platform::Entropy;

const LETTERS: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// A token in etcd's form: 16 random letters, a dot, and the log index of the login. It has no `Debug`, so that it
/// cannot be logged by accident.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SimpleToken {
    letters: [u8; 16],
    /// The index of the log entry that registered the token.
    pub index: u64,
}

impl SimpleToken {
    /// Generates a random token. Its index is known only once the login is applied.
    pub fn random(entropy: &dyn Entropy) -> SimpleToken {
        let letter = |()| LETTERS[(entropy.next_u64() % LETTERS.len() as u64) as usize];
        SimpleToken { letters: [(); 16].map(letter), index: 0 }
    }

    /// Parses a token.
    pub fn parse(text: &[u8]) -> Option<SimpleToken> {
        let (letters, rest) = text.split_first_chunk::<16>()?;
        let index = str::from_utf8(rest.strip_prefix(b".")?).ok()?.parse().ok()?;
        let token = SimpleToken { letters: *letters, index };
        letters.iter().all(u8::is_ascii_alphabetic).then_some(token)
    }

    /// Returns the hash under which the token is registered.
    pub fn hash(&self) -> [u8; 32] {
        Sha256::digest(self.letters).into()
    }
}

impl fmt::Display for SimpleToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.letters.escape_ascii(), self.index)
    }
}

/// The registered logins by log index. Expiry is local to each member, so entries leave only by revocation or eviction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tokens {
    pub(super) logins: BTreeMap<u64, Arc<Login>>,
    #[serde(skip)]
    digest: Cached<u32>,
}

impl Tokens {
    pub(super) fn digest(&self) -> u32 {
        self.digest.checksum(self)
    }

    pub(super) fn get(&self, index: u64) -> Option<&Arc<Login>> {
        self.logins.get(&index)
    }

    /// Returns the table without the tokens of `user`.
    pub(super) fn without(&self, user: &str) -> Tokens {
        let mut next = self.clone();
        next.logins.retain(|_, login| login.user != user);
        next
    }

    /// Returns the table with one more token. At the limit, the user with the most tokens loses its oldest, so that a
    /// flood of logins does not log out other users.
    pub(super) fn with(&self, index: u64, login: &Login) -> Tokens {
        let mut next = self.clone();
        if self.logins.len() >= crate::threshold!(TOKENS_MAX, 2) {
            crate::at_limit!("TOKENS_MAX", true);
            let mut count_and_oldest = BTreeMap::new();
            for (&index, login) in &self.logins {
                count_and_oldest.entry(&login.user).or_insert((0_usize, index)).0 += 1;
            }
            let most =
                count_and_oldest.into_values().max_by_key(|&(count, oldest)| (count, !oldest));
            next.logins.remove(&most.expect("the table is full").1);
        }
        next.logins.insert(index, Arc::new(login.clone()));
        next
    }
}
