//! The flags for authentication and for restricting plain HTTP.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use mettle_core::auth::{AuthConfig, TokenKind};

use super::go_duration::time;
use super::{FlagError, Flags};
use crate::api::{AccessConfig, HttpConfig};

/// The options of `--auth-token jwt`.
const JWT_OPTIONS: [&str; 4] = ["sign-method", "priv-key", "pub-key", "ttl"];

#[derive(Clone, Debug, Args)]
pub(super) struct AccessFlags {
    /// Kind of token: simple, or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m; empty for no logins
    #[arg(long, env = "ETCD_AUTH_TOKEN", default_value = "simple", value_name = "KIND")]
    #[arg(value_parser = token_flag)]
    auth_token: TokenFlag,

    /// Time after which an unused simple token expires, or a JWT without the option ttl, in seconds
    #[arg(long, env = "ETCD_AUTH_TOKEN_TTL", default_value_t = 300, value_name = "SECONDS")]
    auth_token_ttl: u64,

    /// Cost of hashing a password, from 4 to 31
    #[arg(long, env = "ETCD_BCRYPT_COST", default_value_t = 10, value_name = "COST")]
    #[arg(value_parser = clap::value_parser!(u32).range(4..=31))]
    bcrypt_cost: u32,

    /// Host names that HTTP requests without TLS may use
    #[arg(long, env = "ETCD_HOST_WHITELIST", value_delimiter = ',', default_value = "*")]
    #[arg(value_name = "HOST,…")]
    host_whitelist: Vec<String>,

    /// Origins whose web pages may send requests; * for any [default: none]
    #[arg(long, env = "ETCD_CORS", value_delimiter = ',', value_name = "URL,…")]
    cors: Vec<String>,

    /// Serve the JSON gateway at /v3/
    #[arg(long, env = "ETCD_ENABLE_GRPC_GATEWAY", action = ArgAction::Set, default_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    enable_grpc_gateway: bool,
}

/// The value of `--auth-token`. It is not a `String`, because an empty string flag counts as unset.
#[derive(Clone, Debug)]
struct TokenFlag {
    kind: String,
    options: BTreeMap<String, String>,
}

fn token_flag(text: &str) -> Result<TokenFlag, String> {
    let mut parts = text.split(',');
    let kind = parts.next().unwrap_or_default().to_owned();
    if !["", "simple", "jwt"].contains(&kind.as_str()) {
        return Err("expected simple, or jwt followed by its options".to_owned());
    }
    let mut options = BTreeMap::new();
    for part in parts {
        let (name, value) = part.split_once('=').ok_or("expected OPTION=VALUE after each comma")?;
        if kind != "jwt" || !JWT_OPTIONS.contains(&name) {
            return Err(format!(
                "unknown option {name}; only jwt has any: {}",
                JWT_OPTIONS.join(", ")
            ));
        }
        if options.insert(name.to_owned(), value.to_owned()).is_some() {
            return Err(format!("the option {name} is given twice"));
        }
    }
    Ok(TokenFlag { kind, options })
}

impl AccessFlags {
    /// Returns the kind of token, and its TTL. Errors are for the operator.
    fn tokens(&self) -> Result<(TokenKind, Duration), String> {
        let TokenFlag { kind, options } = &self.auth_token;
        let default = AuthConfig::default().token_ttl;
        let or_default = |ttl: Duration| if ttl.is_zero() { default } else { ttl };
        let flag_ttl = or_default(Duration::from_secs(self.auth_token_ttl));
        Ok(match kind.as_str() {
            "" => (TokenKind::None, default),
            "simple" => (TokenKind::Simple, flag_ttl),
            _ => {
                let ttl = options.get("ttl").map_or(Ok(flag_ttl), |ttl| time(ttl));
                (jwt(options)?, or_default(ttl.map_err(|why| format!("ttl: {why}"))?))
            }
        })
    }
}

#[cfg(not(madsim))]
fn jwt(options: &BTreeMap<String, String>) -> Result<TokenKind, String> {
    use std::io::Read as _;

    /// Size limit of a key file.
    const KEY_BYTES_MAX: u64 = 1 << 20;
    let read = |option: &str| {
        let Some(path) = options.get(option) else { return Ok(None) };
        let mut key = Vec::new();
        match std::fs::File::open(path)
            .and_then(|it| it.take(KEY_BYTES_MAX + 1).read_to_end(&mut key))
        {
            Ok(bytes) if bytes as u64 <= KEY_BYTES_MAX => Ok(Some(key)),
            Ok(_) => Err(format!("{option} {path}: larger than {KEY_BYTES_MAX} bytes")),
            Err(error) => Err(format!("{option} {path}: {error}")),
        }
    };
    let method = options.get("sign-method").ok_or("the option sign-method is missing")?;
    let (private, public) = (read("priv-key")?, read("pub-key")?);
    let jwt = mettle_core::auth::jwt::Jwt::new(method, private.as_deref(), public.as_deref())?;
    Ok(TokenKind::Signed(std::sync::Arc::new(jwt)))
}

#[cfg(madsim)]
fn jwt(_: &BTreeMap<String, String>) -> Result<TokenKind, String> {
    Err("a simulated member cannot read key files".to_owned())
}

/// Returns the items of a list flag, or `None` if it allows everything.
fn restriction(list: &[String]) -> Option<Vec<String>> {
    let items: Vec<String> = list.iter().filter(|item| !item.is_empty()).cloned().collect();
    (!items.is_empty() && !items.iter().any(|item| item == "*")).then_some(items)
}

impl Flags {
    /// Builds the access settings, and reads the keys that they name.
    pub fn access(&self) -> Result<AccessConfig, FlagError> {
        let flags = &self.access;
        let wrong =
            |why| FlagError { flag: "auth-token", value: flags.auth_token.kind.clone(), why };
        let (tokens, token_ttl) = flags.tokens().map_err(wrong)?;
        #[cfg(not(madsim))]
        let trusts_common_name = self.security.client_cert_auth;
        #[cfg(madsim)]
        let trusts_common_name = false;
        let auth =
            AuthConfig { tokens, token_ttl, bcrypt_cost: flags.bcrypt_cost, trusts_common_name };
        let http = HttpConfig {
            hosts: restriction(&flags.host_whitelist),
            origins: flags.cors.clone(),
            hides_gateway: !flags.enable_grpc_gateway,
        };
        Ok(AccessConfig { auth, http })
    }
}
