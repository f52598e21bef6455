//! Checks of the Raft protocol, from the members' messages and the durable bytes of their disks.

checks! {
    /// At most one member leads a term.
    ONE_LEADER: "raft.one_leader", SplitBrain, "one leader per term";
    /// A member votes for at most one candidate in a term, also across restarts.
    ONE_VOTE: "raft.one_vote", DoubleVote, "one vote per member and term";
    /// A member that has voted in a term, or knows its leader, supports no other candidate for it.
    TERM_TAKEN: "raft.no_second_candidate", DoubleVote, "a term that is taken is promised to nobody else";
    /// An elected candidate's log is at least as up to date as that of each voter.
    LOG_UP_TO_DATE: "raft.vote_up_to_date", Protocol, "votes only for a log as up to date";
    /// A pre-vote changes no term, and no vote or pre-vote goes to a candidate with an older log.
    VOTES_EARNED: "raft.vote_response", Protocol, "a vote is earned";
    /// Outside a leadership transfer, a member that recently heard from a leader neither campaigns nor grants a vote.
    LEADER_KEPT: "raft.leader_stickiness", Unavailability, "a leader that is heard is kept";
    /// A member adopts a higher term, and rejects a message of a lower term.
    TERMS_KEPT: "raft.term_order", Protocol, "the later term prevails";
    /// Members do not keep drawing the same election timeout.
    TIMEOUTS_DIFFER: "raft.timeout_randomized", Protocol, "election timeouts differ";
    /// A randomized election timeout is at least the configured one, and less than twice that.
    TIMEOUTS_IN_RANGE: "raft.timeout_range", Protocol, "election timeouts are in their range";
    /// A member campaigns only with the pre-votes of a quorum, except in a transfer, and leads only with its votes.
    ELECTION_QUORUM: "raft.election_quorum", SplitBrain, "an election has a quorum";
    /// A leader commits an entry only after a quorum of the voters has acknowledged it in the leader's term.
    COMMIT_QUORUM: "raft.commit_quorum", Protocol, "a commit has a quorum";
    /// A follower commits first only if it forms a quorum with its current leader, and no membership change is open.
    EARLY_COMMIT: "raft.early_commit", Protocol, "a follower commits first only as part of a quorum";
    /// Within a term, a member's log keeps every entry that it has acknowledged or sent.
    ENTRIES_KEPT: "raft.entries_kept", LostWrite, "a log keeps its entries within a term";
    /// A leader decides on a membership change only after it has applied its first entry and the previous change.
    CHANGE_IN_TURN: "raft.change_in_turn", Protocol, "membership changes are decided one at a time";
    /// A leadership transfer goes to one data voter, lasts at most an election timeout, and stops the log meanwhile.
    TRANSFER_BOUNDS: "raft.transfer_bounds", Protocol, "a transfer keeps its bounds";
    /// A new leader has every entry that was committed in an earlier term.
    LEADER_COMPLETE: "raft.leader_completeness", LostWrite, "a new leader holds what is committed";
    /// A follower's log equals the leader's up to the index that it acknowledges.
    LOGS_MATCH: "raft.log_matching", LogDivergence, "logs match up to what is acknowledged";
    /// All members commit the same entry at an index.
    COMMITTED_EQUAL: "raft.committed_equal", LogDivergence, "committed prefix equal";
    /// A follower's commit index stays within the entries known to match the leader's.
    COMMITS_COMPARED: "raft.follower_commit", LogDivergence, "a follower commits only what was compared";
    /// A leader commits entries of earlier terms only through an entry of its own term.
    OWN_TERM_COMMITS: "raft.commit_own_term", Protocol, "a leader commits by entries of its term";
    /// Neither the commit index in a heartbeat nor a leadership transfer goes beyond the follower's match index.
    MATCH_INDEX: "raft.match_index", Protocol, "a leader goes by what was accepted";
    /// A follower responds to each append and heartbeat, and a rejection has a valid hint.
    LEADER_ANSWERED: "raft.follower_responds", Unavailability, "a follower answers its leader";
    /// A leader uses a follower's rejection hint, and sends more entries as soon as the last ones are acknowledged.
    CATCHES_UP: "raft.catch_up", Unavailability, "a leader loses no time with a follower";
    /// A leader sends heartbeats at the configured interval.
    HEARTBEATS: "raft.heartbeats", Unavailability, "a leader sends heartbeats";
    /// A leader steps down when no quorum has responded for two election timeouts.
    CHECK_QUORUM: "raft.check_quorum", Unavailability, "a leader that hears no quorum steps down";
    /// A leader that faults cut off from a quorum does not stay leader.
    ISOLATED_LEADER: "raft.isolated_leader", Unavailability, "a leader hears a quorum";
    /// A read index covers all that any member may have committed at the request, and a quorum confirmed the leader since.
    READS_CONFIRMED: "raft.read_index", StaleRead, "a quorum confirms a read";
    /// A read uses only a read index that was requested after the read arrived.
    READS_FRESH: "raft.read_batch", StaleRead, "a read goes by a question that was asked after the read came";
    /// A leader that picks its successor picks a voter that responded within the election timeout.
    TRANSFEREE_ALIVE: "raft.transferee_alive", Protocol, "a leader hands over to a voter that answers";
    /// Only the target of a leadership transfer marks its vote requests as a transfer.
    TRANSFER_VOTE: "raft.transfer_vote", Protocol, "an heir says that the leader wishes the election";
    /// Followers learn of a commit without waiting for the next heartbeat.
    PROMPT_COMMIT: "raft.commit_prompt", Unavailability, "followers hear of a commit at once";
    /// Followers learn of a commit after a connection reset, without another write.
    COMMIT_RESENT: "raft.commit_resent", Unavailability, "what is committed is heard of without another write";
    /// A member's voters and learners are those of the last committed membership change.
    MEMBERS_COMMITTED: "raft.config_committed", Protocol, "a member goes by the members that are committed";
    /// A leader does not truncate entries that a responsive follower still needs.
    FOLLOWER_ENTRIES_KEPT: "raft.keep_for_follower", Protocol, "a leader spares what a follower lacks";
    /// A member sends a vote only after the term and the vote are durable.
    VOTE_DURABLE: "raft.vote_durable", Durability, "vote given only when durable";
    /// A member reads a new vote back from its disk before it sends the vote.
    VOTE_READ_BACK: "raft.vote_read_back", Durability, "vote given only when read back";
    /// A follower acknowledges entries only after they are durable.
    ACKNOWLEDGED_DURABLE: "raft.ack_durable", Durability, "entries acknowledged only when durable";
    /// A committed entry is durable on a quorum.
    COMMITTED_DURABLE: "raft.commit_durable", Durability, "committed on a durable quorum";
    /// A leader announces a membership change as committed only after that commit index is durable.
    CONFIG_DURABLE: "raft.config_durable", Durability, "a change of members is told only when durable";
    /// A member reports a term to clients only after the term is durable.
    TERM_DURABLE: "raft.term_durable", Durability, "a term is told only when durable";
    /// A committed entry soon reaches the leader's own disk.
    LEADER_WRITES: "raft.leader_writes", Protocol, "a leader writes what is committed";
    /// A restart loses no term, vote or entry that the member has reported to a peer.
    PROMISES_KEPT: "raft.restart_monotonic", LostWrite, "promises kept over a restart";
}
