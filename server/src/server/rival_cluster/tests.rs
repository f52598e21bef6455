//! Tests of when a forced member waits for its former peers.

use mettle_core::platform::real::{Security, Syncs, secure_platform};

use super::*;
use crate::flags;

fn member(id: NodeId) -> MemberRecord {
    let peer_addr = ([127, 0, 0, 1], 2380).into();
    MemberRecord { id, name: String::new(), peer_urls: Vec::new(), peer_addr, is_learner: false }
}

#[tokio::test]
async fn former_peers_are_recognized_through_a_member_that_they_added() {
    let config = flags::read(std::iter::empty::<String>(), []).unwrap().flags.config().unwrap();
    let folder = std::env::temp_dir().join(format!("mettle-former-peers-{}", std::process::id()));
    let platform = secure_platform(&folder, Security::default(), Syncs::Skipped).unwrap();
    let forced = Members { known: [(1, member(1))].into(), removed: [2, 3].into() };
    let identity = Identity { cluster_id: 7, member_id: 1 };
    let added = Caller {
        identity: Identity { member_id: 4, ..identity },
        url: String::new(),
        history: None,
    };
    for (applied, logged) in [(&forced, &Members::default()), (&Members::default(), &forced)] {
        let search = RivalSearch {
            config: &config,
            platform: &platform,
            identity,
            members: &[member(1)],
            applied,
            logged,
            lineage: &Lineage::default(),
            has_data: true,
        };
        let other = Caller { identity: Identity { cluster_id: 8, member_id: 4 }, ..added.clone() };
        let unchanged =
            RivalSearch { applied: &Members::default(), logged: &Members::default(), ..search };
        assert!(!unchanged.is_stranger(&other));
        assert!(RivalSearch { has_data: false, ..unchanged }.is_stranger(&other));
        let states = |ids: [NodeId; 3]| {
            let roster = Roster { cluster_id: 7, members: ids.map(member).into() };
            [true, false].map(|has_leader| search.state_of(&added, &roster, has_leader))
        };
        assert_eq!(states([1, 2, 4]), [Some(RivalState::FormerPeers), None]);
        assert_eq!(states([1, 4, 5]), [Some(RivalState::Serving), Some(RivalState::Leaderless)]);
    }
    std::fs::remove_dir_all(&folder).unwrap();
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary start time")]
fn a_wait_outlasts_an_election_of_the_rival() {
    let (start, timeout) = (Instant::now(), Duration::from_secs(1));
    let mut grace = RivalGrace::default();
    let wait = || Decision::Wait(Wait::Rival);
    for (timeouts, decided, expected) in [
        (0, Decision::Start, Decision::Start),
        (1, wait(), wait()),
        (5, Decision::Start, wait()),
        (6, wait(), wait()),
        (20, Decision::Start, wait()),
        (24, Decision::Start, wait()),
        (25, Decision::Start, Decision::Start),
    ] {
        assert_eq!(
            grace.apply(decided, start + timeouts * timeout, timeout),
            expected,
            "{timeouts}"
        );
    }
}
