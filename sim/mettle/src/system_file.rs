//! What a run needs from a system file: its commands, and messages in its terms.

use mettle_scenarios::system::{Program, fill};
use mettle_world::host::Host;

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
    let fill = |text: &String| on_host(text, host);
    let mut command =
        Command::inside(&fill(&program.command[0])).args(program.command[1..].iter().map(fill));
    command = program.env.iter().fold(command, |it, (name, value)| it.env(name, fill(value)));
    command = program.files.iter().fold(command, |it, (path, text)| it.file(path, fill(text)));
    let image = program.image.as_ref().map(|image| image.root.clone());
    command = command.writable_root(image, program.disk.clone(), program.directory.clone());
    program.mounts.iter().fold(command, |it, (path, real)| it.mount(path, real)).user(program.user)
}
