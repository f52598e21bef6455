//! `cargo ci clients`: tests three published etcd client libraries against a one-member cluster.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anstream::{eprintln, println};

/// How long the server may take to start listening.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Installs the libraries if needed, and runs each one's test script. See `docs/contributing/testing.md`.
pub(crate) fn run(root: &Path, server: &Path) -> bool {
    let (scripts, work) = (root.join("ci/clients"), root.join("target/clients"));
    if let Err(why) = fetch(&scripts, &work) {
        eprintln!("clients: {why}");
        return false;
    }
    let (address, member) = match Member::start(server, &work) {
        Ok(started) => started,
        Err(why) => {
            eprintln!("clients: {}: {why}", server.display());
            return false;
        }
    };
    let mut failed = 0;
    let (python, node) = (scripts.join("story.py"), scripts.join("story.mjs"));
    for (program, script) in
        [("rust/debug/story", None), ("python3", Some(&python)), ("node", Some(&node))]
    {
        let program = if script.is_none() { work.join(program) } else { program.into() };
        let exit = Command::new(program)
            .args(script)
            .current_dir(&work)
            .env("ENDPOINT", address.to_string())
            .env("PYTHONPATH", work.join("python"))
            .status();
        failed += usize::from(!exit.is_ok_and(|status| status.success()));
    }
    drop(member);
    println!("clients: {} of 3 client libraries passed", 3 - failed);
    failed == 0
}

fn fetch(scripts: &Path, work: &Path) -> Result<(), String> {
    let done = |command: &mut Command| match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{command:?}: {status}")),
        Err(error) => Err(format!("{command:?}: {error}")),
    };
    let (python, node) = (work.join("python"), work.join("node"));
    std::fs::create_dir_all(&node).map_err(|error| format!("{}: {error}", node.display()))?;
    if !python.is_dir() {
        let pip = ["-m", "pip", "install", "--quiet", "--target"];
        done(Command::new("python3").args(pip).arg(&python).args(["etcd3==0.12.0", "protobuf<4"]))?;
    }
    if !node.join("node_modules").is_dir() {
        let npm = ["install", "--silent", "--no-audit", "--no-fund", "etcd3@1.1.2", "--prefix"];
        done(Command::new("npm").args(npm).arg(&node))?;
    }
    let cargo = ["build", "--quiet", "--locked", "--manifest-path"];
    let manifest = scripts.join("rust/Cargo.toml");
    done(Command::new("cargo").args(cargo).arg(manifest).arg("--target-dir").arg(work.join("rust")))
}

/// A server process that is killed on drop.
struct Member(Child);

impl Member {
    #[expect(clippy::disallowed_methods, reason = "waits for a real process")]
    fn start(server: &Path, work: &Path) -> Result<(SocketAddr, Member), String> {
        let to_message = |error: std::io::Error| error.to_string();
        let data = work.join("data");
        let _ = std::fs::remove_dir_all(&data);
        let free = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let (client, peer) = (free().map_err(to_message)?, free().map_err(to_message)?);
        let address = client.local_addr().map_err(to_message)?;
        let clients = format!("http://{address}");
        let peers = format!("http://{}", peer.local_addr().map_err(to_message)?);
        drop((client, peer));
        let log = std::fs::File::create(work.join("server.log")).map_err(to_message)?;
        let member = Command::new(server)
            .arg("--data-dir")
            .arg(&data)
            .args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients])
            .args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers])
            .args(["--initial-cluster", &format!("default={peers}")])
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .map_err(to_message)?;
        let member = Member(member);
        let began = Instant::now();
        while TcpStream::connect(address).is_err() {
            if began.elapsed() > START_TIMEOUT {
                return Err(
                    "the server did not start listening; see target/clients/server.log".to_owned()
                );
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok((address, member))
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
