//! Finds the founders of a cluster where the flags do not name them. The member then starts as if
//! `--initial-cluster` had named them, and knows nothing of discovery.
//!
//! A member that keeps its list of members asks nobody: a restart does not need the service.
//!
//! # Source
//! etcd `server/etcdserver/bootstrap.go`, `bootstrapNewClusterNoWAL`.

mod dns;
mod registry;
mod srv;
mod v2;
mod v3;

use crate::flags::Flags;
use crate::flags::discovery::Discovery;
use crate::node::members_file::Kept;
use crate::platform::{Platform, real};
use crate::process::runtime;
use crate::process::stop::Stop;
use crate::server::Listening;
use registry::Entry;

/// The flags with the founders in them; nothing when the process is asked to stop before the founders are known.
///
/// # Errors
/// A sentence for a person, with what to do.
pub fn settle(flags: &Flags, stop: &Stop, listening: &Listening) -> Result<Option<Flags>, String> {
    let Some(discovery) = flags.discovery().map_err(|error| error.to_string())? else {
        return Ok(Some(flags.clone()));
    };
    let flags = flags.with_discovery_token();
    // A member with unusable certificates must not take a place among the founders.
    let security = flags.security().map_err(|error| error.to_string())?;
    let platform = real::secure_platform(&flags.data_dir(), security, real::Syncs::Real);
    let platform = platform.map_err(|error| error.to_string())?;
    let runtime = runtime::start().map_err(|error| format!("start the runtime: {error}"))?;
    let settled = async {
        // A log alone says too little: a founder begins its log while it still waits for its peers.
        if Kept::read(&*platform.disk).await.is_some() {
            tracing::info!("this member knows its cluster: the flags of discovery are passed over");
            return Ok(flags);
        }
        let founders = find(discovery, &flags, &platform).await?;
        tracing::info!(founders, "discovery has found the cluster");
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
    // The system may still look a name up.
    runtime.shutdown_background();
    settled.map_err(|why| format!("discovery: {why}"))
}

/// The founders, as `NAME=URL,…`.
async fn find(discovery: Discovery, flags: &Flags, platform: &Platform) -> Result<String, String> {
    let config = flags.config().map_err(|error| error.to_string())?;
    let id = config.identity().map_err(|error| error.to_string())?.member_id;
    let urls = config.own_peer_urls();
    let own = Entry::own(id, &config.name, &urls);
    let clock = &platform.clock;
    match discovery {
        Discovery::Srv(settings) => srv::members(&settings, &config.name, &urls, platform).await,
        _ if flags.joins() => Err("a service knows the founders only: with --initial-cluster-state \
                                   existing, give the --initial-cluster that `etcdctl member add` prints"
            .to_owned()),
        Discovery::V2 { endpoint, path } => {
            registry::meet(v2::Service::new(endpoint, path, &**clock)?, &own, &**clock).await
        }
        Discovery::V3(settings) => {
            registry::meet(v3::Service::new(settings, clock)?, &own, &**clock).await
        }
    }
}
