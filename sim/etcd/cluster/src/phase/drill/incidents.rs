//! The order of a drill: its incidents, listed or drawn, and the writes and checks between them.

use mettle_scenarios::kinds::Step;

use super::{Drill, MEMBERS_MAX, NAME, Outcome};

const INCIDENTS: u32 = 6;

impl Drill {
    pub(super) async fn perform(&mut self, listed: Option<Vec<Step>>) -> Outcome {
        self.transcript.begin(self.operator.fault.0, NAME, "found".to_owned());
        self.found().await?;
        let Some(steps) = listed else { return self.draw_incidents().await };
        self.settle().await?;
        for Step { name, position } in steps {
            if let Some(position) = position {
                self.stream.seek(position);
            }
            Box::pin(self.incident(name)).await?;
            if name != "grow" {
                self.settle().await?;
            }
        }
        Ok(())
    }

    async fn draw_incidents(&mut self) -> Outcome {
        if self.one_in(4) {
            Box::pin(self.incident("attach")).await?;
        }
        for _ in 0..INCIDENTS {
            self.settle().await?;
            // No peer hides a mistake of a sole member, and most clusters grow at once.
            if self.all().len() == 1 && self.one_in(2) {
                let name = self.pick(&["copy_files", "damage_wal", "misread"]);
                Box::pin(self.incident(name)).await?;
                self.settle().await?;
            }
            while self.situation.voters() < 3 && self.all().len() < MEMBERS_MAX && !self.one_in(4) {
                Box::pin(self.incident("grow")).await?;
            }
            // Only a sole founder can be wiped or restored alone with its cluster's id.
            let has_grown = self.founding.cluster.len() == 1 && self.situation.voters() > 2;
            let name = match self.stream.below(if has_grown { 42 } else { 36 }) {
                0..5 => "damage",
                5..8 => "restore",
                8..10 => "force",
                10..12 => "add",
                12..14 => "remove",
                14..16 => "relocate",
                16..18 | 36.. => "separate",
                18 => "roll_back",
                19 => "misplace",
                20 | 21 => "force_by_mistake",
                22 => "force_all",
                23 => "reuse",
                24 | 25 => "park",
                26 => "disturb",
                27 | 28 => "force_deposed",
                29 => "copy_files",
                30 => "damage_wal",
                31 => "misread",
                32 => "drop_arbiter_flag",
                33 | 34 => "depose",
                35 => "download",
            };
            Box::pin(self.incident(name)).await?;
        }
        if self.one_in(2) {
            self.settle().await?;
            Box::pin(self.incident("outlive")).await?;
        }
        self.write().await?;
        self.check_followers().await
    }

    /// Writes between two incidents.
    async fn settle(&mut self) -> Outcome {
        self.write().await?;
        // An old copy may serve until a peer has rejected it.
        if !self.repairing.is_empty() {
            self.verify().await?;
        }
        self.check_followers().await
    }

    async fn incident(&mut self, name: &'static str) -> Outcome {
        let step = Step { name, position: Some(self.stream.position()) };
        self.transcript.begin(self.operator.fault.0, NAME, step.to_string());
        self.repairing.clear();
        self.unmounted.clear();
        self.faults.begin_incident(&self.run, self.stream.position());
        let voters = format!("{} of {} members vote", self.situation.voters(), self.all().len());
        self.steps = vec![format!("{step} begins while {voters}")];
        match name {
            "damage" => self.damage().await,
            "restore" => self.restore().await,
            "force" => self.force().await,
            "force_by_mistake" => self.force_by_mistake().await,
            "force_all" => self.force_all().await,
            "force_deposed" => self.force_deposed().await,
            "attach" => {
                self.attach();
                Ok(())
            }
            "park" => self.park().await,
            "disturb" => self.disturb().await,
            "reuse" => self.reuse().await,
            "add" | "grow" => self.add().await,
            "remove" => self.remove().await,
            "relocate" => self.relocate().await,
            "separate" => self.separate().await,
            "roll_back" => self.roll_back().await,
            "misplace" => self.misplace().await,
            "drop_arbiter_flag" => self.drop_arbiter_flag().await,
            "copy_files" => self.copy_files().await,
            "damage_wal" => self.damage_wal().await,
            "misread" => self.misread().await,
            "depose" => self.depose().await,
            "download" => self.download_while_busy().await,
            "outlive" => self.outlive().await,
            _ => unreachable!("`{NAME}` declares the step `{name}`, but does not implement it"),
        }
    }
}
