//! Shows the findings of `docs/findings.md` that need no fault, on a real server.
//!
//! ```text
//! cargo run -p mettle-client --example etcd_findings -- http://127.0.0.1:2379 [FINDING…]
//! ```
//!
//! Use a new cluster that you can throw away: the checks compact it, enable authentication and raise an alarm, and
//! `recreated-key` crashes an affected member. `compacted-read` needs the URLs of two members, separated by a comma.
//! The exit code is 1 if a finding shows, and 2 if a check could not be made.

#[cfg(not(madsim))]
mod permissions;
#[cfg(not(madsim))]
mod server;
#[cfg(not(madsim))]
mod store;
#[cfg(not(madsim))]
mod watches;

#[cfg(madsim)]
fn main() {}

/// In the order in which they run. The last one can end the server.
#[cfg(not(madsim))]
const FINDINGS: [&str; 10] = [
    "late-created-revision",
    "missing-prev-kv",
    "cancelled-prev-kv",
    "queued-progress",
    "sorted-stream",
    "lost-put",
    "unbounded-watch",
    "alarm-permissions",
    "compacted-read",
    "recreated-key",
];

#[cfg(not(madsim))]
#[tokio::main]
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "an example")]
async fn main() -> std::process::ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let is_known = |names: &[String]| names.iter().all(|it| FINDINGS.contains(&it.as_str()));
    let Some((urls, chosen)) =
        words.split_first().filter(|(url, names)| !url.starts_with('-') && is_known(names))
    else {
        eprintln!("usage: etcd_findings URL[,URL] [FINDING…]\nfindings: {}", FINDINGS.join(" "));
        return 2.into();
    };
    let mut code = 0;
    for name in
        FINDINGS.into_iter().filter(|it| chosen.is_empty() || chosen.iter().any(|name| name == it))
    {
        let (result, severity) = match check(name, urls).await {
            Ok(None) => ("not seen".to_owned(), 0),
            Ok(Some(evidence)) => (format!("SHOWN: {evidence}"), 1),
            Err(error) => (format!("not checked: {}", error.to_string().escape_debug()), 2),
        };
        println!("{name:22} {result}");
        code = if code == 1 || severity == 1 { 1 } else { code.max(severity) };
    }
    code.into()
}

#[cfg(not(madsim))]
async fn check(name: &str, urls: &str) -> server::Finding {
    let mut urls = urls.split(',');
    let server = server::Server::at(urls.next().unwrap_or_default()).await?;
    match name {
        "queued-progress" => watches::queued_progress(&server).await,
        "sorted-stream" => store::sorted_stream(&server).await,
        "lost-put" => store::lost_put(&server).await,
        "unbounded-watch" => permissions::unbounded_watch(&server).await,
        "alarm-permissions" => permissions::during_alarm(&server).await,
        "compacted-read" => {
            let other = server::Server::at(urls.next().ok_or("it needs two members")?).await?;
            store::compacted_read(&server, &other).await
        }
        "recreated-key" => store::recreated_key(&server).await,
        race => watches::creation_race(&server, race).await,
    }
}
