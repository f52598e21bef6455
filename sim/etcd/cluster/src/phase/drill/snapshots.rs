//! Incidents that take or install a snapshot at a bad moment.

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_observe::model::Role;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;

use super::background::Background;
use super::writes::put;
use super::{Drill, Outcome};
use crate::action::operator::oracle::{Directory, Node};
use crate::client::{NO_DEADLINE, snapshot};

/// The file that a member receives a snapshot in.
const RECEIVED: &str = "state.new";
/// The number of writes between two compactions.
const VERSIONS: usize = 8;

impl Drill {
    /// Compacts again and again, while the operator downloads snapshots, and perhaps a member fetches one.
    pub(super) async fn download_while_busy(&mut self) -> Outcome {
        let at = self.pick_node(|it| it.role != Role::Arbiter);
        self.mark(at, self.run.now_ns()).await?;
        let receiver = self.pick_node(|_| true);
        let has_lost = receiver != at && self.can_spare(&[receiver]);
        if has_lost {
            self.stop(&[receiver]).await;
            self.step(receiver, format!("delete the state of {receiver}"));
            self.lose(receiver, FileClass::State);
            // The record of an earlier force is gone too, so that flag would apply again.
            self.set_joining_flags(receiver);
            self.node(receiver).directory = Directory::StateLost;
            self.verify().await?;
            self.start(receiver).await;
        }
        self.step(at, format!("download snapshots from {at}, while it compacts"));
        let compactions = self.keep_compacting(at);
        for _ in 0..3 {
            self.pause(self.election_ns / 2).await;
            self.served(at, snapshot::download(&self.operator.client, at, NO_DEADLINE)).await?;
        }
        drop(compactions);
        self.write_at(at).await?;
        self.verify().await
    }

    /// Writes a few versions of a key, compacts them, and begins again.
    fn keep_compacting(&self, at: Member) -> Background<()> {
        let client = self.operator.client.beside();
        Background::start(|_| async move {
            loop {
                let writes = (0..VERSIONS).map(|_| client.rpc(at, put("busy", 0), NO_DEADLINE));
                let headers = join_all(writes).await.into_iter().filter_map(|it| it.ok()?.header);
                let Some(revision) = headers.map(|it| it.revision).max() else {
                    client.pause(100 * MILLISECOND).await;
                    continue;
                };
                let compaction = pb::CompactionRequest { revision, physical: true };
                client.rpc(at, compaction, NO_DEADLINE).await.ok();
            }
        })
    }

    /// Lets a deposed leader return with entries that no peer has, and crashes it while it catches up.
    pub(super) async fn depose(&mut self) -> Outcome {
        let member = self.pick_node(Node::is_data_voter);
        if !self.can_spare(&[member]) {
            return self.download_while_busy().await;
        }
        self.diverge(member).await?;
        self.node(member).is_running = false;
        self.pause(4 * self.election_ns).await;
        // Enough of these make the others drop the log that it would need.
        for _ in 0..self.stream.between(1, 5) {
            self.write().await?;
        }
        self.stop(&[member]).await;
        self.reconnect();
        self.start(member).await;
        if self.await_receipt(member, true).await {
            self.run.ledger.count("drill: crash at a snapshot".to_owned(), 1);
        }
        if !self.one_in(4) {
            self.await_receipt(member, false).await;
        }
        self.crash(member).await;
        self.verify().await
    }

    /// Waits until a member is receiving a snapshot, or is not. Returns `false` if that takes two elections.
    async fn await_receipt(&self, member: Member, is_receiving: bool) -> bool {
        let until_ns = self.run.now_ns() + 2 * self.election_ns;
        let has_file = || {
            self.disks().with(member, |volume, now_ns| {
                volume.readable_files(now_ns, "").iter().any(|(name, ..)| *name == RECEIVED)
            })
        };
        while has_file() != is_receiving && self.run.now_ns() < until_ns {
            self.run.sleep_ns(2 * MILLISECOND).await;
        }
        has_file() == is_receiving
    }
}
