//! Checks of membership changes, backups, downgrades and other operator actions.

checks! {
    /// `MemberList` names the members that the run started.
    MEMBER_LIST: "member.list", Response, "members are those of the plan";
    /// The member list reflects exactly the changes that succeeded.
    MEMBER_RESPONSES: "member.responses", Response, "the members are those that the answers say";
    /// A linearizable `MemberList` shows every acknowledged membership change.
    CHANGE_LISTED: "member.change_listed", Response, "a change of members is listed once it is answered";
    /// Of two concurrent requests for the same membership change, at most one succeeds.
    CHANGE_ONCE: "member.change_once", Response, "a change of members is made once";
    /// An invalid membership change is rejected with etcd's error code.
    CHANGE_INVALID: "member.invalid_change", Response, "a change of members that makes no sense is refused";
    /// An administrative call has the documented result for its receiver's role and its target. A healthy cluster decides it.
    ADMIN_RESULT: "member.admin_result", Response, "an administrative call has its documented result";
    /// A membership change is rejected if the connected voters would have no quorum after it.
    CHANGE_UNSAFE: "member.unsafe_change", Response, "a change of members that costs the quorum is refused";
    /// A membership change is rejected if the started voters would have no quorum after it.
    STARTED_QUORUM: "member.started_quorum", Response, "the started voters stay a quorum";
    /// An added member is listed with the requested URL and role.
    ADDED: "member.added", Response, "who is added is listed as asked for";
    /// A promoted learner is listed as a voter.
    PROMOTED: "member.promoted", Response, "who is promoted is listed as a voter";
    /// A learner that lags behind is not promoted.
    PROMOTION_READY: "member.promotion_ready", Response, "who lags behind does not vote";
    /// A learner does not become leader.
    LEARNER_NOT_LEADER: "member.learner_not_leader", Response, "who has no vote does not lead";
    /// A member that was removed while it was down exits after its next start.
    REMOVED_EXITS: "member.removed_exits", Response, "who was removed ends";
    /// A saved snapshot holds the store at its revision.
    BACKUP_CONTENT: "backup.content", Response, "a saved snapshot is the store";
    /// A cluster restored from a snapshot serves the snapshot's data.
    BACKUP_RESTORED: "backup.restored", Response, "a restored backup is served";
    /// The snapshot reader rejects a backup with a flipped bit.
    BACKUP_CORRUPT: "backup.corrupt_rejected", Response, "a backup that has rotted is refused";
    /// Salvage recovers an intact directory whole. From a damaged one it invents no value, and reports any loss.
    BACKUP_SALVAGED: "backup.salvaged", Response, "salvage reports every loss";
    /// Once a downgrade is enabled, members reject a request to validate another.
    DOWNGRADE_KNOWN: "downgrade.known", Response, "a downgrade is known once it is enabled";
    /// After a downgrade, the WAL has the format of the earlier version.
    DOWNGRADE_FORMAT: "downgrade.format", Response, "a downgraded log has the earlier format";
    /// A downgrade to an unsupported version is rejected.
    DOWNGRADE_TARGET: "downgrade.target", Response, "nobody goes back to a version that never was";
    /// Each acknowledged write is in some file, unless the operator removed that file or a fault destroyed the write.
    LAST_COPY: "operator.last_copy", LostWrite, "no automatic action destroys the last copy";
    /// At the end, only the operator has made a second cluster with one id, and no lone member serves beside one that lists it.
    ONE_CLUSTER: "operator.one_cluster", SplitBrain, "one cluster serves under one id";
    /// A member with data that serves after its first start with `--force-new-cluster` lists only itself.
    FORCED_ALONE: "operator.forced_alone", Response, "a forced member is alone";
    /// At the end of a run, a member that does not serve has logged why.
    SAYS_WHY: "operator.says_why", Unavailability, "a member that does not serve says why";
    /// Where the manual says that a member serves or a membership change is accepted, that happens in time.
    MUST_SERVE: "operator.serves", Unavailability, "a member serves where the manual says so";
    /// Where the manual says that a member waits, it serves no linearizable read.
    MUST_WAIT: "operator.waits", SplitBrain, "a member waits where the manual says so";
    /// Where the manual says that a start, a restore or a membership change is refused, it is.
    MUST_REFUSE: "operator.refused", Response, "an action is refused where the manual says so";
    /// A restored, forced, salvaged, repaired or moved member serves its source's keys, history, leases, users and alarms.
    SAME_CONTENTS: "operator.same_contents", Response, "a copy serves what its source did";
    /// After a restore or a force, new revisions lie beyond those that clients have seen.
    NEW_REVISIONS: "operator.new_revisions", Response, "a revision has one meaning";
    /// If no member serves, `--force-new-cluster` or `--salvage` brings one back.
    RECOVERABLE: "operator.recoverable", Unavailability, "the operator has a way out";
    /// Beside an arbiter, a leader reports in `Status` that it has the only reachable copy of the keys.
    SINGLE_COPY: "arbiter.single_copy", Response, "a single copy is reported";
    /// An arbiter discards only entries that all data voters have, or that one has if its log exceeds its limit.
    ARBITER_RETAINS: "arbiter.retains_log", LostWrite, "an arbiter retains what a data member lacks";
    /// A data member is removed only if another one has every committed entry.
    REMOVAL_KEEPS_COPY: "arbiter.removal_keeps_copy", LostWrite, "a removal keeps a current copy";
}
