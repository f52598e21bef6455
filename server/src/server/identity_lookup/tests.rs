//! Tests how a starting member learns the cluster's members.

use std::io;
use std::sync::{Arc, Mutex};

use mettle_core::command::{Body, Header};
use mettle_core::mvcc::Cluster;
use mettle_core::peer::{PeerStatus, Report};
use mettle_core::platform::{BoxFuture, Listener, Net, Stream, real};

use super::*;
use crate::fixtures::history;
use crate::flags;
use crate::server::storage::{Opened, open_log};

fn record(id: NodeId) -> MemberRecord {
    let peer_addr = ([127, 0, 0, 1], id as u16).into();
    MemberRecord { id, name: String::new(), peer_urls: Vec::new(), peer_addr, is_learner: false }
}

/// A network that refuses every connection, and records its port.
#[derive(Default)]
struct Refusing(Mutex<BTreeSet<u16>>);

impl Net for Refusing {
    fn listen(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        unreachable!("a lookup does not listen")
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.0.lock().unwrap().insert(addr.port());
        Box::pin(std::future::ready(Err(io::Error::from(io::ErrorKind::ConnectionRefused))))
    }
}

#[test]
fn the_wait_for_a_member_list_names_the_likely_mistake() {
    let config = flags::read(std::iter::empty::<String>(), []).unwrap().flags.config().unwrap();
    let other = Identity { cluster_id: 9, member_id: 1 };
    for (kept, is_mismatch) in [(None, false), (config.identity().ok(), false), (Some(other), true)]
    {
        let warning = from_peers::wait_reason(&config, kept).to_string();
        assert_eq!(warning.contains("--initial-cluster-token"), is_mismatch, "{warning}");
        assert_eq!(warning.contains("member add"), !is_mismatch, "{warning}");
    }
}

#[test]
fn the_founders_outlast_a_change_of_the_members() {
    let identity = Identity { cluster_id: config::cluster_id(vec![1, 2]), member_id: 1 };
    let mut known = Known::of_cluster(identity, vec![record(1), record(2)]);
    known.stand_alone();
    assert_eq!((known.members.len(), known.founders.len()), (1, 2));
    assert!(Known::of_cluster(identity, vec![record(1), record(3)]).founders.is_empty());
}

#[tokio::test]
async fn without_a_serving_peer_earlier_releases_and_unknown_callers_are_asked() {
    use Condition::{Leaderless, Serving, Waiting};

    let net = Arc::new(Refusing::default());
    let platform = Platform { net: net.clone(), ..real::platform(&std::env::temp_dir()).unwrap() };
    let identity = Identity { cluster_id: 1, member_id: 1 };
    let peers = BTreeMap::from([2, 3].map(|id| (id, record(id).peer_addr)));
    // A known peer, an unknown member of this cluster, and a member of another cluster.
    let callers = [(1, 2), (1, 4), (9, 5)].map(|(cluster_id, member_id)| Caller {
        identity: Identity { cluster_id, member_id },
        url: format!("http://127.0.0.1:{member_id}"),
        history: None,
    });
    let list = |ids: [NodeId; 2]| ids.map(record).to_vec();
    let says = |condition, commit, ids| -> Response {
        let report =
            Report { condition, term: 1, history: history(&[], commit), members: list(ids) };
        (PeerStatus::default(), Some(report))
    };
    let earlier =
        |is_removed| -> Response { (PeerStatus { is_removed, ..PeerStatus::default() }, None) };
    for (second, third, members, asked) in [
        (says(Serving, 5, [1, 2]), says(Leaderless, 9, [1, 3]), Some([1, 2]), vec![]),
        (says(Serving, 9, [1, 2]), says(Serving, 5, [1, 3]), Some([1, 2]), vec![]),
        (says(Serving, 0, [1, 2]), says(Serving, 9, [2, 3]), None, vec![4]),
        (says(Leaderless, 5, [1, 2]), earlier(false), Some([1, 2]), vec![3, 4]),
        (says(Waiting, 5, [1, 2]), earlier(true), None, vec![4]),
    ] {
        let responses = BTreeMap::from([(2, second), (3, third)]);
        let found = current(&platform, identity, &peers, &responses, callers.to_vec()).await;
        let dialled: Vec<u16> = std::mem::take(&mut *net.0.lock().unwrap()).into_iter().collect();
        assert_eq!((found, dialled), (members.map(list), asked), "{responses:?}");
    }
}

#[tokio::test]
async fn storage_does_not_open_at_the_peer_url_of_another_member() {
    let mut config = flags::read(std::iter::empty::<String>(), []).unwrap().flags.config().unwrap();
    config.wal_segment_bytes = 64 << 10;
    let identity = Identity { cluster_id: config::cluster_id(vec![1, 2]), member_id: 1 };
    let owned_by = |owner: NodeId| {
        let urls = |id| if id == owner { config.own_peer_urls() } else { Vec::new() };
        [1, 2].map(|id| MemberRecord { peer_urls: urls(id), ..record(id) }).to_vec()
    };
    // The owner of the configured URL in the member list and in the `members` file, or 0 for none.
    for (listed, kept, opens) in
        [(1, 2, true), (0, 0, true), (2, 1, true), (2, 0, false), (2, 2, false)]
    {
        let name = format!("mettle-url-owner-{}-{listed}-{kept}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        drop(std::fs::remove_dir_all(&folder));
        let host = real::secure_platform(&folder, real::Security::default(), real::Syncs::Skipped);
        let platform = Platform { net: Arc::new(Refusing::default()), ..host.unwrap() };
        MembersFile::of_founders(identity, owned_by(kept)).write(&*platform.disk).await.unwrap();
        let mut known = Known::of_cluster(identity, owned_by(listed));
        let error =
            Opened::open(&config, &platform, &mut known).await.err().map(|it| it.to_string());
        let conflict = wrong_identity(Identity { member_id: 2, ..identity }, identity);
        assert_eq!(error, (!opens).then(|| conflict.to_string()), "{listed}, {kept}");
        std::fs::remove_dir_all(&folder).unwrap();
    }
}

#[test]
fn committed_url_updates_in_the_wal_count_at_startup() {
    let update = |id, url: &str| MemberChangeKind::Update {
        id,
        peer_urls: vec![url.to_owned()],
        peer_addr: record(id).peer_addr,
    };
    let log = [
        (1, 2, update(1, "old")),
        (2, 3, update(1, "new")),
        // A duplicate, an applied proposal, two rejected changes, and an uncommitted update.
        (3, 2, update(1, "old")),
        (4, 1, update(1, "applied")),
        (5, 4, update(2, "new")),
        (6, 5, MemberChangeKind::Remove(2)),
        (7, 6, update(2, "uncommitted")),
    ];
    let log = log.map(|(index, sequence, kind)| {
        let founders = vec![record(1), record(2)];
        let body = Body::Member(MemberChange { kind, founders, is_strict: false, learners_max: 0 });
        let header = Header::of(ProposalId { member: 1, boot: 1, sequence });
        Entry { index, term: 1, payload: Payload::Command(Command { header, body }.encode()) }
    });
    let changes = pending_changes(&log, 6, |id| id.sequence == 1);
    let moved = MemberRecord { peer_urls: vec!["new".to_owned()], ..record(1) };
    assert_eq!(Cluster::default().members_after(&changes), [moved, record(2)]);
}

#[tokio::test]
async fn a_moved_founder_without_a_members_file_keeps_its_ids_and_voters() {
    let mut config = flags::read(std::iter::empty::<String>(), []).unwrap().flags.config().unwrap();
    config.wal_segment_bytes = 64 << 10;
    let identity = Identity { cluster_id: config::cluster_id(vec![1, 2]), member_id: 1 };
    let folder = std::env::temp_dir().join(format!("mettle-moved-{}", std::process::id()));
    drop(std::fs::remove_dir_all(&folder));
    let host = real::secure_platform(&folder, real::Security::default(), real::Syncs::Skipped);
    let platform = Platform { net: Arc::new(Refusing::default()), ..host.unwrap() };
    drop(open_log(&config, &platform, identity).await.unwrap());

    let mut known = Known::find(&config, &platform).await.unwrap();
    assert_eq!((known.identity, known.joins), (identity, true));
    let error = Box::pin(Opened::open(&config, &platform, &mut known)).await.err().unwrap();
    assert!(error.to_string().contains("belongs to"), "an unused WAL is refused: {error}");
    let error = Box::pin(known.members(&config, &platform, None)).await.unwrap_err();
    assert!(error.to_string().contains("cluster token"), "no peer lists the stored ids: {error}");

    std::fs::write(folder.join("wal/0000000000000001.wal"), "damaged").unwrap();
    let from_state = Known::find_through(&config, &platform, None, true).await.unwrap();
    assert_eq!(from_state.identity, identity);

    for (peer, voters) in [(3, vec![]), (2, vec![1, 2])] {
        let mut initial = Membership::default();
        known.members = vec![record(1), record(peer)];
        known.recover_founders(&*platform.disk, &mut initial).await.unwrap();
        assert_eq!(initial.voters, voters);
    }
    assert_eq!(Known::find(&config, &platform).await.unwrap().founders, known.members);
    std::fs::remove_dir_all(&folder).unwrap();
}
