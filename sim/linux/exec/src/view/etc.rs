//! The usual files of `/etc`.

use mettle_kernel::Root;
use mettle_world::host::Host;
use mettle_world::member::Member;

/// The number of members in `/etc/hosts`.
const NAMED_MEMBERS: u8 = 128;

/// The files that describe the host and its network, and so replace those of an image.
pub(super) const OF_HOST: [&str; 5] =
    ["/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/nsswitch.conf", "/etc/resolv.conf"];

/// What Docker adds to an image. No name server listens at this address, so only `/etc/hosts` has names.
const OF_DOCKER: [(&str, &str); 2] =
    [("/.dockerenv", ""), ("/etc/resolv.conf", "nameserver 127.0.0.11\noptions ndots:0\n")];

/// Returns `/etc/hosts`, with one line for each address.
fn hosts(own: Host, own_name: Option<&String>, root: Option<&Root>) -> String {
    let members = (1..=NAMED_MEMBERS).map(|number| Host::Member(Member::new(number)));
    let line = |host: Host| {
        let others =
            root.zip(host.member()).and_then(|(root, member)| root.node_names.get(&member.into()));
        let names = own_name.filter(|_| host == own).into_iter().chain(others);
        let names: Vec<String> = names.cloned().chain([host.to_string()]).collect();
        format!("{} {}\n", host.ip(), names.join(" "))
    };
    let lines: Vec<String> =
        members.chain(own.member().is_none().then_some(own)).map(line).collect();
    format!("127.0.0.1 localhost\n{}{}", root.map_or("", |root| &root.extra_hosts), lines.concat())
}

/// Returns the path and the text of each, for a host whose first process runs as `user`.
pub(super) fn files(host: Host, user: u32, root: Option<&Root>) -> Vec<(&'static str, String)> {
    let name = root.and_then(|root| root.host_name.as_ref()).filter(|_| host.member().is_some());
    let own = (![0, 65_534].contains(&user)).then_some(("mettle", user));
    let users = || [("root", 0), ("nobody", 65_534)].into_iter().chain(own);
    let passwd: Vec<_> =
        users().map(|(name, id)| format!("{name}:x:{id}:{id}::/tmp:/bin/sh\n")).collect();
    let group: Vec<_> = users().map(|(name, id)| format!("{name}:x:{id}:\n")).collect();
    let usual = [
        ("/etc/group", group.concat()),
        ("/etc/hostname", format!("{}\n", name.unwrap_or(&host.to_string()))),
        ("/etc/hosts", hosts(host, name, root)),
        ("/etc/machine-id", format!("{:032x}\n", host.number())),
        ("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n".into()),
        ("/etc/os-release", "NAME=Linux\nID=linux\nPRETTY_NAME=Linux\n".into()),
        ("/etc/passwd", passwd.concat()),
        ("/etc/protocols", "ip 0 IP\nicmp 1 ICMP\ntcp 6 TCP\nudp 17 UDP\n".into()),
    ];
    let of_docker = OF_DOCKER.into_iter().filter(|_| root.is_some_and(|root| root.image.is_some()));
    usual.into_iter().chain(of_docker.map(|(path, text)| (path, text.to_owned()))).collect()
}
