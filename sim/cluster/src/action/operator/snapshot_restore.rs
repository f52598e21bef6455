//! Verifies a backup by restoring it on a spare machine and reading all keys there.
//!
//! The spare machine is a separate single-member cluster, which the observer ignores and no planned fault targets. It
//! loses power as soon as the restore returns, to check that the restored files are durable.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::{
    AuthenticateRequest, RangeRequest, RangeResponse, auth_client::AuthClient,
};
use mettle_checker::history::Blob;
use mettle_platform::transport::{self, Channel};
use mettle_platform::{Platform, timeout};
use mettle_scenarios::checks;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::disk::{Keep, PowerLoss};
use mettle_world::host::{CLIENT_PORT, Host};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use tokio::sync::oneshot;
use tonic::Status;

use crate::client::accounts::{ROOT, is_denial, password};
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::{Placement, RestoreOptions, Settings, StoredKey, Tools};

/// Member number of the first spare machine. Each fault uses its own.
const FIRST_SPARE: u32 = 50;
const SPARES: u32 = 200;

/// Timeout for restoring, starting, reading and stopping the spare member.
const RESTORE_TIMEOUT: Duration = Duration::from_mins(1);

/// Maximum number of read attempts on the restored member, 100 ms apart.
const ATTEMPTS: u32 = 100;

/// Checks that a file from `Maintenance.Snapshot` restores correctly, and that a corrupted copy is rejected.
pub(super) async fn run(run: &RunContext, planned: &PlannedFault, saved: &[u8]) {
    let tools = run.tools();
    // `Operator::back_up` has already reported an unreadable file.
    let Ok((revision, held)) = tools.read_snapshot(saved.to_vec()) else { return };
    let mut stream = run.environment.streams.open("rot in a backup", planned.id.into(), 0);
    let (mut corrupted, at) = (saved.to_vec(), stream.below(saved.len() as u64) as usize);
    corrupted[at] ^= 1 << stream.below(8);
    let reason =
        format!("a snapshot was accepted with a flipped bit in byte {at} of {}", saved.len());
    run.verify(checks::BACKUP_CORRUPT, tools.read_snapshot(corrupted).is_err(), reason);
    let place = run.spec.actions.iter().take_while(|other| other.id != planned.id).count();
    let spare = Member::of(FIRST_SPARE + place as u32 % SPARES);
    let (settings, before) =
        (run.tool_settings(spare, Placement::Alone), run.environment.boot(spare));
    let tried = timeout(&*before.clock, RESTORE_TIMEOUT, async {
        tools.restore(&settings, &before, saved, RestoreOptions::default()).await?;
        run.environment.power_loss(FaultId(planned.id), spare, PowerLoss::clean(Keep::Nothing));
        serve(tools, &settings, run.environment.boot(spare), revision).await
    });
    let response = tried
        .await
        .unwrap_or_else(|_| Err("restoring and reading it timed out after a minute".to_owned()));
    run.environment.kill(spare);
    run.environment.disk.discard(spare);
    let (is_equal, reason) = match &response {
        Ok(response) => {
            let (saved, restored) = (held.len(), response.kvs.len());
            let reason = format!(
                "at revision {revision}, the restored member ({restored} keys) differs from the backup ({saved} keys)"
            );
            run.ledger.effect(planned.id, Effect::Seen);
            (keys(response).eq(held), reason)
        }
        Err(why) => (false, format!("the backup of revision {revision}: {why}")),
    };
    run.verify(checks::BACKUP_RESTORED, is_equal, reason);
}

/// Starts the member, reads all keys at `revision`, and stops the member.
async fn serve(
    tools: &dyn Tools,
    settings: &Settings,
    platform: Platform,
    revision: i64,
) -> Result<RangeResponse, String> {
    let (stop, stopped) = oneshot::channel::<()>();
    let address = SocketAddr::new(Host::Member(settings.member).ip(), CLIENT_PORT);
    let reading = async {
        let response = read_all(&platform, address, revision).await;
        drop(stop);
        response
    };
    let member = tools.serve(settings, platform.clone(), Box::pin(async { drop(stopped.await) }));
    let (ended, response) = futures_util::future::join(member, reading).await;
    ended.map_err(|fatal| format!("the restored member exited: {fatal}"))?;
    response
        .map_err(|status| format!("a read on the restored member failed: {:?}", status.message()))
}

/// Reads all keys at `revision`. The latest revision could differ, because leases may have expired since the start.
async fn read_all(
    platform: &Platform,
    at: SocketAddr,
    revision: i64,
) -> Result<RangeResponse, Status> {
    let channel =
        Channel::new(platform.net.clone(), platform.clock.clone(), at, transport::Settings::peer());
    let mut client = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let all = RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        revision,
        ..RangeRequest::default()
    };
    let mut response = Err(Status::unavailable("no read was attempted"));
    for _ in 0..ATTEMPTS {
        platform.clock.sleep(Duration::from_millis(100)).await;
        let mut request = tonic::Request::new(all.clone());
        request.set_timeout(Duration::from_secs(5));
        if response.is_err_and(|status| is_denial(status.message())) {
            let login = AuthenticateRequest { name: ROOT.to_owned(), password: password(0) };
            let token =
                AuthClient::new(channel.clone()).authenticate(login).await?.into_inner().token;
            request.metadata_mut().insert("token", token.parse().expect("a token is ASCII"));
        }
        response = client.range(request).await;
        if response.is_ok() {
            break;
        }
    }
    response.map(tonic::Response::into_inner)
}

fn keys(response: &RangeResponse) -> impl Iterator<Item = StoredKey> {
    response.kvs.iter().map(|kv| {
        let numbers = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
        (Blob::from(&kv.key[..]), Blob::from(&kv.value[..]), numbers)
    })
}
