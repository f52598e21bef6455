//! `cargo ci compare`: `mettled` beside real etcds, and the page with the figures.

use std::path::{Path, PathBuf};

use crate::cargo;

/// Which servers are compared, and in what.
#[derive(clap::Args)]
pub(crate) struct CompareArgs {
    /// A program `etcd`; may be repeated, and each gets a table
    #[arg(long, value_name = "PATH", required = true)]
    peer: Vec<PathBuf>,
    /// Seconds for which each server is asked for a row
    #[arg(long, default_value_t = 4)]
    seconds: u64,
    /// Another `mettled` than the one of this tree
    #[arg(long, value_name = "PATH")]
    server: Option<PathBuf>,
    /// Only these among put, swap, range, grant, keep-alive, watch, snapshot and restore
    #[arg(long, value_name = "A,B")]
    work: Option<String>,
    /// Clusters of these sizes, instead of 1,3
    #[arg(long, value_name = "A,B")]
    members: Option<String>,
    /// So many clients, instead of 1,16,64,256
    #[arg(long, value_name = "A,B")]
    clients: Option<String>,
}

pub(crate) fn run(root: &Path, args: &CompareArgs) -> bool {
    let words = words(root, args);
    let mut command = vec!["bench", "--package", "mettle-server", "--bench", "compare", "--"];
    command.extend(words.iter().map(String::as_str));
    cargo::run(root, "compare", &command)
}

/// The command line of the benchmark. Only a whole run of this tree's server replaces the page.
fn words(root: &Path, args: &CompareArgs) -> Vec<String> {
    // cargo starts the benchmark in another folder.
    let absolute = |path: &PathBuf| {
        std::path::absolute(path).unwrap_or_else(|_| path.clone()).display().to_string()
    };
    let mut words = vec![format!("--seconds={}", args.seconds)];
    words.extend(args.peer.iter().map(|peer| format!("--peer={}", absolute(peer))));
    let choices = [
        ("server", args.server.as_ref().map(absolute)),
        ("work", args.work.clone()),
        ("members", args.members.clone()),
        ("clients", args.clients.clone()),
    ];
    if choices.iter().all(|(_, value)| value.is_none()) {
        words.push(format!("--write={}", root.join("server/BENCHMARKS.md").display()));
    }
    for (name, value) in choices {
        words.extend(value.map(|value| format!("--{name}={value}")));
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_run_replaces_the_page() {
        let mut args = CompareArgs {
            peer: vec!["/a/etcd".into(), "/b/etcd".into()],
            seconds: 2,
            server: None,
            work: None,
            members: None,
            clients: None,
        };
        let line = |args: &CompareArgs| words(Path::new("/root"), args).join(" ");
        let both = "--seconds=2 --peer=/a/etcd --peer=/b/etcd";
        assert_eq!(line(&args), format!("{both} --write=/root/server/BENCHMARKS.md"));
        args.work = Some("put".into());
        assert_eq!(line(&args), format!("{both} --work=put"));
    }
}
