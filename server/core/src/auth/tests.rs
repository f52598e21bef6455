//! Unit tests of auth rules that would be expensive to cover in integration tests.

use std::collections::BTreeSet;

use bytes::Bytes;
use proptest::prelude::*;

use super::intervals::Intervals;
use super::*;
use crate::command::{KeyRange, PasswordHash, Permission};
use crate::limits::{POLICY_BYTES_MAX, TOKENS_MAX};

/// A range of one-byte keys: one key, an interval, or all keys from a given key onwards.
fn range() -> impl Strategy<Value = KeyRange> {
    (1_u8..8, 0_u8..4, 1_u8..4).prop_map(|(key, kind, length)| {
        let range_end = [vec![], vec![0], vec![key + length], vec![key + length]];
        KeyRange { key: vec![key].into(), range_end: range_end[usize::from(kind)].clone().into() }
    })
}

proptest! {
    #[test]
    fn a_range_is_covered_if_each_of_its_keys_is(granted in prop::collection::vec(range(), 0..5), wanted in range()) {
        // The longer keys lie between the short ones, where a permission for a single key leaves a gap.
        let mut keys = (1..=12_u8).flat_map(|byte| [vec![byte], vec![byte, 0]]);
        let is_missing = |key: Vec<u8>| wanted.contains(&key) && !granted.iter().any(|it| it.contains(&key));
        let intervals: Intervals = granted.iter().collect();
        prop_assert_eq!(intervals.cover(&wanted.key, &wanted.range_end), !keys.any(is_missing));
    }
}

fn after(changes: impl IntoIterator<Item = AuthChange>) -> AuthState {
    let root = || ROOT.to_owned();
    let setup = [
        AuthChange::AddUser { user: root(), password: None },
        AuthChange::GrantRole { user: root(), role: root() },
        AuthChange::AddUser { user: "u".into(), password: None },
        AuthChange::AddRole { role: "r".into() },
        AuthChange::GrantRole { user: "u".into(), role: "r".into() },
        AuthChange::Enable,
    ];
    setup
        .into_iter()
        .chain(changes)
        .fold(AuthState::default(), |state, it| state.changed(&it).unwrap())
}

fn grant(kind: i32, key: impl Into<Bytes>, range_end: &'static str) -> AuthChange {
    let range = KeyRange { key: key.into(), range_end: range_end.into() };
    AuthChange::GrantPermission { role: "r".into(), permission: Permission { kind, range } }
}

#[test]
fn a_grant_replaces_the_one_for_its_range_even_behind_another_with_the_same_key() {
    let state = after([grant(Permission::READ, "a", ""), grant(Permission::READ_WRITE, "a", "c")]);
    let may_write = |state: &AuthState| state.policy.access("u", 99).write(b"b", b"", false);
    assert_eq!(may_write(&state), Ok(()));
    let state = state.changed(&grant(Permission::READ, "a", "c")).unwrap();
    assert_eq!(may_write(&state), Err(AuthError::Denied));
}

#[test]
fn the_policy_has_a_size_limit() {
    let state = after([grant(Permission::READ, vec![1; POLICY_BYTES_MAX / 2], "")]);
    let more = grant(Permission::READ, vec![2; POLICY_BYTES_MAX / 2], "");
    assert_eq!(state.changed(&more).err(), Some(Rejected::NoSpace));
}

#[test]
fn every_change_and_login_changes_the_digest() {
    let password = PasswordHash("hash".into());
    let login = Login { user: "u".into(), token_hash: [1; 32], issued_ms: 0 };
    let states = [
        AuthState::default(),
        after([]),
        after([AuthChange::Disable]),
        after([grant(Permission::READ, "a", "")]),
        after([grant(Permission::WRITE, "a", "")]),
        after([AuthChange::AddUser { user: "v".into(), password: Some(password) }]),
        after([]).logged_in(7, &login).unwrap(),
    ];
    assert_eq!(states.iter().map(AuthState::digest).collect::<BTreeSet<_>>().len(), states.len());
    assert_eq!(states[0].digest(), None);
}

#[test]
fn a_flood_of_logins_evicts_only_its_own_tokens() {
    let login = |user: &str| Login { user: user.into(), token_hash: [0; 32], issued_ms: 0 };
    let logins = (0..TOKENS_MAX as u64)
        .map(|index| (index, login(if index == 0 { "quiet" } else { "loud" })));
    let encoded = postcard::to_stdvec(&logins.collect::<Vec<_>>()).unwrap();
    let tokens = postcard::from_bytes::<Tokens>(&encoded).unwrap().with(u64::MAX, &login("new"));
    assert_eq!(
        [0, 1, 2, u64::MAX].map(|index| tokens.get(index).is_some()),
        [true, false, true, true]
    );
}

#[test]
fn only_a_token_of_etcds_form_parses() {
    let token = SimpleToken::parse(b"abcdefghijklmnoP.12").unwrap();
    assert_eq!((token.index, token.to_string().as_str()), (12, "abcdefghijklmnoP.12"));
    for text in [
        "",
        "abc.1",
        "abcdefghijklmnop",
        "abcdefghijklmnop.",
        "abcdefghijklmno1.1",
        "abcdefghijklmnop.-1",
    ] {
        assert!(SimpleToken::parse(text.as_bytes()).is_none(), "{text}");
    }
}

#[cfg(not(madsim))]
mod signed {
    use jsonwebtoken::{Algorithm, EncodingKey, Header};
    use rcgen::{
        KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, PKCS_RSA_SHA256,
    };
    use serde_json::json;

    use crate::auth::jwt::Jwt;
    use crate::auth::{Claims, TokenSigner as _};

    #[test]
    fn each_method_signs_with_its_private_key_and_verifies_with_its_public_key() {
        let claims = Claims {
            username: "u".to_owned(),
            revision: 3,
            exp: Some(9),
            credential: Some("f".to_owned()),
        };
        let kinds = [
            (&PKCS_RSA_SHA256, "RS256 RS384 RS512 PS256 PS384 PS512"),
            (&PKCS_ECDSA_P256_SHA256, "ES256"),
            (&PKCS_ECDSA_P384_SHA384, "ES384"),
            (&PKCS_ED25519, "EdDSA"),
        ];
        for (kind, methods) in kinds {
            let [pair, other] = [(); 2].map(|()| KeyPair::generate_for(kind).unwrap());
            let (private, public, wrong) =
                (pair.serialize_pem(), pair.public_key_pem(), other.public_key_pem());
            for method in methods.split(' ') {
                let signer = Jwt::new(method, Some(private.as_bytes()), None).unwrap();
                let verifier = Jwt::new(method, None, Some(public.as_bytes())).unwrap();
                let token = signer.sign(&claims).unwrap();
                assert_eq!(verifier.verify(token.as_bytes()).as_ref(), Some(&claims), "{method}");
                assert_eq!(verifier.sign(&claims), None);
                let mismatched = Jwt::new(method, Some(private.as_bytes()), Some(wrong.as_bytes()));
                assert_eq!(mismatched.unwrap_err(), "pub-key does not match priv-key");
            }
        }
    }

    /// etcd#15676: a token without these claims crashed the member.
    #[test]
    fn a_token_needs_its_claims_and_the_configured_method() {
        let jwt = Jwt::new("HS256", Some(b"secret"), None).unwrap();
        let is_valid = |method, claims| {
            let key = EncodingKey::from_secret(b"secret").unwrap();
            let token = jsonwebtoken::encode(&Header::new(method), &claims, &key).unwrap();
            jwt.verify(token.as_bytes()).is_some()
        };
        assert!(is_valid(Algorithm::HS256, json!({ "username": "u", "revision": 1 })));
        assert!(!is_valid(Algorithm::HS512, json!({ "username": "u", "revision": 1 })));
        for claims in [
            json!({ "username": "u" }),
            json!({ "revision": 1 }),
            json!({ "username": 1, "revision": 1 }),
        ] {
            assert!(!is_valid(Algorithm::HS256, claims));
        }
    }
}

#[test]
fn an_evicted_token_in_use_lasts_until_it_is_idle_or_revoked() {
    let token = SimpleToken::parse(b"abcdefghijklmnop.7").unwrap();
    let login = Login { user: "u".into(), token_hash: token.hash(), issued_ms: 0 };
    let (evicted, ttl) = (after([]), std::time::Duration::from_millis(10));
    let is_accepted = |token_now, state: &AuthState, now_ms| {
        let mut used = used_tokens::UsedTokens::default();
        used.accept(token, &evicted.logged_in(7, &login).unwrap(), 10, ttl).unwrap();
        used.accept(token_now, state, now_ms, ttl).is_some()
    };
    assert!(is_accepted(token, &evicted, 20) && is_accepted(token, &reloaded(&evicted), 20));
    assert!(!is_accepted(token, &evicted, 21));
    assert!(!is_accepted(SimpleToken::parse(b"Xbcdefghijklmnop.7").unwrap(), &evicted, 20));
    assert!(is_accepted(
        token,
        &changed(&evicted, &[AuthChange::AddRole { role: "x".into() }]),
        20
    ));
    let user = || "u".to_owned();
    for revocation in [
        &[AuthChange::ChangePassword { user: user(), password: PasswordHash::default() }][..],
        &[
            AuthChange::DeleteUser { user: user() },
            AuthChange::AddUser { user: user(), password: None },
        ],
        &[AuthChange::Disable, AuthChange::Enable],
    ] {
        let state = changed(&evicted, revocation);
        assert!(!is_accepted(token, &state, 20), "{revocation:?}");
        assert!(!is_accepted(token, &reloaded(&state), 20), "{revocation:?}");
    }
}

#[test]
fn a_new_user_does_not_own_the_streams_of_a_deleted_one_with_its_name() {
    let (user, hash) = (|| "v".to_owned(), |text: &'static str| PasswordHash(text.into()));
    let add = |text| AuthChange::AddUser { user: user(), password: Some(hash(text)) };
    let grant = || AuthChange::GrantRole { user: user(), role: ROOT.into() };
    let first = after([add("one"), grant()]);
    let read = |state: AuthState| {
        let mut owner = Owner::new(user(), false, Arc::clone(first.policy()));
        assert!(owner.update(state.policy()));
        owner.read(&KeyRange { key: "k".into(), range_end: Bytes::new() })
    };
    let new_password = AuthChange::ChangePassword { user: user(), password: hash("two") };
    assert_eq!([read(reloaded(&first)), read(changed(&first, &[new_password]))], [Ok(()); 2]);
    let replaced = changed(&first, &[AuthChange::DeleteUser { user: user() }, add("two"), grant()]);
    assert_eq!([read(reloaded(&replaced)), read(replaced)], [Err(AuthError::Denied); 2]);
}

fn changed(state: &AuthState, changes: &[AuthChange]) -> AuthState {
    changes.iter().fold(state.clone(), |state, change| state.changed(change).unwrap())
}

/// Returns the state as a snapshot would deliver it.
fn reloaded(state: &AuthState) -> AuthState {
    postcard::from_bytes(&postcard::to_stdvec(state).unwrap()).unwrap()
}

#[test]
#[cfg(not(madsim))]
fn the_numbers_of_a_jwt_may_have_fractions_but_no_other_type() {
    use serde_json::json;
    let secret = b"0123456789abcdef0123456789abcdef";
    let key = jsonwebtoken::EncodingKey::from_secret(secret).unwrap();
    let verifier = jwt::Jwt::new("HS256", Some(secret), None).unwrap();
    let verify = |exp| {
        let claims = json!({ "username": "u", "revision": 3.0, "exp": exp });
        let header = jsonwebtoken::Header::new(jsonwebtoken::Algorithm::HS256);
        let token = jsonwebtoken::encode(&header, &claims, &key).unwrap();
        verifier.verify(token.as_bytes()).map(|claims| (claims.revision, claims.exp))
    };
    assert_eq!([json!(9), json!(9.5)].map(verify), [Some((3, Some(9))); 2]);
    assert_eq!([json!(null), json!("9")].map(verify), [None; 2]);
}
