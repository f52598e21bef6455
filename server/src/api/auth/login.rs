//! The `Authenticate` RPC: verifies a password locally, without going through Raft, and issues a token.

use mettle_core::auth::{Caller, SimpleToken, TokenKind};
use mettle_core::command::{Applied, AuthError, Body, Login, PasswordHash, Rejected};
use mettle_core::node::Handle;

use crate::api::Refusal;

/// Maximum number of attempts, if the policy keeps changing during the login.
const ATTEMPTS_MAX: usize = 16;

/// Returns a token for `user`. The caller has waited for a read index.
pub(super) async fn log_in(
    node: &Handle,
    user: String,
    password: String,
) -> Result<String, Refusal> {
    let mut verified = None;
    for _ in 0..ATTEMPTS_MAX {
        let (hash, revision) = stored_password(node, &user)?;
        if verified.as_ref() != Some(&hash) {
            let matches = node.authenticator().verify(password.clone(), hash.clone()).await;
            if !matches.ok_or(Refusal::TooManyRequests)? {
                return Err(AuthError::AuthFailed.into());
            }
            mettle_core::window!("window after password check");
            // The policy may have changed meanwhile, so read it again. Verify again only if the password changed.
            verified = Some(hash);
            continue;
        }
        match issue(node, Caller { user: user.clone(), revision }, &hash).await {
            Err(Refusal::Auth(AuthError::OldRevision)) => {}
            issued => return issued,
        }
    }
    Err(AuthError::OldRevision.into())
}

/// Returns the user's password hash, and the auth revision.
fn stored_password(node: &Handle, user: &str) -> Result<(PasswordHash, u64), AuthError> {
    let state = node.store().auth();
    let policy = state.policy();
    if !policy.is_enabled {
        return Err(AuthError::NotEnabled);
    }
    let user = policy.users.get(user).ok_or(AuthError::AuthFailed)?;
    Ok((user.password.clone().ok_or(AuthError::NoPassword)?, policy.revision))
}

async fn issue(node: &Handle, caller: Caller, hash: &PasswordHash) -> Result<String, Refusal> {
    let authenticator = node.authenticator();
    match &authenticator.config().tokens {
        TokenKind::None => Err(AuthError::AuthFailed.into()),
        TokenKind::Signed(signer) => {
            Ok(authenticator.sign(signer, caller, hash).await.ok_or(Refusal::TooManyRequests)??)
        }
        TokenKind::Simple => {
            let mut token = SimpleToken::random(&*node.platform().entropy);
            let (user, issued_ms) = (caller.user.clone(), authenticator.now_ms());
            let login = Body::Login(Login { user, token_hash: token.hash(), issued_ms });
            let applied: Result<Applied, Rejected> = node.propose_as(caller, &login).await?;
            let Applied::Login(index) = applied? else { unreachable!("expected a login index") };
            token.index = index;
            Ok(token.to_string())
        }
    }
}
