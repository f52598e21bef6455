//! The versions that a member tells, and the call Downgrade, which changes them (docs/decisions/0036).
//!
//! # Source
//! etcd 3.6 `etcdserver/version/manager.go` and `v3_server.go`. `server/COMPATIBILITY.md` says where this server differs.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;

use super::Refusal;
use crate::node::Handle;

/// The version of etcd whose API this server speaks.
///
/// Kubernetes asks for progress of a watch only from 3.5.13 on, and for streamed ranges from 3.7 on.
pub(super) const SERVER: &str = etcd_version!();

/// Names the storage of the earlier program, whose log has no recycled segments.
const EARLIER: &str = "3.6.0";

/// The versions that a downgrade changes, each with three numbers.
pub(super) struct Versions {
    pub(super) cluster: &'static str,
    /// Of this member's files.
    pub(super) storage: &'static str,
}

impl Versions {
    pub(super) fn of(node: &Handle) -> Versions {
        let is_enabled = node.store().cluster().downgrade().is_enabled();
        let cluster = if is_enabled { EARLIER } else { SERVER };
        Versions { cluster, storage: if node.status().is_downgraded { cluster } else { SERVER } }
    }

    /// The first two numbers of the cluster's version.
    pub(super) fn short_cluster(&self) -> &'static str {
        self.cluster.rsplit_once('.').map_or(self.cluster, |(short, _)| short)
    }

    pub(super) fn downgrade_info(&self) -> pb::DowngradeInfo {
        let enabled = self.cluster == EARLIER;
        let target_version = if enabled { EARLIER } else { "" }.to_owned();
        pb::DowngradeInfo { enabled, target_version }
    }
}

/// Validates, enables or cancels a downgrade.
pub(super) async fn downgrade(
    node: &Handle,
    request: &pb::DowngradeRequest,
) -> Result<(), Refusal> {
    let action = DowngradeAction::try_from(request.action).or(Err(Refusal::UnknownMethod))?;
    let cancels = action == DowngradeAction::Cancel;
    if !cancels {
        check_target(&request.version)?;
    }
    node.read_index().await?;
    let setting = node.store().cluster().downgrade();
    match (setting.is_enabled(), cancels) {
        (true, false) => Err(Refusal::DowngradeUnderWay),
        (false, true) => Err(Refusal::NoDowngrade),
        _ if action == DowngradeAction::Validate => Ok(()),
        _ => Ok(node.propose(setting.switched().attributes()).await??),
    }
}

fn check_target(text: &str) -> Result<(), Refusal> {
    match major_and_minor(text) {
        None => Err(Refusal::BadVersionFormat),
        target if target == major_and_minor(EARLIER) => Ok(()),
        Some(_) => Err(Refusal::BadDowngradeTarget),
    }
}

/// Reads `3.5` or `3.5.1`.
fn major_and_minor(text: &str) -> Option<(u32, u32)> {
    let numbers: Option<Vec<u32>> = text.split('.').map(|part| part.parse().ok()).collect();
    match numbers?[..] {
        [major, minor] | [major, minor, _] => Some((major, minor)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_version_before_is_a_target() {
        assert_eq!(["3.6", "3.6.0", "3.6.11"].map(check_target), [Ok(()); 3]);
        assert_eq!(["3.5", "3.7", "4.6"].map(check_target), [Err(Refusal::BadDowngradeTarget); 3]);
        assert_eq!(["", "3", "3.6.x"].map(check_target), [Err(Refusal::BadVersionFormat); 3]);
    }
}
