//! Tests of how startup classifies a data directory.

use mettle_core::consensus::types::HardState;
use mettle_core::identity::BootId;
use mettle_core::platform::real::{Security, Syncs, secure_platform};

use super::*;
use crate::flags;
use crate::server::decision::RivalState;
use crate::server::storage::begin_log;

#[tokio::test]
async fn a_join_resumes_after_a_crash_that_left_only_the_wal() {
    let mut config = flags::read(std::iter::empty::<String>(), []).unwrap().flags.config().unwrap();
    config.wal_segment_bytes = 64 << 10;
    let folder = std::env::temp_dir().join(format!("mettle-half-joined-{}", std::process::id()));
    drop(std::fs::remove_dir_all(&folder));
    let platform = secure_platform(&folder, Security::default(), Syncs::Skipped).unwrap();
    let boot = BootId { incarnation: 7, boot: 1 };
    let compacted = HardState { term: 1, vote: 0, commit: 5 };
    begin_log(&config, &platform, config.identity().unwrap(), boot, compacted).await.unwrap();
    let (port, repairs) = (PeerPort::new(platform.clock.clone()), Repairs::default());
    let mut startup = Startup {
        config: &config,
        platform: &platform,
        port: &port,
        repairs: &repairs,
        dir: DataDir::read(&platform.disk).await.unwrap(),
        reminder: Reminder::default(),
        joined: None,
    };
    assert!(matches!(Box::pin(startup.examine(false)).await, Err(Fatal::StateBehindLog { .. })));

    startup.dir.mark(&[Marker::Superseded]).await.unwrap();

    assert!(matches!(Box::pin(startup.examine(true)).await, Err(Fatal::StateBehindLog { .. })));
    let local = Box::pin(startup.examine(false)).await.unwrap().local;
    assert!(local.has_data, "the remaining files must be set aside");
    let with = |rival| decide(&local, Some(&PeerResponses { rival, ..PeerResponses::default() }));
    assert!(matches!(with(None), Decision::Wait(_)));
    assert_eq!(with(Some(RivalState::Serving)), Decision::Join);
    std::fs::remove_dir_all(&folder).unwrap();
}

#[tokio::test]
async fn an_empty_wal_is_lost_if_the_members_file_shows_a_change() {
    let mut config = flags::read(std::iter::empty::<String>(), []).unwrap().flags.config().unwrap();
    config.wal_segment_bytes = 64 << 10;
    for has_grown in [false, true] {
        let name = format!("mettle-grown-{}-{has_grown}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        drop(std::fs::remove_dir_all(&folder));
        let platform = secure_platform(&folder, Security::default(), Syncs::Skipped).unwrap();
        let declared = Known::find(&config, &platform).await.unwrap();
        let mut file = MembersFile::of_founders(declared.identity, declared.founders);
        if has_grown {
            let peer_urls = vec!["http://127.0.0.1:22380".to_owned()];
            file.members.push(MemberRecord { id: 2, peer_urls, ..file.founders[0].clone() });
        }
        file.write(&*platform.disk).await.unwrap();
        let mut known = Known::find(&config, &platform).await.unwrap();

        let error = Box::pin(Opened::open(&config, &platform, &mut known)).await.err();

        assert_eq!(error.map(|it| it.loss()), has_grown.then_some(Some(Loss::Log)));
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
