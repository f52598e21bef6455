//! The administrative calls, and the results that the manual gives for each role and kind of target.

use std::fmt;

use tonic::Code::{self, FailedPrecondition, InvalidArgument, NotFound, OutOfRange};
use tonic::Status;

/// What a member id stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberKind {
    Voter,
    OnlyVoter,
    Arbiter,
    Replica,
    Learner,
    /// A learner whose process never starts.
    Unstarted,
    Removed,
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Remove,
    Promote,
    MoveLeader,
    /// `MemberUpdate` to the target's own URL, to that of another member, and to a malformed one.
    UpdateSame,
    UpdateTaken,
    UpdateMalformed,
    /// `MemberAdd` with the target's URL.
    AddAgain,
    /// `MemberAdd` with the URLs of all machines, of which one is taken whatever changes meanwhile.
    AddTaken {
        is_learner: bool,
    },
    AddMalformed,
    List {
        linearizable: bool,
    },
    Status,
    Health(&'static str),
    ListAlarms,
    /// Disarms an alarm that is not raised.
    Disarm,
    Hash,
    HashKv(i64),
    Defragment,
    Snapshot,
    ValidateDowngrade(&'static str),
    CancelDowngrade,
}

impl fmt::Display for MemberKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MemberKind::Voter => "voter",
            MemberKind::OnlyVoter => "only voter",
            MemberKind::Arbiter => "arbiter",
            MemberKind::Replica => "read replica",
            MemberKind::Learner => "learner",
            MemberKind::Unstarted => "unstarted learner",
            MemberKind::Removed => "removed member",
            MemberKind::Unknown => "unknown member",
        })
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Call::Remove => "MemberRemove",
            Call::Promote => "MemberPromote",
            Call::MoveLeader => "MoveLeader",
            Call::UpdateSame => "MemberUpdate to the same URL",
            Call::UpdateTaken => "MemberUpdate to a taken URL",
            Call::UpdateMalformed => "MemberUpdate to a malformed URL",
            Call::AddAgain => "MemberAdd with the URL",
            Call::AddTaken { is_learner: true } => "MemberAdd of a learner with a taken URL",
            Call::AddTaken { is_learner: false } => "MemberAdd of a voter with a taken URL",
            Call::AddMalformed => "MemberAdd with a malformed URL",
            Call::List { linearizable: true } => "a linearizable MemberList",
            Call::List { linearizable: false } => "a serializable MemberList",
            Call::Status => "Status",
            Call::Health(service) => return write!(f, "a health check of \"{service}\""),
            Call::ListAlarms => "a list of the alarms",
            Call::Disarm => "the disarming of an absent alarm",
            Call::Hash => "Hash",
            Call::HashKv(revision) => return write!(f, "HashKV of revision {revision}"),
            Call::Defragment => "Defragment",
            Call::Snapshot => "Snapshot",
            Call::ValidateDowngrade(to) => {
                return write!(f, "the validation of a downgrade to {to}");
            }
            Call::CancelDowngrade => "the cancellation of a downgrade",
        })
    }
}

pub(super) const WITH_TARGET: &[Call] = &[
    Call::Remove,
    Call::Promote,
    Call::MoveLeader,
    Call::UpdateSame,
    Call::UpdateTaken,
    Call::UpdateMalformed,
    Call::AddAgain,
];

/// The services that an arbiter does not offer.
pub(super) const KEY_SERVICES: [&str; 5] = [
    "etcdserverpb.KV",
    "etcdserverpb.Watch",
    "etcdserverpb.Lease",
    "v3lockpb.Lock",
    "v3electionpb.Election",
];

pub(super) fn without_target() -> impl Iterator<Item = Call> {
    [
        Call::AddMalformed,
        Call::Status,
        Call::ListAlarms,
        Call::Disarm,
        Call::Hash,
        Call::Defragment,
        Call::Snapshot,
        Call::CancelDowngrade,
    ]
    .into_iter()
    .chain([false, true].map(|is_learner| Call::AddTaken { is_learner }))
    .chain([false, true].map(|linearizable| Call::List { linearizable }))
    .chain(KEY_SERVICES.into_iter().chain(["", "none"]).map(Call::Health))
    .chain([0, i64::MAX].map(Call::HashKv))
    .chain(["3.6", "3.7", "three"].map(Call::ValidateDowngrade))
}

/// What is known of the receiver and the cluster throughout a call.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Situation {
    /// Whether no fault or other operator is active, and all members have caught up.
    pub(super) is_calm: bool,
    pub(super) is_arbiter: bool,
    pub(super) may_downgrade: bool,
    pub(super) leads: Option<bool>,
    pub(super) has_users: Option<bool>,
}

/// A status code, and the end of its message.
pub(super) type Outcome = (Code, &'static str);

const OK: Outcome = (Code::Ok, "");
const ARBITER: Outcome = (Code::Unavailable, "is an arbiter and serves no clients");
const NOT_FOUND: Outcome = (NotFound, "member not found");
const URL_TAKEN: Outcome = (FailedPrecondition, "Peer URLs already exists");
const ID_TAKEN: Outcome = (FailedPrecondition, "member ID already exist");
const BAD_URL: Outcome = (InvalidArgument, "given member URLs are invalid");
const NOT_LEADER: Outcome = (FailedPrecondition, "not leader");
const BAD_TRANSFEREE: Outcome = (FailedPrecondition, "bad leader transferee");
const NOT_LEARNER: Outcome = (FailedPrecondition, "can only promote a learner member");
const LAGS: Outcome = (FailedPrecondition, "which is in sync with leader");
const REPLICA: Outcome = (FailedPrecondition, "without --read-replica first");
const BAD_VERSION: Outcome = (InvalidArgument, "invalid downgrade target version");
const DOWNGRADING: Outcome = (FailedPrecondition, "downgrade job in progress");

/// Returns the possible results of a call. Returns `None` if it could change the membership or slow a member down,
/// however late it arrives. The operator's actions make those calls.
pub(super) fn expected(call: Call, target: MemberKind, at: Situation) -> Option<Vec<Outcome>> {
    let is_absent = matches!(target, MemberKind::Removed | MemberKind::Unknown);
    let any = |all: &[(Outcome, bool)]| all.iter().filter(|it| it.1).map(|it| it.0).collect();
    Some(match (call, target) {
        (Call::Health("none"), _) => vec![(NotFound, "unknown service")],
        (Call::Status | Call::List { .. } | Call::Health(_), _) => vec![OK],
        _ if at.is_arbiter => vec![ARBITER],
        (Call::AddAgain, _) if is_absent => return None,
        (Call::MoveLeader, _) => {
            let (may_lead, is_fit) = (
                at.leads != Some(false),
                matches!(target, MemberKind::Voter | MemberKind::OnlyVoter),
            );
            // A deposed leader may not know a new voter.
            let is_bad = may_lead && !(is_fit && at.is_calm);
            any(&[
                (NOT_LEADER, at.leads != Some(true)),
                (OK, may_lead && is_fit),
                (BAD_TRANSFEREE, is_bad),
            ])
        }
        _ if is_absent && WITH_TARGET.contains(&call) => vec![NOT_FOUND],
        (Call::Promote, MemberKind::Voter | MemberKind::OnlyVoter | MemberKind::Arbiter) => {
            vec![NOT_LEARNER]
        }
        (Call::Promote, MemberKind::Replica) => any(&[(REPLICA, true), (LAGS, !at.is_calm)]),
        (Call::Promote, MemberKind::Unstarted) => vec![LAGS],
        // The receiver decides this alone, and may not have applied the target's addition.
        (Call::UpdateMalformed, _) => any(&[(BAD_URL, true), (NOT_FOUND, !at.is_calm)]),
        (Call::AddMalformed, _) => vec![BAD_URL],
        (Call::AddTaken { .. }, _) => vec![URL_TAKEN],
        (Call::HashKv(1..), _) => vec![(OutOfRange, "is a future revision")],
        (Call::ListAlarms | Call::Disarm | Call::Hash | Call::HashKv(_), _) => vec![OK],
        (Call::ValidateDowngrade("3.6"), _) => any(&[
            (OK, at.has_users != Some(true)),
            (BAD_VERSION, at.has_users != Some(false)),
            (DOWNGRADING, at.may_downgrade),
        ]),
        (Call::ValidateDowngrade("3.7"), _) => vec![BAD_VERSION],
        (Call::ValidateDowngrade(_), _) => vec![(InvalidArgument, "target version format")],
        _ if !at.is_calm => return None,
        (Call::Remove, MemberKind::OnlyVoter) => {
            vec![(Code::Unknown, "not enough started members")]
        }
        (Call::UpdateSame | Call::Defragment | Call::Snapshot, _) => vec![OK],
        (Call::UpdateTaken, _) if target != MemberKind::OnlyVoter => vec![URL_TAKEN],
        // An id derives from the URLs and the current second.
        (Call::AddAgain, _) => vec![URL_TAKEN, ID_TAKEN],
        (Call::CancelDowngrade, _) if !at.may_downgrade => {
            vec![(FailedPrecondition, "no inflight downgrade job")]
        }
        _ => return None,
    })
}

/// Returns whether a result is among the expected ones, or `None` if a fault can explain it.
pub(super) fn is_right(result: &Status, expected: &[Outcome]) -> Option<bool> {
    use Code::{Cancelled, DeadlineExceeded, Internal, ResourceExhausted, Unavailable, Unknown};
    let is = |(code, text): &Outcome| result.code() == *code && result.message().ends_with(text);
    let is_transient = !is(&ARBITER)
        && [Cancelled, DeadlineExceeded, Internal, ResourceExhausted, Unavailable, Unknown]
            .contains(&result.code());
    if expected.iter().any(is) { Some(true) } else { (!is_transient).then_some(false) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_success_and_a_wrong_refusal_both_fail() {
        let leader = Situation { leads: Some(true), is_calm: true, ..Situation::default() };
        let results = [OK, BAD_TRANSFEREE, ARBITER, (Code::Unavailable, "request timed out")];
        let moves_to = |target| {
            let expected = expected(Call::MoveLeader, target, leader).unwrap();
            results.map(|(code, text)| is_right(&Status::new(code, text), &expected))
        };
        assert_eq!(moves_to(MemberKind::Voter), [Some(true), Some(false), Some(false), None]);
        assert_eq!(moves_to(MemberKind::Arbiter), [Some(false), Some(true), Some(false), None]);
        assert_eq!(expected(Call::Remove, MemberKind::Voter, leader), None);
    }
}
