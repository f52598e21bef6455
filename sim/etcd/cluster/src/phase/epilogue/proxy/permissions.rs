//! Callers with fewer permissions than the cache, who lose some while they watch.

use mettle_api::etcdserverpb as pb;
use mettle_client::KeyRange;
use tonic::Code;

use crate::client::accounts::{is_denial, is_stale_token};
use crate::phase::epilogue::keys::{self, Keys, contains, covers, get};
use crate::phase::epilogue::line::Line;
use crate::phase::epilogue::rig::{Checked, Rig, ensure};
use crate::phase::epilogue::user::{KEPT, LOST, PREFIX, User};
use crate::show::Show as _;
use crate::target::ProxyOptions;

const USER: &str = "proxy-caller";

pub(in crate::phase::epilogue) async fn run(rig: &Rig) -> Checked {
    let Some(mut user) = User::add(rig, USER).await? else { return Ok(()) };
    let config =
        ProxyOptions { cache_prefix: PREFIX.into(), has_certificate: true, ..super::config(rig) };
    let anonymous = super::start(rig, config).await?;
    if rig.one_in(2) {
        enable_again(rig, &mut user, &anonymous).await?;
    }
    let put = pb::PutRequest { key: KEPT.into(), ..Default::default() };
    let served = [
        anonymous.kv().range(get(KEPT)).await.is_ok(),
        anonymous.kv().put(put).await.is_ok(),
        anonymous.watch(&[KEPT]).await.is_ok(),
    ];
    let what = format!("success of an anonymous read, write and watch of {KEPT}");
    rig.same(&what, &served.to_vec(), &vec![false; 3])?;
    let line =
        anonymous.with(rig.pick(&["token", "authorization"]), &user.token(&anonymous).await?);
    let result = as_user(rig, &mut user, &line).await;
    if rig.run.spec.limits.token_ttl_s < 60
        && result.as_ref().is_err_and(|it| is_stale_token(&it.reason))
    {
        rig.direct.disturb();
    }
    result
}

/// What an anonymous caller was allowed without authentication must end when it is enabled.
async fn enable_again(rig: &Rig, user: &mut User, anonymous: &Line) -> Checked {
    user.0.auth_disable(pb::AuthDisableRequest {}).await?;
    anonymous.kv().range(get(KEPT)).await?;
    let mut stream = anonymous.watch(&[KEPT]).await?;
    rig.put(KEPT, "public").await?;
    rig.next("an event", &mut stream).await?;
    user.0.auth_enable(pb::AuthEnableRequest {}).await?;
    rig.put(KEPT, "secret").await?;
    let ended = rig.within(4, "the end of an anonymous watcher", stream.message()).await?;
    ensure!(
        rig,
        ended.is_err(),
        "an anonymous watcher of the proxy outlived AuthEnable: the watcher of {KEPT} got {}",
        ended.show()
    );
    Ok(())
}

async fn as_user(rig: &Rig, user: &mut User, line: &Line) -> Checked {
    let keys = Keys::new(PREFIX.as_bytes(), b"~user0", false);
    for _ in 0..6 {
        let range = keys.full_range(&keys::range(rig));
        if contains(&range, &range.key) {
            let is_allowed = match line.kv().range(keys::read(&range)).await {
                Err(status) if is_denial(status.message()) => false,
                result => result.map(|_| true)?,
            };
            let may_read = range == KeyRange::key(KEPT) || covers(&keys::whole(LOST), &range);
            rig.same(
                &format!("permission for a cached read: {} by user {USER}", range.show()),
                &is_allowed,
                &may_read,
            )?;
        }
    }
    let is_created = line.watch(&[LOST.1]).await.is_ok();
    ensure!(
        rig,
        !is_created,
        "the proxy created a watcher without permission: {} for user {USER}",
        LOST.1
    );
    let mut stream = line.watch(&[LOST.0, KEPT, LOST.0]).await?;
    if rig.one_in(2) {
        rig.put(KEPT, "before").await?;
        rig.next("an event", &mut stream).await?;
    }
    user.revoke().await?;
    // By id: whether the watcher must be cancelled, or else get an event.
    let mut due = vec![(0, true), (2, true)];
    if !rig.one_in(3) {
        rig.put(LOST.0, "secret").await?;
        rig.put(KEPT, "after").await?;
        due.push((1, false));
    }
    let is_served = line.kv().range(get(LOST.0)).await.is_ok();
    ensure!(
        rig,
        !is_served,
        "the proxy served a read after its permission was revoked: {} for user {USER}",
        LOST.0
    );
    let what =
        format!("the cancellation of the watchers of {} after user {USER} lost access", LOST.0);
    while !due.is_empty() {
        let response = match rig.within(4, &what, stream.message()).await? {
            Err(status)
                if status.code() == Code::Unavailable && is_stale_token(status.message()) =>
            {
                break;
            }
            result => result?.unwrap_or_default(),
        };
        let kind = (response.watch_id, response.canceled);
        ensure!(
            rig,
            due.contains(&kind),
            "wrong watch response of the proxy after a revocation: user {USER} may no longer read {}, and its watcher {} got {}",
            keys::whole(LOST).show(),
            response.watch_id,
            response.show()
        );
        due.retain(|it| *it != kind);
    }
    Ok(())
}
