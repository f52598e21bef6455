//! The rows of the manual's recovery tables, each with its result.

/// Part of the error with which a member of one or two voters reports that it cannot be repaired.
pub(crate) const NEEDS_OPERATOR: &str = "no quorum without this one";

/// What the manual says will happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    /// The member serves, or the change is accepted.
    Serves,
    /// The member serves no linearizable read, and logs why.
    Waits,
    /// The member exits, or the change fails, with an error that contains this text.
    Refused(&'static str),
}

macro_rules! rows {
    ($($name:ident: $text:literal => $expected:expr;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Row { $($name,)* }

        impl Row {
            pub(crate) const ALL: &[Row] = &[$(Row::$name,)*];

            pub(crate) fn text(self) -> &'static str {
                match self { $(Row::$name => $text,)* }
            }

            pub(crate) fn expected(self) -> Expected {
                use Expected::{Refused, Serves, Waits};
                match self { $(Row::$name => $expected,)* }
            }
        }
    };
}

rows! {
    Intact: "intact with a quorum" => Serves;
    OnlyVoter: "the only voter" => Serves;
    NoQuorum: "intact without a quorum" => Waits;
    FirstStart: "first start" => Serves;
    NoWitnesses: "first start with too few peers" => Waits;
    Wiped: "wiped beside a quorum" => Serves;
    WipedWaits: "wiped without a quorum" => Waits;
    WalLost: "lost WAL beside a quorum" => Serves;
    WalLostWaits: "lost WAL without a quorum" => Waits;
    WalLostForGood: "lost WAL that every quorum needs" => Refused(NEEDS_OPERATOR);
    StateLost: "lost state beside a quorum" => Serves;
    StateLostWaits: "lost state without a quorum" => Waits;
    OldCopy: "old copy beside a quorum" => Serves;
    OldCopyResumes: "old copy with all voters" => Serves;
    OldCopyWaits: "old copy without a quorum" => Waits;
    CopiedOnlyVoter: "copied files of the only voter" => Refused("is a copy");
    Unreached: "alone and not reached by its cluster" => Serves;
    Superseded: "alone and listed by a cluster with a leader" => Serves;
    SupersededWaits: "alone and listed by a cluster without a leader" => Waits;
    RestoredAlone: "restored alone with no rival leader" => Serves;
    Rival: "restored alone beside a leader of the same cluster id" => Waits;
    IgnoresOtherId: "written alone and listed under another cluster id" => Serves;
    Contradicted: "written alone and listed under the same cluster id" => Waits;
    InConflict: "in a recorded conflict" => Waits;
    Forked: "forked with a quorum" => Serves;
    ForkedWaits: "forked without a quorum" => Waits;
    Removed: "removed or left out" => Refused("permanently removed");
    Readmitted: "removed and listed again" => Serves;
    WrongMachine: "directory of another member" => Refused("belongs to");
    WrongRole: "--arbiter added or dropped" => Refused("arbiter");
    Forced: "forced" => Serves;
    ForcedBesideQuorum: "forced beside a quorum" => Refused("have a quorum");
    ForcedBesideWrites: "forced beside a member with later writes" => Refused("writes that this one lacks");
    ForcedWithoutWal: "forced without a WAL" => Refused("WAL is missing");
    Add: "member add" => Serves;
    AddCostsQuorum: "member add that costs the quorum" => Refused("unhealthy cluster");
    Remove: "member remove" => Serves;
    RemoveCostsQuorum: "member remove that costs the quorum" => Refused("unhealthy cluster");
    RemoveLastCopy: "member remove of the only current copy" => Refused("unhealthy cluster");
    Promote: "member promote" => Serves;
    PromoteReplica: "member promote of a read replica" => Refused("can only promote");
    Update: "member update" => Serves;
}

impl Row {
    /// Returns the name under which the fault ledger counts this row.
    pub(crate) fn counter(self) -> String {
        format!("recovery row: {}", self.text())
    }

    /// Returns whether the member has nothing to repair, and so no reason to restart itself.
    pub(crate) fn stays_up(self) -> bool {
        matches!(
            self,
            Row::Intact | Row::OnlyVoter | Row::NoQuorum | Row::Forced | Row::IgnoresOtherId
        )
    }

    /// Returns whether the member waits until an operator resolves a conflict.
    pub(crate) fn is_conflict(self) -> bool {
        matches!(self, Row::Rival | Row::Contradicted | Row::InConflict)
    }
}
