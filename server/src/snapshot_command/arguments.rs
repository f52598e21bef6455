//! Splits the arguments of `mettled snapshot` as etcdutl does: flags and positional arguments in any order.

use crate::flags::takes_value;

/// The parsed arguments.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Arguments {
    /// The subcommand and its file.
    pub(super) positional: Vec<String>,
    /// The server flags that describe the member, such as `--data-dir`, with their values.
    pub(super) flags: Vec<String>,
    pub(super) skip_hash_check: bool,
    pub(super) drop_auth: bool,
    pub(super) mark_compacted: bool,
    pub(super) salvage: bool,
    /// The value of `--bump-revision`; 0 if unset, as in etcdutl.
    pub(super) bump_revision: i64,
}

impl Arguments {
    pub(super) fn parse(args: Vec<String>) -> Result<Arguments, String> {
        let (mut parsed, mut args) = (Arguments::default(), args.into_iter());
        while let Some(arg) = args.next() {
            let (name, value) = match arg.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (arg.as_str(), None),
            };
            match name {
                "--" => parsed.positional.extend(args.by_ref()),
                "--skip-hash-check" => parsed.skip_hash_check = boolean(name, value)?,
                "--drop-auth" => parsed.drop_auth = boolean(name, value)?,
                "--mark-compacted" => parsed.mark_compacted = boolean(name, value)?,
                "--salvage" => parsed.salvage = boolean(name, value)?,
                "--bump-revision" => {
                    let count =
                        value.map(str::to_owned).or_else(|| args.next()).unwrap_or_default();
                    let revisions = count.parse::<i64>().ok().filter(|revisions| *revisions >= 0);
                    parsed.bump_revision = revisions.ok_or_else(|| {
                        format!("{name} {count:?}: expected a number of revisions")
                    })?;
                }
                _ if name.starts_with('-') => {
                    let value = if takes_value(&arg) { args.next() } else { None };
                    parsed.flags.push(arg);
                    parsed.flags.extend(value);
                }
                _ => parsed.positional.push(arg),
            }
        }
        if parsed.mark_compacted != (parsed.bump_revision > 0) {
            return Err("--bump-revision and --mark-compacted must be used together".to_owned());
        }
        Ok(parsed)
    }
}

/// Parses a boolean as Go's `strconv.ParseBool` does. A flag without a value is true.
fn boolean(name: &str, value: Option<&str>) -> Result<bool, String> {
    match value {
        None | Some("1" | "t" | "T" | "true" | "True" | "TRUE") => Ok(true),
        Some("0" | "f" | "F" | "false" | "False" | "FALSE") => Ok(false),
        Some(other) => Err(format!("{name} {other:?}: expected true or false")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Arguments, String> {
        Arguments::parse(line.split(' ').map(str::to_owned).collect())
    }

    #[test]
    fn the_file_may_appear_anywhere_among_the_flags() {
        let first = parse("restore f --skip-hash-check --name m --state-redb").unwrap();
        assert_eq!(first.positional, ["restore", "f"]);
        assert_eq!(first.flags, ["--name", "m", "--state-redb"]);
        for line in [
            "restore --skip-hash-check f --name m --state-redb",
            "restore --skip-hash-check=true --name m f --state-redb",
            "restore --skip-hash-check=1 --name m --state-redb f",
        ] {
            assert_eq!(parse(line).unwrap(), first, "{line}");
        }
    }

    #[test]
    fn switches_take_explicit_values() {
        let off =
            parse("restore f --skip-hash-check=false --mark-compacted=false --bump-revision 0");
        assert_eq!(off, parse("restore f"));
        assert!(parse("restore f --skip-hash-check=maybe").is_err());
        assert!(parse("restore f --bump-revision=5 --mark-compacted=false").is_err());
    }
}
