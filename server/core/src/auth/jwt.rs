//! JSON Web Tokens, with the keys that `--auth-token jwt,…` names.
//!
//! # Source
//! etcd `server/auth/jwt.go` and `options.go`.

use std::error::Error;
use std::fmt;

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair,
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
        let private = private.transpose().map_err(|it| unusable("priv-key", it.to_string()))?;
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
        let claims =
            Claims { username: "test".to_owned(), revision: 1, exp: Some(1), credential: None };
        match jwt.sign(&claims) {
            None if jwt.private.is_some() => Err(unusable("priv-key", "signing fails".to_owned())),
            Some(token) if jwt.verify(token.as_bytes()) != Some(claims) => {
                Err("pub-key does not match priv-key".to_owned())
            }
            _ => Ok(jwt),
        }
    }
}

/// Reads a private key.
///
/// Elliptic keys are converted to PKCS #8 v1 first. The JWT library reads neither v2 nor the SEC 1 form that
/// `openssl ecparam -genkey` writes.
fn private_key(method: Algorithm, file: &[u8]) -> Result<EncodingKey, Box<dyn Error>> {
    let curve = match method {
        Algorithm::ES256 => &ECDSA_P256_SHA256_FIXED_SIGNING,
        _ => &ECDSA_P384_SHA384_FIXED_SIGNING,
    };
    Ok(match method.family() {
        AlgorithmFamily::Hmac if file.is_empty() => return Err("the file is empty".into()),
        AlgorithmFamily::Hmac => EncodingKey::from_secret(file)?,
        AlgorithmFamily::Rsa => EncodingKey::from_rsa_pem(file)?,
        AlgorithmFamily::Ed => {
            let pair = Ed25519KeyPair::from_pkcs8(&private_der(file)?)?;
            EncodingKey::from_ed_der(pair.to_pkcs8v1()?.as_ref())
        }
        AlgorithmFamily::Ec => {
            let pair = EcdsaKeyPair::from_private_key_der(curve, &private_der(file)?)?;
            EncodingKey::from_ec_der(pair.to_pkcs8v1()?.as_ref())
        }
    })
}

fn private_der(file: &[u8]) -> Result<Vec<u8>, Box<dyn Error>> {
    let block = pem::parse_many(file)?.into_iter().find(|it| it.tag().ends_with("PRIVATE KEY"));
    Ok(block.ok_or("the file has no PEM private key")?.into_contents())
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
        let claims: serde_json::Value =
            jsonwebtoken::decode(token, &self.public, &self.validation).ok()?.claims;
        // As in etcd, a number may have a fraction, and a claim that is present must have its type.
        let number = |claim: &serde_json::Value| claim.as_u64().or(Some(claim.as_f64()? as u64));
        let exp = match claims.get("exp") {
            Some(exp) => Some(number(exp)?),
            None => None,
        };
        let username = claims.get("username")?.as_str()?.to_owned();
        let credential = claims.get("credential").and_then(|it| it.as_str()).map(str::to_owned);
        Some(Claims { username, revision: number(claims.get("revision")?)?, exp, credential })
    }
}
