//! Smoke-tests the installed binaries in an empty directory, with nothing else on `PATH`.
#![allow(clippy::disallowed_methods, reason = "real processes take real time")]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// A command line, with its expected exit code and a string that its output must contain.
type Line<'a> = (&'a str, i32, &'a str);

const COMMANDS: [Line<'static>; 15] = [
    ("mettle --help", 0, "Usage: mettle <COMMAND>"),
    ("mettle run faults/leader-partition --seed 7", 0, "PASS"),
    ("mettle check target/simulations/faults-leader-partition/seed-7/history.ndjson", 0, "PASS"),
    ("mettle schema", 0, "$schema"),
    ("mettle new faults/mine", 0, "mettle run faults/mine"),
    ("mettle sweep faults/mine --seeds 1..3", 0, "2 runs passed"),
    (
        "mettle run planted/reference/R2 --seed 1 --plant R2 --report-dir bug",
        1,
        "mettle shrink bug",
    ),
    ("mettle shrink bug --max-runs 20", 1, "mettle run bug/smallest/plan.json"),
    ("mettle planted --saved R2", 0, "1 of 1"),
    ("mettle run faults/no-such-thing", 4, "`mettle list`"),
    ("mettle real smoke/basic-1 --seed 1", 0, "PASS"),
    ("mettle check --help", 0, "Usage: mettle check"),
    ("mettle-check --help", 0, "Usage: mettle-check"),
    ("mettle-sim --help", 0, "Usage: mettle-sim <COMMAND>"),
    ("mettle-sim schema", 0, "$schema"),
];

/// Runs the binaries of `prefix/bin` in `prefix/empty`, with the usual commands and `more`.
pub(crate) fn run(prefix: &Path, more: &[Line<'_>]) -> Result<(), String> {
    let directory = prefix.join("empty");
    std::fs::create_dir(&directory).map_err(|cause| cause.to_string())?;
    let command = |line: &str| {
        let mut words = line.split(' ');
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words).env_clear().env("PATH", prefix.join("bin")).current_dir(&directory);
        command.stdin(Stdio::null());
        command
    };
    for &(line, code, text) in COMMANDS.iter().chain(more) {
        anstream::eprintln!("ci: {line}");
        let output = command(line).output().map_err(|cause| format!("{line}: {cause}"))?;
        let printed =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.code() != Some(code)
            || !printed.contains(text)
            || printed.contains("cargo ")
        {
            return Err(format!(
                "{line}: expected exit code {code} and output with `{text}` and without `cargo`, got:\n{printed}"
            ));
        }
    }
    let page = directory.join("target/simulations/faults-leader-partition/seed-7/index.html");
    if !std::fs::read_to_string(page).is_ok_and(|page| page.contains("mettle replay")) {
        return Err("the run's index.html is missing or lacks `mettle replay`".to_owned());
    }
    serves_a_put(command).map_err(|cause| format!("a put to mettled failed: {cause}"))
}

fn serves_a_put(command: impl Fn(&str) -> Command) -> std::io::Result<()> {
    let listeners = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let (client, peer) = (listeners[0].local_addr()?, listeners[1].local_addr()?);
    drop(listeners);
    let line = format!(
        "mettled --listen-client-urls http://{client} --advertise-client-urls http://{client} \
         --listen-peer-urls http://{peer}"
    );
    anstream::eprintln!("ci: {line}");
    let mut server = command(&line).stderr(Stdio::null()).spawn()?;
    let mut result = put(client);
    for _ in 0..100 {
        if result.is_err() {
            std::thread::sleep(Duration::from_millis(200));
            result = put(client);
        }
    }
    server.kill()?;
    server.wait()?;
    result
}

/// Sends a put through the JSON gateway.
fn put(address: SocketAddr) -> std::io::Result<()> {
    let body = r#"{"key":"aw==","value":"dg=="}"#;
    let mut connection = TcpStream::connect(address)?;
    connection.set_read_timeout(Some(Duration::from_secs(10)))?;
    write!(connection, "POST /v3/kv/put HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len())?;
    let mut response = String::new();
    connection.read_to_string(&mut response)?;
    if response.contains(r#""revision":"2""#) {
        Ok(())
    } else {
        Err(std::io::Error::other(response))
    }
}
