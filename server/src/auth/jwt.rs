//! JSON Web Tokens, with the keys that `--auth-token jwt,…` names.
//!
//! # Source
//! etcd `server/auth/jwt.go` and `options.go`.

use std::fmt;

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, EncodingKey, Header, Validation};

use super::{Claims, TokenSigner};

/// A signing method with its keys.
pub struct Jwt {
    method: Algorithm,
    /// `None` on a member that only verifies tokens.
    private: Option<EncodingKey>,
    public: DecodingKey,
    validation: Validation,
}

impl fmt::Debug for Jwt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jwt").field("method", &self.method).finish_non_exhaustive()
    }
}

impl Jwt {
    /// Loads the keys for `method`, such as `RS256`, from the contents of their files. Errors are for the operator.
    pub fn new(method: &str, private: Option<&[u8]>, public: Option<&[u8]>) -> Result<Jwt, String> {
        let method: Algorithm = method.parse().map_err(|_| {
            format!(
                "unsupported sign-method {method:?}; use RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, \
                 EdDSA, HS256, HS384 or HS512"
            )
        })?;
        let unusable = |option, error| format!("{option} is not a key for {method:?}: {error}");
        let private = private.map(|file| private_key(method, file));
        let private = private.transpose().map_err(|error| unusable("priv-key", error))?;
        let is_symmetric = method.family() == AlgorithmFamily::Hmac;
        let public = match (public.filter(|_| !is_symmetric), &private) {
            (Some(file), _) => public_key(method, file).map_err(|it| unusable("pub-key", it))?,
            (None, Some(private)) => Jwk::from_encoding_key(private, method)
                .and_then(|key| DecodingKey::from_jwk(&key))
                .map_err(|error| unusable("priv-key", error.to_string()))?,
            (None, None) if is_symmetric => return Err(format!("{method:?} needs priv-key")),
            (None, None) => return Err(format!("{method:?} needs priv-key, pub-key or both")),
        };
        let mut validation = Validation::new(method);
        // The authenticator checks the expiry on every use, with the member's clock.
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        (validation.validate_nbf, validation.leeway) = (true, 0);
        let jwt = Jwt { method, private, public, validation };
        let claims = Claims { username: "test".to_owned(), revision: 1, exp: Some(1) };
        match jwt.sign(&claims) {
            None if jwt.private.is_some() => Err(unusable("priv-key", "signing fails".to_owned())),
            Some(token) if jwt.verify(token.as_bytes()) != Some(claims) => {
                Err("pub-key does not match priv-key".to_owned())
            }
            _ => Ok(jwt),
        }
    }
}

fn private_key(method: Algorithm, file: &[u8]) -> Result<EncodingKey, String> {
    let key = match method.family() {
        AlgorithmFamily::Hmac if file.is_empty() => return Err("the file is empty".to_owned()),
        AlgorithmFamily::Hmac => EncodingKey::from_secret(file),
        AlgorithmFamily::Rsa => EncodingKey::from_rsa_pem(file),
        AlgorithmFamily::Ed => EncodingKey::from_ed_pem(file),
        AlgorithmFamily::Ec => return elliptic_key(method, file),
    };
    key.map_err(|error| error.to_string())
}

/// Reads a key in PKCS #8 form, or in the SEC 1 form of `openssl ecparam -genkey`, which the JWT library does not read.
fn elliptic_key(method: Algorithm, file: &[u8]) -> Result<EncodingKey, String> {
    let curve = match method {
        Algorithm::ES256 => &ECDSA_P256_SHA256_FIXED_SIGNING,
        _ => &ECDSA_P384_SHA384_FIXED_SIGNING,
    };
    let blocks = pem::parse_many(file).map_err(|error| error.to_string())?;
    let block = blocks.iter().find(|block| block.tag().ends_with("PRIVATE KEY"));
    let der = block.ok_or("the file has no PEM private key")?.contents();
    let pair = EcdsaKeyPair::from_private_key_der(curve, der).map_err(|error| error.to_string())?;
    Ok(EncodingKey::from_ec_der(pair.to_pkcs8v1().map_err(|error| error.to_string())?.as_ref()))
}

fn public_key(method: Algorithm, file: &[u8]) -> Result<DecodingKey, String> {
    let key = match method.family() {
        AlgorithmFamily::Rsa => DecodingKey::from_rsa_pem(file),
        AlgorithmFamily::Ed => DecodingKey::from_ed_pem(file),
        _ => DecodingKey::from_ec_pem(file),
    };
    key.map_err(|error| error.to_string())
}

impl TokenSigner for Jwt {
    fn sign(&self, claims: &Claims) -> Option<String> {
        jsonwebtoken::encode(&Header::new(self.method), claims, self.private.as_ref()?).ok()
    }

    fn verify(&self, token: &[u8]) -> Option<Claims> {
        Some(jsonwebtoken::decode(token, &self.public, &self.validation).ok()?.claims)
    }
}
