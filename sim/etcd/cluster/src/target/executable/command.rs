//! Builds the commands of the members and the proxy from the plan, with etcd's flags.

use std::io;
use std::path::Path;

use mettle_exec::Command;
use mettle_observe::model::Flags;
use mettle_observe::spec::RunSpec;
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host, client_url};
use mettle_world::member::Member;

use super::layout::Layout;
use super::{Programs, settings, with_tls};
use crate::target::Boot;

/// The client port with TLS, which only the proxy uses. The simulated clients have no TLS.
const TLS_PORT: u16 = 2377;

fn base(program: &Path) -> Command {
    // Hide RDRAND and RDSEED from OpenSSL and its forks, in case `cpuid` cannot be trapped.
    Command::new(program).name("etcd").env("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000")
}

fn tls_url(member: Member) -> String {
    format!("https://{}:{TLS_PORT}", Host::Member(member).ip())
}

pub(super) fn proxy(chosen: &Programs, spec: &RunSpec, root_password: Option<String>) -> Command {
    let has_tls = chosen.has_flag("auto-tls");
    let url = |member| if has_tls { tls_url(member) } else { client_url(member, 1) };
    let endpoints = Member::all(spec.members).map(url).collect::<Vec<_>>().join(",");
    let address = format!("{}:{CLIENT_PORT}", Host::Client(ClientNumber::PROXY).ip());
    // etcd's proxy dials itself at this URL, and exits if that fails.
    let own_url =
        chosen.release(&chosen.server[0]).map(|_| format!("--advertise-client-url={address}"));
    let command = base(&chosen.server[0])
        .args(["grpc-proxy", "start", "--endpoints", &endpoints, "--listen-addr", &address])
        .args(own_url)
        .args(has_tls.then_some("--insecure-skip-tls-verify"));
    match root_password {
        Some(password) => command.env("METTLE_CACHE_USER", &format!("root:{password}")),
        None => command,
    }
}

pub(super) fn member(chosen: &Programs, program: &Path, boot: &Boot) -> io::Result<Command> {
    // etcd rejects the other form of the client URL.
    let mut args = boot.flags.args(boot.member, 1);
    for arg in args.iter_mut().filter(|it| !it.contains("-client-urls")) {
        *arg = with_tls(arg, chosen.has_peer_tls());
    }
    if chosen.has_flag("auto-tls")
        && let Some(urls) = args.iter_mut().find(|it| it.starts_with("--listen-client-urls"))
    {
        *urls = format!("{urls},{}", tls_url(boot.member));
    }
    let mut command = base(program).args(args).args(&chosen.server_flag);
    for (name, value) in settings::variables(chosen, chosen.release(program), &boot.spec) {
        command = command.env(&name, &value);
    }
    for (name, value) in chosen.variables() {
        command = command.env(name, value);
    }
    for file in &chosen.server_file {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        command = command.file(&format!("/etc/server/{name}"), std::fs::read(file)?);
    }
    Ok(command)
}

pub(super) fn restore(
    chosen: &Programs,
    layout: &Layout,
    tool: &Path,
    member: Member,
    flags: &Flags,
    snapshot: Vec<u8>,
) -> Command {
    let (path, mut args) = ("/etc/server/snapshot.db", flags.args(member, 1));
    args.retain(|it| it.starts_with("--name") || it.starts_with("--initial-"));
    base(tool)
        .args(["snapshot", "restore", path])
        .args(layout.restore_flags())
        .args(args.iter().map(|it| with_tls(it, chosen.has_peer_tls())))
        .file(path, snapshot)
}
