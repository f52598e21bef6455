//! The versions that a member reports, and the `Downgrade` RPC that changes them (`docs/design/storage.md`).
//!
//! # Source
//! etcd 3.6 `etcdserver/version/manager.go` and `v3_server.go`. `docs/mettled/compatibility.md` lists the differences.

use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
use mettle_api::{Call, etcdserverpb as pb};
use mettle_core::node::Handle;

use super::Refusal;
use super::access::Permit;

/// The etcd version whose API this server implements.
///
/// Kubernetes uses watch progress requests only from 3.5.13, and `RangeStream` only from 3.7.
pub(super) const SERVER: &str = etcd_version!();

/// The downgrade target. It denotes this server's previous storage format, which does not recycle WAL segments.
const DOWNGRADE_TARGET: &str = "3.6.0";

/// The versions that a downgrade changes, as `major.minor.patch`.
pub(super) struct Versions {
    pub(super) cluster: &'static str,
    /// The format version of this member's files.
    pub(super) storage: &'static str,
}

impl Versions {
    pub(super) fn of(node: &Handle) -> Versions {
        let is_enabled = node.store().cluster().downgrade().is_enabled();
        let cluster = if is_enabled { DOWNGRADE_TARGET } else { SERVER };
        Versions { cluster, storage: if node.status().is_downgraded { cluster } else { SERVER } }
    }

    /// Returns the cluster version as `major.minor`.
    pub(super) fn short_cluster(&self) -> &'static str {
        self.cluster.rsplit_once('.').map_or(self.cluster, |(short, _)| short)
    }

    pub(super) fn downgrade_info(&self) -> pb::DowngradeInfo {
        let enabled = self.cluster == DOWNGRADE_TARGET;
        let target_version = if enabled { DOWNGRADE_TARGET } else { "" }.to_owned();
        pb::DowngradeInfo { enabled, target_version }
    }
}

/// Validates, enables or cancels a downgrade.
pub(super) async fn downgrade(
    node: &Handle,
    permit: Permit<'_>,
    request: &pb::DowngradeRequest,
) -> Result<(), Refusal> {
    let action = DowngradeAction::try_from(request.action).or(Err(Refusal::UnknownMethod))?;
    let cancels = action == DowngradeAction::Cancel;
    if !cancels {
        check_target(&request.version)?;
    }
    permit.confirm_current(Call::Downgrade(request)).await?;
    let setting = node.store().cluster().downgrade();
    match (setting.is_enabled(), cancels) {
        (true, false) => Err(Refusal::DowngradeUnderWay),
        (false, true) => Err(Refusal::NoDowngrade),
        (false, false) if node.store().auth().is_used() => {
            tracing::warn!(
                "cannot downgrade: the previous release cannot read a store that has had users or roles"
            );
            Err(Refusal::BadDowngradeTarget)
        }
        _ if action == DowngradeAction::Validate => Ok(()),
        _ => Ok(node.propose(setting.switched().attributes()).await??),
    }
}

fn check_target(text: &str) -> Result<(), Refusal> {
    match major_and_minor(text) {
        None => Err(Refusal::BadVersionFormat),
        target if target == major_and_minor(DOWNGRADE_TARGET) => Ok(()),
        Some(_) => Err(Refusal::BadDowngradeTarget),
    }
}

/// Parses a version such as `3.5` or `3.5.1`.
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
