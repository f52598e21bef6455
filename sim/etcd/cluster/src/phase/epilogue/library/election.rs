//! Three candidates, of which the second may drop out and the first loses its leadership in a random way.

use futures_util::FutureExt as _;
use mettle_api::etcdserverpb::{self as pb, lease_client::LeaseClient};
use mettle_client::{Client, Error, KeyValue, Leadership, Outcome, Write};
use mettle_scenarios::checks;
use tokio::task::JoinHandle;

use super::requests::is_truthful;
use crate::phase::epilogue::keys;
use crate::phase::epilogue::rig::{Checked, Rig, ensure};
use crate::phase::epilogue::tap::Mishap;
use crate::show::Show as _;

const NAME: &str = "~election";
const TTL_UNITS: u32 = 3;

struct Candidate {
    campaign: JoinHandle<Result<Leadership, Error>>,
    key: KeyValue,
}

pub(in crate::phase::epilogue) async fn run(rig: &Rig) -> Checked {
    // The key of an election whose name only begins like this one.
    rig.put("~election2/0", "").await?;
    let prompt: Vec<_> = Mishap::ALL.iter().copied().filter(|it| *it != Mishap::Silence).collect();
    rig.tap.fail(rig.pick(&["Txn", "Txn", "LeaseGrant", "LeaseKeepAlive"]), rig.pick(&prompt));
    let first = Candidate::join(rig, rig.library(), "first").await?;
    let (key, leader) = (first.key.clone(), first.wins(rig, 3).await?);
    let mishap = rig.pick(&prompt);
    rig.tap.fail("Txn", mishap);
    let written = leader.write(Write::put("~fenced", "", 0)).await;
    is_truthful(rig, mishap, &written).map_err(|it| it.of(checks::CLIENT_RETRIES))?;
    // A reset also breaks the idle connections, and the library needs a moment to notice.
    rig.pause(10).await;
    let repeated = leader.write(Write::put("~fenced", "", 0)).await?;
    ensure!(
        rig,
        matches!(&repeated, Outcome::Conflict(it) if it.value.is_some()),
        "a fenced write ignored its conflict: ~fenced got {}",
        repeated.show()
    );
    // The others bypass the tap, so that they survive its outage.
    let direct = Client::with_channels(
        vec![rig.direct.channel.clone()],
        rig.env.clock.clone(),
        rig.options(),
    );
    let mut second = Candidate::join(rig, direct.clone(), "second").await?;
    let mut third = Candidate::join(rig, direct, "third").await?;
    let drops_out = rig.one_in(2);
    if drops_out {
        remove(rig, &second.key).await?;
    }
    if rig.one_in(3) {
        rig.tap.fail("LeaseKeepAlive", rig.pick(Mishap::ALL));
        let is_lost = rig.within(TTL_UNITS + 1, "", leader.lost()).await.is_ok();
        ensure!(rig, !is_lost, "a leader gave up after one failed renewal");
    }
    rig.pause(200).await;
    third.waits(rig)?;
    if !drops_out {
        second.waits(rig)?;
    }
    let units = Box::pin(depose(rig, leader, &key)).await?;
    if drops_out {
        let _leader = third.wins(rig, units).await?;
        let result = second.result(rig, 2).await?.map(|it| it.fence());
        ensure!(
            rig,
            matches!(result, Err(Error::NotLeader)),
            "a candidate without a key did not fail: {}",
            result.show()
        );
        return Ok(());
    }
    let _leader = second.wins(rig, units).await?;
    rig.pause(200).await;
    third.waits(rig)
}

/// Ends a leadership. Returns the time within which the successor must then lead.
async fn depose(rig: &Rig, leader: Leadership, key: &KeyValue) -> Checked<u32> {
    match rig.below(6) {
        0 | 1 => {
            rig.tap.fail("LeaseRevoke", rig.pick(&[Mishap::Declined, Mishap::Cancelled]));
            leader.resign().await?;
            Ok(2)
        }
        2 => Ok(TTL_UNITS + 4),
        3 => {
            rig.tap.set_down(true);
            // The last renewal was sent before the outage.
            let limit = rig.env.clock.now() + TTL_UNITS * rig.unit + rig.unit / 100;
            rig.within(TTL_UNITS + 1, "a leader to notice that it cannot renew", leader.lost())
                .await?;
            ensure!(
                rig,
                rig.env.clock.now() <= limit,
                "a leader trusted its lease for longer than the TTL"
            );
            Ok(TTL_UNITS + 4)
        }
        _ => {
            let both = futures_util::future::join(leader.lost(), remove(rig, key));
            rig.within(2, "a leader to notice the loss of its key", both).await?.1?;
            let written = leader.write(Write::put("~deposed", "", 0)).await;
            ensure!(
                rig,
                matches!(written, Err(Error::NotLeader)),
                "a deposed leader's write was not rejected: ~deposed got {}",
                written.show()
            );
            Ok(2)
        }
    }
}

async fn remove(rig: &Rig, key: &KeyValue) -> Checked {
    if rig.one_in(2) {
        LeaseClient::new(rig.direct.clone())
            .lease_revoke(pb::LeaseRevokeRequest { id: key.lease })
            .await?;
    } else {
        rig.direct
            .kv()
            .delete_range(pb::DeleteRangeRequest { key: key.key.clone(), ..Default::default() })
            .await?;
    }
    Ok(())
}

impl Candidate {
    /// Begins a campaign, and waits for its key.
    async fn join(rig: &Rig, client: Client, value: &'static str) -> Checked<Candidate> {
        let ttl = TTL_UNITS * rig.unit;
        let campaign =
            tokio::spawn(async move { Box::pin(client.campaign(NAME, value, ttl)).await });
        let until = rig.env.clock.now() + 6 * rig.unit;
        loop {
            // Other writes make the store's revision differ from that of the key.
            rig.put("~election2/0", "").await?;
            let listed = rig
                .direct
                .kv()
                .range(keys::read(&keys::whole(("~election/", "~election0"))))
                .await?;
            if let Some(key) = listed.into_inner().kvs.into_iter().find(|it| it.value == value) {
                rig.same(
                    "key of a candidate",
                    &key.key,
                    &format!("{NAME}/{:x}", key.lease).into(),
                )?;
                return Ok(Candidate { campaign, key });
            }
            ensure!(rig, rig.env.clock.now() < until, "a candidate created no key");
            rig.pause(20).await;
        }
    }

    fn waits(&mut self, rig: &Rig) -> Checked {
        let result = (&mut self.campaign)
            .now_or_never()
            .and_then(Result::ok)
            .map(|it| it.map(|it| it.fence()));
        ensure!(
            rig,
            result.is_none(),
            "a campaign ended while an earlier candidate led: {}",
            result.show()
        );
        Ok(())
    }

    async fn result(self, rig: &Rig, units: u32) -> Checked<Result<Leadership, Error>> {
        Ok(rig
            .within(units, "the end of a campaign", self.campaign)
            .await?
            .expect("nothing cancels it"))
    }

    async fn wins(self, rig: &Rig, units: u32) -> Checked<Leadership> {
        let (created, leader) = (self.key.create_revision, self.result(rig, units).await??);
        rig.same("fence of a leader", &leader.fence(), &created)?;
        Ok(leader)
    }
}
