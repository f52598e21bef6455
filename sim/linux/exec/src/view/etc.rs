//! The usual files of `/etc`.

use mettle_world::host::Host;
use mettle_world::member::Member;

/// The number of members in `/etc/hosts`.
const NAMED_MEMBERS: u8 = 128;

/// The files that describe the host and its network, and so replace those of an image.
pub(super) const OF_HOST: [&str; 4] =
    ["/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/nsswitch.conf"];

/// Returns the path and the text of each, for a host whose first process runs as `user`.
pub(super) fn files(host: Host, user: u32) -> [(&'static str, String); 8] {
    let members = (1..=NAMED_MEMBERS).map(|number| Host::Member(Member::new(number)));
    let named = members.chain(host.member().is_none().then_some(host));
    let hosts: Vec<_> = named.map(|host| format!("{} {host}\n", host.ip())).collect();
    let own = (![0, 65_534].contains(&user)).then_some(("mettle", user));
    let users = || [("root", 0), ("nobody", 65_534)].into_iter().chain(own);
    let passwd: Vec<_> =
        users().map(|(name, id)| format!("{name}:x:{id}:{id}::/tmp:/bin/sh\n")).collect();
    let group: Vec<_> = users().map(|(name, id)| format!("{name}:x:{id}:\n")).collect();
    [
        ("/etc/group", group.concat()),
        ("/etc/hostname", format!("{host}\n")),
        ("/etc/hosts", format!("127.0.0.1 localhost\n{}", hosts.concat())),
        ("/etc/machine-id", format!("{:032x}\n", host.number())),
        ("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n".into()),
        ("/etc/os-release", "NAME=Linux\nID=linux\nPRETTY_NAME=Linux\n".into()),
        ("/etc/passwd", passwd.concat()),
        ("/etc/protocols", "ip 0 IP\nicmp 1 ICMP\ntcp 6 TCP\nudp 17 UDP\n".into()),
    ]
}
