//! Cluster discovery: finds the initial members when `--initial-cluster` is not set.
//!
//! The member then starts as if `--initial-cluster` had listed them; the rest of the server is unaware of discovery.
//! A member that already has a stored member list skips discovery, so a restart does not depend on the service.
//!
//! # Source
//! etcd `server/etcdserver/bootstrap.go`, `bootstrapNewClusterNoWAL`.

mod dns;
mod registry;
mod srv;
mod v2;
mod v3;

use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::platform::{Platform, real};

use crate::flags::Flags;
use crate::flags::discovery::Discovery;
use crate::process::runtime;
use crate::process::signals::Stop;
use crate::server::ReadyNotifier;
use registry::Entry;

/// Runs discovery, if configured, and returns the flags with the initial members set. Returns `None` on shutdown.
///
/// # Errors
/// Returns a message for the operator that includes the remedy.
pub fn settle(
    flags: &Flags,
    stop: &Stop,
    listening: &ReadyNotifier,
) -> Result<Option<Flags>, String> {
    let Some(discovery) = flags.discovery().map_err(|error| error.to_string())? else {
        return Ok(Some(flags.clone()));
    };
    let flags = flags.with_discovery_token();
    // Load the certificates first, so that a member that cannot start does not register as an initial member.
    let security = flags.security().map_err(|error| error.to_string())?;
    let platform = real::secure_platform(&flags.data_dir(), security, real::Syncs::Real);
    let platform = platform.map_err(|error| error.to_string())?;
    let runtime = runtime::start().map_err(|error| format!("cannot start the runtime: {error}"))?;
    let settled = async {
        // Test for the member list, not the WAL: an initial member creates its WAL while still waiting for its peers.
        if MembersFile::read(&*platform.disk).await.is_some() {
            tracing::info!("this member is already bootstrapped; ignoring the discovery flags");
            return Ok(flags);
        }
        let founders = find(discovery, &flags, &platform).await?;
        tracing::info!(founders, "discovered the initial members");
        Ok(flags.with_founders(founders))
    };
    let told_late = async {
        platform.clock.sleep(listening.patience).await;
        (listening.tell)();
        std::future::pending().await
    };
    let settled: Result<Option<Flags>, String> = runtime.block_on(async {
        tokio::select! {
            biased;
            () = stop.clone().wait() => Ok(None),
            settled = settled => settled.map(Some),
            never = told_late => never,
        }
    });
    // Do not wait for a DNS lookup that may still be blocking a thread.
    runtime.shutdown_background();
    settled.map_err(|why| format!("discovery: {why}"))
}

/// Discovers the initial members, and returns them as `NAME=URL,…`.
async fn find(discovery: Discovery, flags: &Flags, platform: &Platform) -> Result<String, String> {
    let config = flags.config().map_err(|error| error.to_string())?;
    let id = config.identity().map_err(|error| error.to_string())?.member_id;
    let urls = config.own_peer_urls();
    let own = Entry::own(id, &config.name, &urls);
    let clock = &platform.clock;
    match discovery {
        Discovery::Srv(settings) => srv::members(&settings, &config.name, &urls, platform).await,
        _ if flags.joins() => Err("a discovery service only lists the initial members: with \
            --initial-cluster-state existing, pass the --initial-cluster that `etcdctl member add` prints"
            .to_owned()),
        Discovery::V2 { endpoint, path } => {
            registry::register_and_wait(v2::Service::new(endpoint, path, &**clock)?, &own, &**clock).await
        }
        Discovery::V3(settings) => {
            registry::register_and_wait(v3::Service::new(settings, clock)?, &own, &**clock).await
        }
    }
}
