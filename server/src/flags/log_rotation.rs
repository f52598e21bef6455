//! The log rotation flags.
//!
//! # Source
//! etcd `embed/config_logging.go`. As in Go's JSON decoder, keys ignore case, and `null` selects the default.

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use serde_json::{Map, Value};

use super::FlagError;

/// The default of `maxsize`, in MiB.
const DEFAULT_MIB: u64 = 100;

#[derive(Clone, Debug, Args)]
pub(crate) struct RotationFlags {
    /// Rotate the files in --log-outputs
    #[arg(long, env = "ETCD_ENABLE_LOG_ROTATION", action = ArgAction::Set, default_value = "false")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), value_name = "BOOL")]
    enable_log_rotation: bool,
    /// Rotation settings: maxsize (MiB, default 100), maxage (days), maxbackups, localtime and compress
    #[arg(long, env = "ETCD_LOG_ROTATION_CONFIG_JSON", default_value = "{}", value_name = "JSON")]
    log_rotation_config_json: String,
}

/// When to rotate a log file, and which backups to keep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rotation {
    pub(crate) bytes_max: u64,
    pub(crate) days_max: Option<u64>,
    pub(crate) backups_max: Option<u64>,
    /// Whether the names of backups use local time instead of UTC.
    pub(crate) is_local: bool,
    pub(crate) compresses: bool,
}

impl RotationFlags {
    /// Returns the settings if rotation is enabled. Adds a warning for each key that has no effect.
    pub(crate) fn settings(
        &self,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Rotation>, FlagError> {
        let json = &self.log_rotation_config_json;
        let parsed = self.enable_log_rotation.then(|| parse(json, warnings)).transpose();
        parsed.map_err(|why| FlagError {
            flag: "log-rotation-config-json",
            value: json.clone(),
            why,
        })
    }
}

fn parse(json: &str, warnings: &mut Vec<String>) -> Result<Rotation, String> {
    let keys: Option<Map<String, Value>> = serde_json::from_str(json)
        .map_err(|error| format!("improperly formatted log rotation config: {error}"))?;
    let mut rotation = Rotation { bytes_max: DEFAULT_MIB << 20, ..Rotation::default() };
    for (key, value) in keys.iter().flatten().filter(|(_, value)| !value.is_null()) {
        let invalid =
            |expected: &str| format!("invalid log rotation config: {key} must be {expected}");
        let switch = || value.as_bool().ok_or_else(|| invalid("true or false"));
        let limit = || {
            let number = value.as_i64().ok_or_else(|| invalid("an integer"));
            number.map(|number| (number > 0).then_some(number.unsigned_abs()))
        };
        match key.to_ascii_lowercase().as_str() {
            "maxsize" if !value.is_u64() => return Err(invalid("a whole number of MiB")),
            "maxsize" => {
                rotation.bytes_max = limit()?.unwrap_or(DEFAULT_MIB).saturating_mul(1 << 20);
            }
            "maxage" => rotation.days_max = limit()?,
            "maxbackups" => rotation.backups_max = limit()?,
            "localtime" => rotation.is_local = switch()?,
            "compress" => rotation.compresses = switch()?,
            _ => warnings.push(format!("--log-rotation-config-json: ignoring the key {key:?}")),
        }
    }
    Ok(rotation)
}
