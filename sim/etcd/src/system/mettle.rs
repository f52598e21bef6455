//! The [`System`] for Mettle's server.

use mettle_cluster::target::certificate::{may_authenticate, with_root_certificates};
use mettle_platform::{BoxFuture, Platform};
use mettle_server::api::AccessConfig;
use mettle_server::probe::NAMES;
use mettle_server::wal::Scan;

use super::{CommandLine, LogReader, MemberSpec, Process, System};
use crate::server::{self, auth, config, ended};

/// The name of [`Mettle`] in reports.
pub const METTLE: &str = "mettle";

/// Mettle's own server.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mettle;

impl System for Mettle {
    fn name(&self) -> String {
        METTLE.to_owned()
    }

    fn run(&self, seat: MemberSpec, platform: Platform, stop: BoxFuture<'static, ()>) -> Process {
        let flags = CommandLine::of(&seat);
        self.run_with_flags(seat, flags, platform, stop)
    }

    fn run_with_flags(
        &self,
        seat: MemberSpec,
        flags: CommandLine,
        mut platform: Platform,
        stop: BoxFuture<'static, ()>,
    ) -> Process {
        let tuned = config(&seat.plan, seat.member, seat.life);
        let mut config = flags.config(seat.member, seat.life, tuned);
        server::lower_limits(&seat.plan.clone().into(), &mut config);
        let has_neighbour =
            seat.plan.faults.iter().any(|it| it.fault.word().starts_with("neighbour_"));
        if seat.plan.members == 1 && !has_neighbour {
            // Without a peer listener, a single member does not wait for peers, so short plans keep their timing.
            config.listen_peer.clear();
        }
        if let Some(bytes) = seat.quota_bytes {
            config.quota_backend_bytes = bytes;
        }
        if seat.is_downgraded {
            config.limits.wal_spare_segments = 0;
        }
        let access = AccessConfig { auth: auth(&seat.plan.limits), ..AccessConfig::default() };
        if may_authenticate(&seat.plan) {
            let shares_port = config.listen_client_http.is_empty();
            platform.net = with_root_certificates(platform.net, shares_port);
        }
        Box::pin(async move { server::run(config, access, platform, stop).await.map_err(ended) })
    }

    fn id(&self, seat: &MemberSpec) -> u64 {
        let identity = config(&seat.plan, seat.member, seat.life).identity();
        identity.expect("a plan's cluster configuration is valid").member_id
    }

    fn probes(&self) -> &'static [&'static str] {
        NAMES
    }

    fn log_reader(&self) -> Option<LogReader> {
        Some(|| Box::<Scan>::default())
    }

    fn has_hashes(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use mettle_world::host::{MOVED_PEER_PORT, PEER_PORT};
    use mettle_world::member::Member;

    use super::*;
    use crate::server::test_plan;

    #[test]
    fn moving_a_member_changes_only_its_own_peer_address() {
        let (plan, member) = (Arc::new(test_plan("members = 3")), Member::new(2));
        let tuned = config(&plan, member, 1);
        let seat = MemberSpec {
            member,
            plan,
            joins: false,
            has_moved: true,
            is_downgraded: false,
            quota_bytes: None,
            life: 1,
        };
        let config = CommandLine::of(&seat).config(member, 1, tuned);
        let ports = config.initial_cluster.iter().map(|member| member.peer_addr.port());
        assert_eq!(ports.collect::<Vec<_>>(), [PEER_PORT, MOVED_PEER_PORT, PEER_PORT]);
        assert_eq!(config.listen_peer, [config.initial_cluster[1].peer_addr]);
        assert_eq!(config.own_peer_urls(), [mettle_world::host::moved_peer_url(Member::new(2))]);
    }
}
