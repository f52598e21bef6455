//! A member's handling of credentials: it hashes and verifies passwords, and maps tokens to users.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;

use super::used_tokens::UsedTokens;
use super::{AuthState, Caller, SimpleToken, User};
use crate::command::{AuthError, PasswordHash};
use crate::limits::{PASSWORDS_QUEUED_MAX, TOKEN_BYTES_MAX, TOKENS_MAX};
use crate::planted;
use crate::platform::{Platform, reading};

/// A member's authentication settings.
#[derive(Clone, Debug)]
pub struct AuthConfig {
    /// The kind of token that the member issues and accepts (`--auth-token`).
    pub tokens: TokenKind,
    /// How long a simple token may stay unused, or how long a signed token is valid.
    pub token_ttl: Duration,
    /// The bcrypt cost of new password hashes.
    pub bcrypt_cost: u32,
    /// Whether a client certificate's common name identifies a user (`--client-cert-auth`).
    pub trusts_common_name: bool,
}

impl Default for AuthConfig {
    fn default() -> AuthConfig {
        AuthConfig {
            tokens: TokenKind::Simple,
            token_ttl: Duration::from_mins(5),
            bcrypt_cost: 10,
            trusts_common_name: false,
        }
    }
}

/// The values of `--auth-token`.
#[derive(Clone, Debug)]
pub enum TokenKind {
    /// No login succeeds; users authenticate by certificate.
    None,
    /// Random tokens, whose hashes are replicated through the Raft log.
    Simple,
    /// Self-contained signed tokens.
    Signed(Arc<dyn TokenSigner>),
}

/// Signs and verifies self-contained tokens.
pub trait TokenSigner: fmt::Debug + Send + Sync {
    /// Returns a token with these claims, or `None` if there is no private key.
    fn sign(&self, claims: &Claims) -> Option<String>;

    /// Returns the claims of a token whose signature is valid. Does not check the expiry.
    fn verify(&self, token: &[u8]) -> Option<Claims>;
}

/// The claims of a signed token, with etcd's names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// The user.
    pub username: String,
    /// The auth revision at the login.
    pub revision: u64,
    /// The expiry, in seconds since the Unix epoch.
    pub exp: Option<u64>,
    /// The [fingerprint](PasswordHash::fingerprint) of the password at the login. etcd's tokens have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<String>,
}

impl PasswordHash {
    /// Returns a digest that changes with the password. It hides the salt, so it does not help to guess the password.
    pub(crate) fn fingerprint(&self) -> String {
        let digest: [u8; 32] = Sha256::digest(&self.0).into();
        format!("{:x}", u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes")))
    }
}

/// The local part of authentication. Nothing here is replicated or persisted.
pub struct Authenticator {
    config: AuthConfig,
    platform: Platform,
    used: Mutex<UsedTokens>,
    /// The claims of verified tokens, by the token's SHA-256. A signature check costs more than a put.
    verified: Mutex<BTreeMap<[u8; 32], Claims>>,
    queued: Semaphore,
    running: Arc<Semaphore>,
}

impl Authenticator {
    /// Creates an authenticator. It hashes on at most half of the cores, so that logins cannot starve consensus.
    pub fn new(config: AuthConfig, platform: Platform) -> Authenticator {
        Authenticator {
            running: Arc::new(Semaphore::new((platform.clock.cores() / 2).max(1))),
            queued: Semaphore::new(PASSWORDS_QUEUED_MAX),
            used: Mutex::default(),
            verified: Mutex::default(),
            config,
            platform,
        }
    }

    /// Returns the settings.
    pub fn config(&self) -> &AuthConfig {
        &self.config
    }

    /// Returns the wall clock, in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        let now = self.platform.clock.wall().duration_since(SystemTime::UNIX_EPOCH);
        now.unwrap_or_default().as_millis() as u64
    }

    /// Returns the caller that `token` identifies under `state`.
    pub fn identify(&self, token: &[u8], state: &AuthState) -> Result<Caller, AuthError> {
        let caller = match &self.config.tokens {
            TokenKind::None => None,
            TokenKind::Simple => SimpleToken::parse(token).and_then(|it| self.simple(it, state)),
            TokenKind::Signed(signer) => {
                self.claims(token, &**signer).map(|it| holder(it, state)).transpose()?
            }
        };
        caller.filter(|caller| !caller.user.is_empty()).ok_or(AuthError::InvalidToken)
    }

    /// Returns whether `token` claims to have been issued after `state`, the auth state at log index `applied`.
    pub fn is_ahead(&self, token: &[u8], state: &AuthState, applied: u64) -> bool {
        match (SimpleToken::parse(token), &self.config.tokens) {
            (Some(token), _) => token.index > applied,
            (None, TokenKind::Signed(signer)) => {
                self.claims(token, &**signer).is_some_and(|it| it.revision > state.policy.revision)
            }
            (None, _) => false,
        }
    }

    fn simple(&self, token: SimpleToken, state: &AuthState) -> Option<Caller> {
        let (now_ms, ttl) = (self.now_ms(), self.config.token_ttl);
        let user = self.used.lock().expect("lock poisoned").accept(token, state, now_ms, ttl)?;
        Some(Caller { user, revision: state.policy.revision })
    }

    /// Returns the claims of a signed token that is authentic and has not expired.
    fn claims(&self, token: &[u8], signer: &dyn TokenSigner) -> Option<Claims> {
        if token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let hash: [u8; 32] = Sha256::digest(token).into();
        let known = self.verified.lock().expect("lock poisoned").get(&hash).cloned();
        let claims = known.or_else(|| {
            let claims = signer.verify(token)?;
            let mut verified = self.verified.lock().expect("lock poisoned");
            if verified.len() >= TOKENS_MAX {
                verified.pop_first();
            }
            verified.insert(hash, claims.clone());
            Some(claims)
        })?;
        claims.exp.is_none_or(|exp| self.now_ms() / 1000 < exp).then_some(claims)
    }

    /// Issues a signed token for `caller`, which lasts no longer than its `password`. Returns `None` if the queue shared with password hashing is full.
    pub async fn sign(
        &self,
        signer: &Arc<dyn TokenSigner>,
        caller: Caller,
        password: &PasswordHash,
    ) -> Option<Result<String, AuthError>> {
        let exp = (self.now_ms() / 1000).saturating_add(self.config.token_ttl.as_secs());
        let (exp, credential) = (Some(exp), Some(password.fingerprint()));
        let claims = Claims { username: caller.user, revision: caller.revision, exp, credential };
        let signer = Arc::clone(signer);
        self.offload(move || signer.sign(&claims).ok_or(AuthError::CannotSign)).await
    }

    /// Hashes a password. Returns `None` if too many passwords are queued.
    pub async fn hash(&self, password: String) -> Option<Result<PasswordHash, AuthError>> {
        /// bcrypt ignores any bytes beyond this length.
        const PASSWORD_BYTES_MAX: usize = 72;
        if password.len() > PASSWORD_BYTES_MAX {
            return Some(Err(AuthError::LongPassword));
        }
        let (entropy, cost) = (&self.platform.entropy, self.config.bcrypt_cost.clamp(4, 31));
        let salt = u128::from(entropy.next_u64()) << 64 | u128::from(entropy.next_u64());
        let work = move || {
            let hash = bcrypt::hash_with_salt(password, cost, salt.to_le_bytes());
            let text = hash.expect("the cost is valid").format_for_version(bcrypt::Version::TwoA);
            Ok(PasswordHash(text.into()))
        };
        self.offload(work).await
    }

    /// Returns whether `password` has this hash, or `None` if too many passwords are queued.
    pub async fn verify(&self, password: String, hash: PasswordHash) -> Option<bool> {
        let matches = move || bcrypt_verify(&password, str::from_utf8(&hash.0).ok()?);
        self.offload(move || matches() == Some(true)).await
    }

    async fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let _queued = self.queued.try_acquire().ok()?;
        let running = Arc::clone(&self.running).acquire_owned().await.ok()?;
        // The job holds the permit, because it keeps running if the client disconnects.
        let work = move || (work(), running).0;
        Some(reading(&self.platform.disk, work).await)
    }
}

/// Returns the user of a signed token, unless its password may have changed since the login.
fn holder(claims: Claims, state: &AuthState) -> Result<Caller, AuthError> {
    let Claims { username, revision, credential, .. } = claims;
    let current = state.policy.users.get(&username).and_then(User::fingerprint);
    let revocation = match credential {
        Some(credential) => (current != Some(&credential)).then_some(AuthError::InvalidToken),
        // Without a fingerprint, any later change may have been one of the password.
        None => (revision < state.policy.revision).then_some(AuthError::OldRevision),
    };
    let revocation = if planted!("signed_token_outlives_password") { None } else { revocation };
    revocation.map_or(Ok(Caller { user: username, revision }), Err)
}

/// Returns `None` if the hash is malformed.
#[cfg(not(madsim))]
fn bcrypt_verify(password: &str, hash: &str) -> Option<bool> {
    bcrypt::verify(password, hash).ok()
}

/// A simulated run has few passwords and many logins, so it remembers each result.
#[cfg(madsim)]
fn bcrypt_verify(password: &str, hash: &str) -> Option<bool> {
    use std::cell::RefCell;
    thread_local!(static RESULTS: RefCell<BTreeMap<[String; 2], Option<bool>>> = RefCell::default());
    RESULTS.with_borrow_mut(|results| {
        let result = results.entry([password.into(), hash.into()]);
        *result.or_insert_with(|| bcrypt::verify(password, hash).ok())
    })
}
