//! `cargo ci compare`: benchmarks `mettled` against etcd and writes the results page.

use std::path::{Path, PathBuf};

use crate::cargo;

/// The servers and workloads to compare.
#[derive(clap::Args)]
pub(crate) struct CompareArgs {
    /// An etcd binary to compare with; repeat the flag to get a table for each binary
    #[arg(long, value_name = "PATH", required = true)]
    peer: Vec<PathBuf>,
    /// Duration of each measurement, in seconds
    #[arg(long, default_value_t = 4)]
    seconds: u64,
    /// The `mettled` binary to measure [default: built from this tree]
    #[arg(long, value_name = "PATH")]
    server: Option<PathBuf>,
    /// Run only these workloads: put, swap, range, grant, keep-alive, watch, snapshot, restore
    #[arg(long, value_name = "A,B")]
    work: Option<String>,
    /// Cluster sizes [default: 1,3]
    #[arg(long, value_name = "A,B")]
    members: Option<String>,
    /// Numbers of concurrent clients [default: 1,16,64,256]
    #[arg(long, value_name = "A,B")]
    clients: Option<String>,
    /// Measure the cost of authentication instead, and print the result
    #[arg(long)]
    auth: bool,
}

pub(crate) fn run(root: &Path, args: &CompareArgs) -> bool {
    let bench_args = bench_args(root, args);
    let mut command = vec!["bench", "--package", "mettle-server", "--bench", "compare", "--"];
    command.extend(bench_args.iter().map(String::as_str));
    cargo::run(root, "compare", &command)
}

/// Returns the benchmark's arguments. Only a full run of this tree's server overwrites the results page.
fn bench_args(root: &Path, args: &CompareArgs) -> Vec<String> {
    // Cargo starts the benchmark in a different directory, so relative paths would break.
    let absolute = |path: &PathBuf| {
        std::path::absolute(path).unwrap_or_else(|_| path.clone()).display().to_string()
    };
    let mut bench_args = vec![format!("--seconds={}", args.seconds)];
    bench_args.extend(args.peer.iter().map(|peer| format!("--peer={}", absolute(peer))));
    let choices = [
        ("server", args.server.as_ref().map(absolute)),
        ("work", args.work.clone()),
        ("members", args.members.clone()),
        ("clients", args.clients.clone()),
    ];
    if args.auth {
        bench_args.push("--auth".to_owned());
    } else if choices.iter().all(|(_, value)| value.is_none()) {
        bench_args.push(format!("--write={}", root.join("docs/reference/benchmarks.md").display()));
    }
    for (name, value) in choices {
        bench_args.extend(value.map(|value| format!("--{name}={value}")));
    }
    bench_args
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_full_run_overwrites_the_page() {
        let mut args = CompareArgs {
            peer: vec!["/a/etcd".into(), "/b/etcd".into()],
            seconds: 2,
            server: None,
            work: None,
            members: None,
            clients: None,
            auth: false,
        };
        let line = |args: &CompareArgs| bench_args(Path::new("/root"), args).join(" ");
        let both = "--seconds=2 --peer=/a/etcd --peer=/b/etcd";
        assert_eq!(line(&args), format!("{both} --write=/root/docs/reference/benchmarks.md"));
        args.work = Some("put".into());
        assert_eq!(line(&args), format!("{both} --work=put"));
    }
}
