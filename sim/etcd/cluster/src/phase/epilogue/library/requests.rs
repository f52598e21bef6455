//! The library's retries and its login.

use mettle_client::{Cache, CacheOptions, Consistency, Error, Login, Options, Outcome, Write};

use crate::client::accounts::is_denial;
use crate::phase::epilogue::keys::{self, get};
use crate::phase::epilogue::rig::{Checked, Rig, ensure};
use crate::phase::epilogue::tap::{self, Mishap};
use crate::phase::epilogue::user::{KEPT, LOST, User};
use crate::show::{Show as _, list};

const KEY: &str = "~retry";

pub(in crate::phase::epilogue) async fn retry(rig: &Rig) -> Checked {
    let client = rig.library();
    for _ in 0..5 {
        let (stored, mishap) =
            (rig.direct.kv().range(get(KEY)).await?.into_inner().kvs.pop(), rig.pick(Mishap::ALL));
        if rig.one_in(3) {
            rig.tap.fail("Range", mishap);
            rig.same("result of a repeated read", &client.get(KEY).await?.value, &stored)?;
            moved_once(rig, "Range", mishap)?;
            continue;
        }
        let revision = stored.map_or(0, |it| it.mod_revision);
        let write = if rig.one_in(3) {
            Write::delete(KEY, revision)
        } else {
            Write::put(KEY, "", revision)
        };
        rig.tap.fail("Txn", mishap);
        is_truthful(rig, mishap, &client.write(write).await)?;
        if mishap == Mishap::Declined {
            moved_once(rig, "Txn", mishap)?;
        }
    }
    if rig.one_in(4) {
        rig.tap.set_down(true);
        let began = rig.env.clock.now();
        let result = rig.within(5, "the last retry", client.count(keys::whole(LOST))).await?;
        let (took, attempts) = (rig.env.clock.now() - began, rig.tap.take("Range").len() as u64);
        ensure!(
            rig,
            matches!(result, Err(Error::Failed(_)))
                && took >= rig.options().retry_for
                && attempts < 10 * took.as_secs(),
            "the library did not retry for its time, with a backoff: {} after {} ms and {attempts} attempts",
            result.show(),
            took.as_millis()
        );
    }
    Ok(())
}

/// Checks the result of a write without a conflict, whose first attempt has met `mishap`.
pub(super) fn is_truthful(rig: &Rig, mishap: Mishap, result: &Result<Outcome, Error>) -> Checked {
    let is_right = match result {
        Ok(Outcome::Applied(_)) => mishap == Mishap::Declined,
        Err(Error::OutcomeUnknown(_)) => mishap != Mishap::Declined,
        _ => false,
    };
    ensure!(
        rig,
        is_right,
        "the library misreported or repeated a write: {} after {mishap}",
        result.show()
    );
    Ok(())
}

fn moved_once(rig: &Rig, method: &str, mishap: Mishap) -> Checked {
    let ports: Vec<_> = rig.tap.take(method).iter().map(|it| it.port).collect();
    let has_moved = matches!(ports[..], [first, second] if first != second);
    ensure!(
        rig,
        has_moved,
        "the library did not retry once on the next endpoint: {method} with {mishap} went to the ports {}",
        list(ports.iter().map(u16::to_string))
    );
    Ok(())
}

pub(in crate::phase::epilogue) async fn log_in(rig: &Rig) -> Checked {
    const NAME: &str = "library";
    let Some(mut user) = User::add(rig, NAME).await? else { return Ok(()) };
    let login = Some(Login { user: NAME.to_owned(), password: NAME.to_owned() });
    let client = tap::client(&rig.env, Options { login, ..rig.options() });
    let options = CacheOptions { probe_interval: rig.unit / 2, ..CacheOptions::default() };
    let cache = &Cache::new(client.clone(), keys::whole(LOST), options);
    rig.within(6, "a cache to load", cache.ready()).await??;
    user.invalidate_tokens().await?;
    client.get(KEPT).await?;
    let denied = client.write(Write::put(KEPT, "", 0)).await;
    let is_denied = matches!(&denied, Err(Error::Failed(it)) if is_denial(it.message()));
    ensure!(
        rig,
        is_denied,
        "the library did not act as its user: a forbidden write of {KEPT} by user {NAME} returned {}",
        denied.show()
    );
    let revision = rig.put(LOST.0, "").await?;
    rig.eventually(6, || async move {
        let found = cache.get(LOST.0, Consistency::Serializable).await?.value;
        rig.same(
            "revision in a cache after a new login",
            &found.map(|it| it.mod_revision),
            &Some(revision),
        )
    })
    .await?;
    user.revoke().await?;
    rig.eventually(6, || async move {
        let read = cache.get(LOST.0, Consistency::Serializable).await;
        ensure!(
            rig,
            read.is_err(),
            "a cache serves keys that its user may no longer read: {} for user {NAME}",
            LOST.0
        );
        Ok(())
    })
    .await
}
