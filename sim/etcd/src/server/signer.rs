//! Signed tokens for simulated members. The real signatures need a library that the simulated build lacks.

use std::hash::Hasher as _;

use mettle_server::auth::{Claims, TokenSigner};
use siphasher::sip::SipHasher13;

/// Signs claims with a hash. It has no secret, because no simulated client forges tokens.
#[derive(Debug)]
pub(super) struct HashSigner;

fn signature(claims: &str) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(claims.as_bytes());
    format!("{:x}", hasher.finish())
}

impl TokenSigner for HashSigner {
    fn sign(&self, claims: &Claims) -> Option<String> {
        let claims = serde_json::to_string(claims).ok()?;
        Some(format!("{}:{claims}", signature(&claims)))
    }

    fn verify(&self, token: &[u8]) -> Option<Claims> {
        let (signed, claims) = str::from_utf8(token).ok()?.split_once(':')?;
        serde_json::from_str(claims).ok().filter(|_| signed == signature(claims))
    }
}
