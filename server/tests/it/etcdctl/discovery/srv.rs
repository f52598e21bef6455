//! Tests `--discovery-srv` against a mock DNS server on loopback.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::{Arc, Mutex};

use simple_dns::rdata::{RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord};

use super::Member;
use crate::ports::free_addr;

/// SRV records as name and port. The target is always `localhost`.
type Records = Arc<Mutex<Vec<(&'static str, u16)>>>;

/// Serves `records` until the process exits. UDP responses are truncated to one record, to force the TCP fallback.
#[expect(clippy::disallowed_methods, reason = "a DNS server for real processes needs real threads")]
fn name_server(records: &Records) -> SocketAddr {
    let addr = free_addr();
    let (udp, tcp) = (UdpSocket::bind(addr).unwrap(), TcpListener::bind(addr).unwrap());
    let (for_udp, for_tcp) = (records.clone(), records.clone());
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((len, from)) = udp.recv_from(&mut query) {
            udp.send_to(&reply(&query[..len], &for_udp, 1), from).unwrap();
        }
    });
    std::thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let mut len = [0; 2];
            // Another test may connect only to check whether the port is free.
            let Ok(()) = stream.read_exact(&mut len) else { continue };
            let mut query = vec![0; u16::from_be_bytes(len).into()];
            stream.read_exact(&mut query).unwrap();
            let reply = reply(&query, &for_tcp, usize::MAX);
            stream.write_all(&[&(reply.len() as u16).to_be_bytes(), &reply[..]].concat()).unwrap();
        }
    });
    addr
}

fn reply(query: &[u8], records: &Records, records_max: usize) -> Vec<u8> {
    let mut reply = Packet::parse(query).unwrap().into_reply();
    let name = reply.questions[0].qname.clone();
    for (_, port) in records.lock().unwrap().iter().filter(|(known, _)| name.to_string() == *known)
    {
        let srv =
            SRV { priority: 0, weight: 0, port: *port, target: Name::new("localhost").unwrap() };
        reply.answers.push(ResourceRecord::new(name.clone(), CLASS::IN, 60, RData::SRV(srv)));
    }
    if reply.answers.is_empty() {
        *reply.rcode_mut() = RCODE::NameError;
    } else if reply.answers.len() > records_max {
        reply.answers.truncate(records_max);
        reply.set_flags(PacketFlag::TRUNCATION);
    }
    reply.build_bytes_vec_compressed().unwrap()
}

fn flags(records: &Records, more: &[&str]) -> Vec<String> {
    let server = format!("--discovery-srv-name-server={}", name_server(records));
    let all = ["--discovery-srv=example.test", &server].into_iter().chain(more.iter().copied());
    all.map(str::to_owned).collect()
}

#[test(needs(ETCDCTL), slow)]
fn members_find_each_other_in_dns_and_start_again_without_it() {
    const NAME: &str = "_etcd-server-blue._tcp.example.test";
    let [mut first, mut second, mut third] = ["a", "b", "c"].map(Member::new);
    let records = Records::new(Mutex::new(vec![
        (NAME, first.peer.port()),
        (NAME, second.peer.port()),
        ("_etcd-server._tcp.example.test", 1),
    ]));
    let flags = flags(&records, &["--discovery-srv-name=blue"]);
    first.start(&flags);
    second.start(&flags);
    let members = first.lists(&[&first, &second]);
    assert!(members.contains(&format!("http://localhost:{}", second.peer.port())), "{members}");
    first.etcdctl(&["put", "k", "v"]);
    third.start(&flags);
    third.fails("no SRV record matches this member");

    // A learner can be added immediately. Adding a voter requires the members to have been connected for 5 s.
    let url = format!("--peer-urls=http://localhost:{}", third.peer.port());
    first.etcdctl(&["member", "add", "c", "--learner", &url]);
    records.lock().unwrap().push((NAME, third.peer.port()));
    let joins = [&flags[..], &["--initial-cluster-state=existing".to_owned()]].concat();
    third.start(&joins);
    third.lists(&[&first, &second, &third]);

    records.lock().unwrap().clear();
    for (member, flags) in [(&mut second, &flags), (&mut third, &joins)] {
        member.stop();
        member.start(flags);
        assert_eq!(member.etcdctl(&["get", "k"]), "k\nv\n");
    }
    // A member that joined later has no list of initial members, so it finds its peers in its `members` file.
    third.stop();
    std::fs::remove_dir_all(third.dir.join("data/wal")).unwrap();
    std::fs::remove_file(third.dir.join("data/state.redb")).unwrap();
    third.start(&joins);
    assert_eq!(third.etcdctl(&["get", "k"]), "k\nv\n");
    Member::started("d", &flags).fails(&format!("{NAME} has no SRV record"));
}

#[test(needs(ETCDCTL))]
fn the_records_for_tls_name_encrypted_peers() {
    let [mut first, mut second] = ["a", "b"].map(Member::new);
    let record = |node: &Member| ("_etcd-server-ssl._tcp.example.test", node.peer.port());
    let also_plain = ("_etcd-server._tcp.example.test", second.peer.port());
    let records = Records::new(Mutex::new(vec![record(&first), record(&second), also_plain]));
    let flags = flags(&records, &["--peer-auto-tls"]);
    first.start(&flags);
    first.fails("an SRV record for this member: its scheme does not match");
    for node in [&mut first, &mut second] {
        let urls = ["listen-peer-urls", "initial-advertise-peer-urls"];
        let urls = urls.map(|flag| format!("--{flag}=https://{}", node.peer));
        node.start(&[&flags[..], &urls].concat());
    }
    let members = first.lists(&[&first, &second]);
    assert_eq!(members.matches("https://localhost:").count(), 2, "{members}");
}
