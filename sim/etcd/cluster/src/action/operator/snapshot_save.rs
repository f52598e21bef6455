//! Saves a snapshot, and checks that it is valid and matches a range read at its revision.

use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::Operator;
use crate::client::snapshot;

impl Operator {
    /// Downloads a snapshot from a member and compares it with a range read. Returns the file if it is complete.
    pub(super) async fn back_up(&mut self, from: Member) -> Option<Vec<u8>> {
        let deadline_ns = self.run.spec.traffic.deadline_ns;
        let (model, acknowledged) = (self.run.model(), self.run.recorder.revision());
        let epoch = model.open_epoch().filter(|_| !model.is_outside(from));
        let saved = snapshot::download(&self.client, from, deadline_ns).await.ok()?;
        let (revision, held) = match self.run.tools().read_snapshot(saved.clone()) {
            Ok(read) => read,
            Err(why) => {
                let reason = format!("cannot read the snapshot from {from}: {why}");
                self.run.verify(checks::BACKUP_CONTENT, [from], false, reason);
                return Some(saved);
            }
        };
        if self.run.capabilities().catches_up_first
            && epoch.is_some()
            && epoch == model.epoch_of(from)
        {
            let reason = format!(
                "the snapshot from {from} ends at revision {revision}, but a client had seen revision {acknowledged} \
                 before it began"
            );
            self.run.verify(checks::BACKUP_CONTENT, [from], revision >= acknowledged, reason);
        }
        let expected = snapshot::expected(&mut self.client, from, revision, deadline_ns).await;
        if let Some(keys) = expected {
            let (read_keys, saved_keys) = (keys.len(), held.len());
            let reason = format!(
                "the snapshot from {from} ({saved_keys} keys) differs from a range read at its revision {revision} \
                 ({read_keys} keys)"
            );
            self.run.verify(checks::BACKUP_CONTENT, [from], keys == held, reason);
        }
        Some(saved)
    }
}
