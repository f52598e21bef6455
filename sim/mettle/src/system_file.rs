//! What a run needs from a system file: its commands, and messages in its terms.

use mettle_kernel::{Prepared, Root};
use mettle_scenarios::system::{Container, Program, fill};
use mettle_world::host::Host;
use mettle_world::member::Member;

use crate::Command;

/// Replaces the placeholders that stand for `host`.
pub(crate) fn on_host(text: &str, host: Host) -> String {
    let value = |name: &str| match (name, host) {
        ("id", Host::Member(member)) => Some(member.number().to_string()),
        ("id", Host::Client(client)) => Some(client.get().to_string()),
        ("name", _) => Some(host.to_string()),
        ("ip", _) => Some(host.ip().to_string()),
        _ => None,
    };
    fill(text, value)
}

/// Describes a run of a program, whose placeholders stand for `host`.
pub(crate) fn command(program: &Program, host: Host) -> Command {
    let fill = |text: &String| {
        if program.verbatim.contains(text) { text.clone() } else { on_host(text, host) }
    };
    let mut command =
        Command::inside(&fill(&program.command[0])).args(program.command[1..].iter().map(fill));
    let mut group = program.group;
    if let Some(image) = &program.image {
        // These are Docker's defaults.
        let account = image.accounts.iter().find(|account| account.user == program.user);
        let name = program.container.host_name.clone().filter(|_| host.member().is_some());
        group.get_or_insert(account.map_or(0, |account| account.group));
        command = command
            .env("HOME", account.map_or("/", |account| &account.home))
            .env("HOSTNAME", name.unwrap_or_else(|| host.to_string()));
    }
    command = program.env.iter().fold(command, |it, (name, value)| it.env(name, fill(value)));
    command = program.files.iter().fold(command, |it, (path, text)| it.file(path, fill(text)));
    command = program.mounts.iter().fold(command, |it, (path, real)| it.mount(path, real));
    command.user(program.user).in_root(root(program), group)
}

fn root(program: &Program) -> Root {
    let Container { host_name, node_names, extra_hosts, in_memory, empty, prepared, has_init } =
        program.container.clone();
    let prepared =
        prepared.into_iter().map(|(node, from, to)| Prepared { by: Member::of(node), from, to });
    Root {
        image: program.image.as_ref().map(|image| image.root.clone()),
        access: program.image.as_ref().map(|image| image.access.clone()).unwrap_or_default(),
        on_disk: program.disk.clone(),
        in_memory,
        empty,
        prepared: prepared.collect(),
        directory: program.directory.clone(),
        host_name,
        node_names,
        extra_hosts,
        has_init,
    }
}
