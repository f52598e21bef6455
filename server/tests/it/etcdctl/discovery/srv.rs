//! `--discovery-srv`, against a name server of the test's own on loopback.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::{Arc, Mutex};

use simple_dns::rdata::{RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord};

use super::Founder;
use crate::ports::free_addr;

/// Names, each with a port on `localhost`.
type Records = Arc<Mutex<Vec<(&'static str, u16)>>>;

/// Serves the records until the tests end. A datagram holds one record: more of them need TCP.
#[expect(clippy::disallowed_methods, reason = "a name server for real processes")]
fn name_server(records: &Records) -> SocketAddr {
    let addr = free_addr();
    let (udp, tcp) = (UdpSocket::bind(addr).unwrap(), TcpListener::bind(addr).unwrap());
    let (for_udp, for_tcp) = (records.clone(), records.clone());
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((len, from)) = udp.recv_from(&mut query) {
            udp.send_to(&answer(&query[..len], &for_udp, 1), from).unwrap();
        }
    });
    std::thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let mut len = [0; 2];
            // Another test may only look whether the port is free.
            let Ok(()) = stream.read_exact(&mut len) else { continue };
            let mut query = vec![0; u16::from_be_bytes(len).into()];
            stream.read_exact(&mut query).unwrap();
            let answer = answer(&query, &for_tcp, usize::MAX);
            stream
                .write_all(&[&(answer.len() as u16).to_be_bytes(), &answer[..]].concat())
                .unwrap();
        }
    });
    addr
}

fn answer(query: &[u8], records: &Records, room: usize) -> Vec<u8> {
    let mut answer = Packet::parse(query).unwrap().into_reply();
    let name = answer.questions[0].qname.clone();
    for (_, port) in records.lock().unwrap().iter().filter(|(known, _)| name.to_string() == *known)
    {
        let srv =
            SRV { priority: 0, weight: 0, port: *port, target: Name::new("localhost").unwrap() };
        answer.answers.push(ResourceRecord::new(name.clone(), CLASS::IN, 60, RData::SRV(srv)));
    }
    if answer.answers.is_empty() {
        *answer.rcode_mut() = RCODE::NameError;
    } else if answer.answers.len() > room {
        answer.answers.truncate(room);
        answer.set_flags(PacketFlag::TRUNCATION);
    }
    answer.build_bytes_vec_compressed().unwrap()
}

fn flags(records: &Records, more: &[&str]) -> Vec<String> {
    let server = format!("--discovery-srv-name-server={}", name_server(records));
    let all = ["--discovery-srv=example.test", &server].into_iter().chain(more.iter().copied());
    all.map(str::to_owned).collect()
}

#[test(needs(ETCDCTL), slow)]
fn members_find_each_other_in_dns_and_start_again_without_it() {
    const NAME: &str = "_etcd-server-blue._tcp.example.test";
    let [mut first, mut second, mut third] = ["a", "b", "c"].map(Founder::new);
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
    third.fails("no SRV record leads to this member");

    // A learner is added at once. A voter would wait until the founders have been connected for 5 s.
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
    // Whoever joined knows no founders, and finds the others in its kept list.
    third.stop();
    std::fs::remove_dir_all(third.dir.join("data/wal")).unwrap();
    std::fs::remove_file(third.dir.join("data/state.redb")).unwrap();
    third.start(&joins);
    assert_eq!(third.etcdctl(&["get", "k"]), "k\nv\n");
    Founder::started("d", &flags).fails(&format!("{NAME} has no SRV record"));
}

#[test(needs(ETCDCTL))]
fn the_records_for_tls_name_encrypted_peers() {
    let [mut first, mut second] = ["a", "b"].map(Founder::new);
    let record = |founder: &Founder| ("_etcd-server-ssl._tcp.example.test", founder.peer.port());
    let also_plain = ("_etcd-server._tcp.example.test", second.peer.port());
    let records = Records::new(Mutex::new(vec![record(&first), record(&second), also_plain]));
    let flags = flags(&records, &["--peer-auto-tls"]);
    first.start(&flags);
    first.fails("a record names this member with another scheme");
    for founder in [&mut first, &mut second] {
        let urls = ["listen-peer-urls", "initial-advertise-peer-urls"];
        let urls = urls.map(|flag| format!("--{flag}=https://{}", founder.peer));
        founder.start(&[&flags[..], &urls].concat());
    }
    let members = first.lists(&[&first, &second]);
    assert_eq!(members.matches("https://localhost:").count(), 2, "{members}");
}
