//! Fuzzes the parsers of simple tokens and JWTs.

use std::sync::LazyLock;

use mettle_server::auth::jwt::Jwt;
use mettle_server::auth::{SimpleToken, TokenSigner as _};

const SECRET: &[u8] = b"secret";

/// Parses the bytes as a token of each kind, and as the claims of a correctly signed JWT.
pub fn token(bytes: &[u8]) {
    static JWT: LazyLock<Jwt> = LazyLock::new(|| Jwt::new("HS256", Some(SECRET), None).unwrap());
    if let Some(token) = SimpleToken::parse(bytes) {
        assert!(SimpleToken::parse(token.to_string().as_bytes()) == Some(token));
    }
    assert_eq!(JWT.verify(bytes), None, "the fuzzer cannot know the signature");
    let Ok(claims) = serde_json::from_slice::<serde_json::Value>(bytes) else { return };
    let key = jsonwebtoken::EncodingKey::from_secret(SECRET).unwrap();
    let signed = jsonwebtoken::encode(&jsonwebtoken::Header::default(), &claims, &key).unwrap();
    if let Some(claims) = JWT.verify(signed.as_bytes()) {
        assert_eq!(JWT.verify(JWT.sign(&claims).unwrap().as_bytes()), Some(claims));
    }
}
