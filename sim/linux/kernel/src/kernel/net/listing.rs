//! Describes the sockets of a host, for a user who has stopped the run.

use mettle_world::host::Host;

use super::socket::{Socket, State};
use crate::kernel::Kernel;
use crate::kernel::descriptor::DescriptorKind;

/// Returns `None` for a socket that has no address worth showing.
fn describe(socket: &Socket) -> Option<String> {
    let local = socket.local;
    let peer = socket.peer.map(|peer| format!(" to {peer}")).unwrap_or_default();
    let text = match &socket.state {
        State::Listening { waiting, .. } if waiting.is_empty() => format!("tcp {local} listens"),
        State::Listening { waiting, .. } => {
            format!("tcp {local} listens, with {} to accept", waiting.len())
        }
        State::Connecting(_) => format!("tcp {local} connects{peer}"),
        State::Connected(_) if socket.has_fin => format!("tcp {local}{peer}, closed by the peer"),
        State::Connected(_) => format!("tcp {local}{peer}"),
        State::Udp(_) if local.port() != 0 => format!("udp {local}{peer}"),
        State::Accepting { .. } => {
            let name = String::from_utf8_lossy(&socket.unix.own.name);
            format!("unix {} listens", name.trim_end_matches('\0').replace('\0', "@"))
        }
        _ => return None,
    };
    Some(match socket.inbox.bytes() {
        0 => text,
        unread => format!("{text}, {unread} B unread"),
    })
}

impl Kernel {
    /// Returns a line for each socket of the processes on `host`, except for unnamed Unix sockets.
    pub fn list_sockets(&self, host: Host) -> Vec<String> {
        let owner = self.running_on(host).map(|leader| self.processes[leader].socket_owner);
        let lines = self.objects.values().filter_map(|object| match &object.kind {
            DescriptorKind::Socket(socket) if Some(socket.owner) == owner => describe(socket),
            _ => None,
        });
        lines.collect()
    }
}
