//! The hash that identifies a file or a build. It is in this crate because `cargo sim` optimises it.

use std::hash::Hasher as _;

use siphasher::sip128::{Hasher128 as _, SipHasher13};

/// Returns the hash of `bytes` as 32 hex digits.
#[inline(never)]
pub fn hash(bytes: &[u8]) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(bytes);
    format!("{:032x}", hasher.finish128().as_u128())
}
