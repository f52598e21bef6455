//! Runs goldenscripts of etcdctl commands against a cluster.

use std::error::Error;

use goldenscript::{Argument, Command, Context, Runner};

use super::cluster::Cluster;

/// Placeholder in a script for the id of the most recently granted lease.
const LEASE: &str = "LEASE";
/// Minimum length of a member, cluster or lease id. No other hex string in the output is this long.
const ID_DIGITS: usize = 13;

/// Runs each script command as an etcdctl command; `flag=value` means `--flag=value`. The positional argument of `txn`
/// is its stdin, and `watch` stops after `lines=N` lines.
pub(crate) struct Etcdctl<'a> {
    cluster: &'a Cluster,
    lease: String,
}

impl<'a> Etcdctl<'a> {
    pub(crate) fn new(cluster: &'a Cluster) -> Self {
        Etcdctl { cluster, lease: "1234".to_owned() }
    }
}

impl Runner for Etcdctl<'_> {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut arguments = vec![command.name.clone()];
        let mut lines = 0;
        let mut stdin = String::new();
        for argument in &command.args {
            match argument {
                Argument::KeyValue(flag, value) if flag == "lines" => lines = value.parse()?,
                Argument::KeyValue(flag, value) => arguments.push(format!("--{flag}={value}")),
                Argument::Positional(typed) if command.name == "txn" => stdin.clone_from(typed),
                Argument::Positional(word) => arguments.push(word.clone()),
                other => return Err(format!("unsupported argument {other}").into()),
            }
        }
        let meant: Vec<String> =
            arguments.iter().map(|word| word.replace(LEASE, &self.lease)).collect();
        let meant: Vec<&str> = meant.iter().map(String::as_str).collect();
        let printed = if command.name == "watch" {
            self.cluster.watch(&meant, lines)
        } else {
            self.cluster.etcdctl(&meant, &stdin)
        };
        if let Some(lease) = printed.strip_prefix("lease ")
            && printed.contains(" granted ")
        {
            lease.split(' ').next().unwrap_or_default().clone_into(&mut self.lease);
        }
        let printed = without_ids(&printed).replace("\n\n", "\n(empty)\n");
        Ok(format!("$ {}\n{printed}", arguments.join(" ")))
    }
}

/// Masks the parts of the output that vary between clusters or etcdctl versions.
fn without_ids(printed: &str) -> String {
    let mut kept = printed.to_owned();
    // etcdctl 3.5 prints the protobuf field names; convert them to the 3.4 spelling.
    for (name, older) in [
        ("response_range", "ResponseRange"),
        ("response_put", "ResponsePut"),
        ("response_delete_range", "ResponseDeleteRange"),
        ("response_txn", "ResponseTxn"),
    ] {
        kept = kept.replace(&format!("{{\"{name}\":"), &format!("{{\"{older}\":"));
    }
    for name in ["\"raft_term\":", "\"RaftTerm\" : ", "127.0.0.1:", "remaining(", "\"Hash\" : "] {
        kept = without_what_follows(&kept, name, |c| c.is_ascii_digit());
    }
    kept = without_what_follows(&kept, "took = ", |c| c.is_alphanumeric() || c == '.');
    let words = kept.split_inclusive(|c: char| !c.is_ascii_alphanumeric());
    let masked = words.map(|word| {
        let id = word.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let is_id = id.len() >= ID_DIGITS && id.chars().all(|c| c.is_ascii_hexdigit());
        if is_id { format!("…{}", &word[id.len()..]) } else { word.to_owned() }
    });
    masked.collect()
}

fn without_what_follows(text: &str, name: &str, follows: impl Fn(char) -> bool) -> String {
    let mut parts = text.split(name);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + name + "…" + part.trim_start_matches(&follows))
}
