//! Parses the command line and the environment by etcd's rules.
//!
//! As in Go's `flag` package, a flag has one or two dashes, the last occurrence wins, and a boolean flag takes a value
//! only after `=`. The variable `ETCD_NAME` sets `--name`; it is ignored if empty, and the command line overrides it.
//! With `--config-file`, both the command line and the environment are ignored, unless that would weaken security.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::{Arg, Command, CommandFactory, FromArgMatches};
use mettle_core::config::is_secure;

use super::ignored::{DEPRECATED, IGNORED_FLAGS, IgnoredFlag};
use super::{FlagError, Flags, bounds, config_file, secrets};

/// The prefix that many flags had before etcd 3.6.
const EXPERIMENTAL: &str = "experimental-";

/// etcd environment variables that do not correspond to flags. They are ignored without a warning.
const NO_FLAGS: [&str; 2] = ["ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY"];

/// The result of parsing a member's flags.
#[derive(Debug)]
pub struct ParsedFlags {
    /// The supported flags.
    pub flags: Flags,
    /// One warning for each setting that was accepted but has no effect.
    pub warnings: Vec<String>,
    /// The value of each supported flag that was set.
    given: BTreeMap<String, String>,
}

/// An error from parsing the flags.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The command line is invalid, or it requests `--help` or `--version`.
    #[error(transparent)]
    Usage(#[from] clap::Error),
    /// The configuration file is unreadable or invalid.
    #[error(transparent)]
    Flag(#[from] FlagError),
}

/// Parses the arguments (without the binary name) and the environment, or the configuration file if one is set.
pub fn read(
    args: impl IntoIterator<Item = String>,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<ParsedFlags, StartError> {
    let args: Vec<String> = args.into_iter().collect();
    let is_alone = args.iter().filter(|arg| arg.starts_with('-')).count() <= 1;
    let started = parse_args(Flags::command(), args, environment)?;
    match &started.flags.config_file {
        Some(path) => {
            let from_file = parse_config_file(path, is_alone)?;
            check_dropped(&started.given, &from_file.given)?;
            Ok(from_file)
        }
        None => Ok(started),
    }
}

/// Returns whether a setting protects the member, so that it must not be ignored.
fn is_about_security(name: &str, value: &str) -> bool {
    const WORDS: [&str; 10] =
        ["auth", "bcrypt", "ca", "cert", "cipher", "cors", "crl", "key", "tls", "whitelist"];
    let is_off = ["false", "0", "no", "off"].contains(&value.to_lowercase().as_str());
    name.split(['-', '_']).any(|word| WORDS.contains(&word)) && !is_off
        || name.starts_with("listen-") && value.split(',').any(is_secure)
        || name == "enable-grpc-gateway" && is_off
}

/// Fails if the configuration file replaces a security flag of the command line or the environment.
fn check_dropped(
    dropped: &BTreeMap<String, String>,
    kept: &BTreeMap<String, String>,
) -> Result<(), FlagError> {
    let is_lost = |(name, value): &(&String, &String)| {
        is_about_security(name, value) && kept.get(*name) != Some(*value)
    };
    let lost: Vec<_> = dropped.iter().filter(is_lost).map(|it| format!("--{}", it.0)).collect();
    if lost.is_empty() {
        return Ok(());
    }
    Err(FlagError {
        flag: "config-file",
        value: dropped.get("config-file").cloned().unwrap_or_default(),
        why: format!(
            "the file replaces all flags and ETCD_ variables, so {} would have no effect; move them into the file",
            lost.join(", ")
        ),
    })
}

/// Size limit of `--config-file`.
const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// Parses the configuration file. Unless `is_alone`, adds a warning that the other flags are ignored.
fn parse_config_file(path: &Path, is_alone: bool) -> Result<ParsedFlags, StartError> {
    let path = path.display().to_string();
    let refused = |why| FlagError { flag: "config-file", value: path.clone(), why };
    let mut text = String::new();
    File::open(&path)
        .and_then(|file| file.take(CONFIG_BYTES_MAX + 1).read_to_string(&mut text))
        .map_err(|cause| refused(cause.to_string()))?;
    if text.len() as u64 > CONFIG_BYTES_MAX {
        return Err(
            refused(format!("the file exceeds the limit of {CONFIG_BYTES_MAX} bytes")).into()
        );
    }
    let command = Flags::command().mut_args(|arg| arg.env(None::<&'static str>));
    let is_known = |name: &str| {
        let name = without_prefix(name);
        left_out(name).is_some() || is_own(&command, name) || name.starts_with(bounds::PREFIX)
    };
    let flags = config_file::flags(&text).map_err(refused)?;
    let (known, unknown): (Vec<_>, Vec<_>) =
        flags.into_iter().partition(|(name, _)| is_known(name));
    if let Some((name, _)) = unknown.iter().find(|(name, value)| is_about_security(name, value)) {
        return Err(
            refused(format!("unknown security setting {name}; correct or remove it")).into()
        );
    }
    let args = known.into_iter().map(|(name, value)| format!("--{name}={value}"));
    let mut started = parse_args(command, args, [])?;
    let ignored = unknown.iter().map(|(name, _)| format!("{path}: ignoring unknown flag {name}"));
    started.warnings.extend(ignored);
    if !is_alone {
        started
            .warnings
            .push(format!("using the configuration file {path}; other flags are ignored"));
    }
    Ok(started)
}

fn parse_args(
    command: Command,
    args: impl IntoIterator<Item = String>,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<ParsedFlags, StartError> {
    let (mut given, mut warnings) = (vec!["mettled".to_owned()], Vec::new());
    let mut own = BTreeMap::new();
    let (mut on_command_line, mut empty) = (Vec::new(), Vec::new());
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let Some((name, value)) = split_flag(&arg) else {
            given.push(arg);
            continue;
        };
        on_command_line.push(name.clone());
        if let Some(flag) = left_out(&name) {
            warnings.extend(deprecated(&name));
            let value = value.or_else(|| if flag.is_switch { None } else { args.next() });
            warnings.extend(ignored_warning(flag, &value.unwrap_or_else(|| "true".to_owned())));
            continue;
        }
        if !is_own(&command, &name) {
            // After a single dash, clap would parse the name as a group of short flags.
            let is_long = arg.starts_with("--") || name.len() == 1;
            given.push(if is_long { arg } else { format!("-{arg}") });
        } else if let Some(value) = value.or_else(|| {
            if is_switch(&command, &name) { Some("true".to_owned()) } else { args.next() }
        }) {
            own.insert(name, value);
        } else {
            given.push(format!("--{name}"));
        }
    }
    for (variable, value) in environment {
        let Some(name) = variable.strip_prefix("ETCD_") else { continue };
        let name = without_prefix(&name.to_lowercase().replace('_', "-")).to_owned();
        if value.is_empty() {
            empty.push(variable);
        } else if on_command_line.contains(&name) {
            // The command line wins.
        } else if let Some(flag) = left_out(&name) {
            warnings.extend(ignored_warning(flag, &value));
        } else if is_own(&command, &name) || name.starts_with(bounds::PREFIX) {
            own.insert(name, value);
        } else if !NO_FLAGS.contains(&variable.as_str()) {
            warnings.push(format!("ignoring unknown environment variable {variable}"));
        }
    }
    // An empty string or path means that the flag is unset.
    own.retain(|name, value| {
        let is_said = !value.is_empty() || !is_text(&command, name);
        if !is_said {
            empty.push(format!("ETCD_{}", name.to_uppercase().replace('-', "_")));
        }
        is_said
    });
    // Lists may have a space after each comma.
    for value in own.values_mut() {
        *value = value.replace(", ", ",");
    }
    given.extend(own.iter().map(|(name, value)| format!("--{name}={value}")));
    // clap would treat an empty environment variable as a value, so detach those from their flags. The others stay
    // attached so that `--help` lists them.
    let is_empty =
        |arg: &Arg| arg.get_env().is_some_and(|env| empty.iter().any(|name| env == name.as_str()));
    let command =
        command.mut_args(|arg| if is_empty(&arg) { arg.env(None::<&'static str>) } else { arg });
    let flags = Flags::from_arg_matches(&command.try_get_matches_from(given)?)?;
    warnings.extend(flags.checks.warnings());
    Ok(ParsedFlags { flags, warnings, given: own })
}

/// Returns whether `arg` is a flag that takes the next argument as its value.
#[cfg(not(madsim))]
pub(crate) fn takes_value(arg: &str) -> bool {
    let Some((name, None)) = split_flag(arg) else { return false };
    !left_out(&name).map_or_else(|| is_switch(&Flags::command(), &name), |flag| flag.is_switch)
}

/// Splits `arg` into the flag name and the value after `=`, if any. Returns `None` if it is not a long flag.
fn split_flag(arg: &str) -> Option<(String, Option<String>)> {
    let long = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-'))?;
    let (name, value) = match long.split_once('=') {
        Some((name, value)) => (name, Some(value.to_owned())),
        None => (long, None),
    };
    let is_long =
        (name.len() > 1 || left_out(name).is_some()) && name != "help" && name != "version";
    is_long.then(|| (without_prefix(name).to_owned(), value))
}

fn without_prefix(name: &str) -> &str {
    name.strip_prefix(EXPERIMENTAL).unwrap_or(name)
}

fn left_out(name: &str) -> Option<&'static IgnoredFlag> {
    IGNORED_FLAGS.iter().find(|flag| flag.name == name)
}

fn is_own(command: &Command, name: &str) -> bool {
    command.get_arguments().any(|arg| arg.get_long() == Some(name))
}

/// Returns whether the flag is boolean, and so takes no separate value.
fn is_switch(command: &Command, name: &str) -> bool {
    is_of_type(command, name, TypeId::of::<bool>())
}

fn is_text(command: &Command, name: &str) -> bool {
    [TypeId::of::<String>(), TypeId::of::<PathBuf>()]
        .into_iter()
        .any(|text| is_of_type(command, name, text))
}

fn is_of_type(command: &Command, name: &str, wanted: TypeId) -> bool {
    let mut arguments = command.get_arguments();
    let arg = arguments.find(|arg| arg.get_long() == Some(name));
    arg.is_some_and(|arg| arg.get_value_parser().type_id() == wanted)
}

/// Returns the deprecation warning for `name`, if any.
///
/// # Source
/// The text matches etcd 3.5 (`etcdmain/config.go`), so that log searches keep working.
fn deprecated(name: &str) -> Option<String> {
    let full = DEPRECATED.iter().find(|flag| without_prefix(flag) == name)?;
    Some(format!("--{full} is deprecated in 3.5 and will be decommissioned in 3.6."))
}

/// Returns the warning for an ignored flag, unless `value` is empty or the flag's harmless value.
fn ignored_warning(flag: &IgnoredFlag, value: &str) -> Option<String> {
    let asks = value != flag.harmless && !value.is_empty();
    asks.then(|| format!("--{} {}: {}", flag.name, secrets::shown(value), flag.why))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(args: &[&str], environment: &[(&str, &str)]) -> Result<ParsedFlags, StartError> {
        let owned = |text: &&str| (*text).to_owned();
        let environment = environment.iter().map(|(name, value)| (owned(name), owned(value)));
        read(args.iter().map(owned), environment)
    }

    #[test]
    fn flags_are_written_as_go_allows() {
        let args = ["-name=a", "--name", "b", "--data-dir", "/d", "-data-dir=/e"];
        let ParsedFlags { flags, warnings, .. } = started(&args, &[]).unwrap();
        assert_eq!((flags.name.as_str(), flags.data_dir().to_str().unwrap()), ("b", "/e"));
        assert!(warnings.is_empty());
        let urls =
            ["--listen-client-urls", "http://a:1", "--listen-client-urls=http://b:1, HTTP://c:1"];
        let urls = started(&urls, &[]).unwrap().flags.listen_client_urls;
        assert_eq!(urls, ["http://b:1", "HTTP://c:1"]);
    }

    #[test]
    fn ignored_flags_are_accepted_with_one_warning() {
        let args =
            ["--strict-reconfig-check", "--pre-vote=false", "--max-wals", "3", "--logger=zap"];
        let ParsedFlags { warnings, .. } = started(&args, &[]).unwrap();
        let said = [
            "--pre-vote false: pre-vote is always enabled",
            "--max-wals 3: WAL segments are kept as long as followers need them",
        ];
        assert_eq!(warnings, said);
        let args = ["--experimental-initial-corrupt-check=true", "--name", "a"];
        assert_eq!(started(&args, &[]).unwrap().flags.name, "a");
    }

    #[test]
    fn what_etcd_ignores_is_ignored() {
        let args = ["--peer-election-timeout=5", "-test.coverprofile=c.out", "--name=a"];
        let ParsedFlags { flags, warnings, .. } = started(&args, &[]).unwrap();
        assert_eq!((flags.name.as_str(), warnings.len()), ("a", 2));
    }

    #[test]
    fn every_ignored_flag_logs_a_warning() {
        for IgnoredFlag { name, is_switch, harmless, why } in IGNORED_FLAGS {
            let value = if *is_switch { (*harmless != "true").to_string() } else { "7".to_owned() };
            let warnings = started(&[&format!("-{name}={value}")], &[]).unwrap().warnings;
            assert_eq!(warnings.iter().filter(|it| it.ends_with(why)).count(), 1, "{name}");
        }
    }

    #[test]
    fn zero_and_empty_values_select_the_default() {
        let args = [
            "--experimental-watch-progress-notify-interval=0",
            "--warning-unary-request-duration=0s",
            "--max-concurrent-streams=0",
            "--auto-compaction-mode=",
        ];
        let config = |args| format!("{:?}", started(args, &[]).unwrap().flags.config().unwrap());
        assert_eq!(config(&args), config(&[]));
    }

    #[test]
    fn the_token_flag_is_checked_before_the_start() {
        let tokens = |flag: &str| {
            let flags = started(&[&format!("--auth-token={flag}")], &[])
                .map_err(|it| it.to_string())?
                .flags;
            flags.access().map(|it| format!("{:?}", it.auth.tokens)).map_err(|it| it.to_string())
        };
        assert_eq!(
            [tokens("simple"), tokens("")],
            [Ok("Simple".to_owned()), Ok("None".to_owned())]
        );
        assert!(tokens("jwt,ttl=1s,ttl=2s").unwrap_err().contains("the option ttl is given twice"));
        assert!(tokens("oauth").unwrap_err().contains("expected simple"));
        assert!(tokens("jwt,sign-method=RS256,priv-key=absent").is_err());
    }

    #[test]
    fn flags_that_came_with_later_versions_are_taken() {
        let args = [
            "--raft-read-timeout=5s",
            "--raft-write-timeout",
            "10s",
            "--experimental-set-member-localaddr",
            "--backend-bbolt-freelist-type=map",
            "--discovery-fallback=proxy",
            "--discovery-keepalive-time",
            "9s",
            "--disable-log-sampling",
            "--name=a",
        ];
        let ParsedFlags { flags, warnings, .. } = started(&args, &[]).unwrap();
        assert_eq!(flags.name, "a");
        let about = warnings.iter().map(|warning| warning.split_once(": ").unwrap().0);
        assert_eq!(
            about.collect::<Vec<_>>(),
            [
                "--raft-write-timeout 10s",
                "--set-member-localaddr true",
                "--discovery-fallback proxy",
                "--discovery-keepalive-time 9s"
            ]
        );
    }

    #[test]
    fn an_unknown_flag_is_rejected() {
        let text = started(&["--no-such-flag"], &[]).unwrap_err().to_string();
        assert!(text.contains("unexpected argument '--no-such-flag'"), "{text}");
    }

    #[test]
    fn a_config_file_overrides_flags_and_environment() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file.yml");
        let text = "name: f\ninitial-cluster-token: t\nport: 1\nexperimental-max-learners: 3\n";
        std::fs::write(&path, text).unwrap();
        let file = format!("--config-file={}", path.display());
        let started = started(&[&file, "--data-dir=/d"], &[("ETCD_SNAPSHOT_COUNT", "5")]);
        let ParsedFlags { flags, warnings, .. } = started.unwrap();
        assert_eq!(
            (flags.name.as_str(), flags.max_learners, flags.snapshot_count),
            ("f", 3, 10_000)
        );
        assert_eq!(flags.data_dir().to_str(), Some("f.etcd"));
        assert!(warnings[0].ends_with("ignoring unknown flag port"), "{warnings:?}");
        assert_eq!(warnings.len(), 2);
    }

    #[test]
    fn a_config_file_drops_no_security_setting() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file.yml");
        let file = format!("--config-file={}", path.display());
        let refusal = |text: &str, flag: &str, environment: &[(&str, &str)]| {
            std::fs::write(&path, text).unwrap();
            started(&[&file, flag], environment).err().map(|error| error.to_string())
        };
        let verifies = "client-transport-security:\n  client-cert-auth: true\n";
        for flag in ["--client-cert-auth", "--listen-client-urls=https://127.0.0.1:1"] {
            let name = flag.split('=').next().unwrap();
            assert!(refusal("name: f", flag, &[]).unwrap().contains(name));
        }
        let variable = [("ETCD_TRUSTED_CA_FILE", "ca")];
        assert!(refusal("name: f", "--name=g", &variable).unwrap().contains("--trusted-ca-file"));
        let misspelt = refusal(&verifies.replace("auth", "auht"), "--name=g", &[]);
        assert!(misspelt.unwrap().contains("client-cert-auht"));
        assert_eq!(refusal(verifies, "--client-cert-auth", &[]), None);
        assert_eq!(refusal("name: f", "--client-cert-auth=false", &[]), None);
    }

    #[test]
    fn the_help_names_the_variables() {
        let help = started(&["--help"], &[]).unwrap_err().to_string();
        assert!(help.contains("[env: ETCD_DATA_DIR="), "{help}");
    }

    #[test]
    fn flags_override_the_environment_and_empty_variables_are_ignored() {
        let environment =
            [("ETCD_NAME", "e"), ("ETCD_DATA_DIR", ""), ("ETCD_PORT", "1"), ("PATH", "/bin")];
        let ParsedFlags { flags, warnings, .. } = started(&[], &environment).unwrap();
        assert_eq!(flags.name, "e");
        assert_eq!(flags.data_dir().to_str(), Some("e.etcd"));
        assert_eq!(warnings, ["ignoring unknown environment variable ETCD_PORT"]);
        assert_eq!(started(&["--name", "a"], &environment).unwrap().flags.name, "a");
    }

    #[test]
    fn a_variable_without_effect_warns_unless_a_flag_overrides_it() {
        for (variable, value, expected) in [
            ("ETCD_PRE_VOTE", "false", "--pre-vote false: pre-vote is always enabled"),
            ("ETCD_EXPERIMENTAL_PRE_VOTE", "false", "--pre-vote false: pre-vote is always enabled"),
            ("ETCD_PRE_VOTE", "true", ""),
            ("ETCD_PRE_VOTE", "", ""),
            ("ETCD_VERIFY", "all", ""),
            ("PRE_VOTE", "false", ""),
        ] {
            let warnings = |args: &[&str]| started(args, &[(variable, value)]).unwrap().warnings;
            assert_eq!(warnings(&[]).concat(), expected, "{variable}={value}");
            assert!(warnings(&["--pre-vote"]).is_empty(), "{variable}={value}");
        }
    }

    #[test]
    fn a_boolean_flag_takes_a_value_only_after_an_equals_sign() {
        for (args, expected) in [
            (["--unsafe-no-fsync", "--name=a"], Some(true)),
            (["--name=a", "-unsafe-no-fsync"], Some(true)),
            (["--unsafe-no-fsync", "--unsafe-no-fsync=false"], Some(false)),
            (["--unsafe-no-fsync=false", "--unsafe-no-fsync"], Some(true)),
            (["--unsafe-no-fsync", "false"], None),
        ] {
            let parsed = started(&args, &[]).ok();
            assert_eq!(parsed.map(|it| it.flags.unsafe_no_fsync), expected, "{args:?}");
        }
    }
}
