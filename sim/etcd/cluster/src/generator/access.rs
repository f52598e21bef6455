//! The operations of the permission and lock workloads, as a plan records them, and their generator.
//!
//! Each is complete in itself: it logs in, and prepares its own leases and keys, or a model predicts it in any state. So
//! any can be removed from a plan.

pub(crate) mod contest;
pub(crate) mod tenant;

use mettle_checker::access::LOCK_SLOT;
use mettle_observe::spec::RunSpec;
use mettle_scenarios::settings::Floor;
use mettle_scenarios::tape::{Step, StepName, StepPurpose};
use mettle_scenarios::time::MILLISECOND;
use mettle_world::stream::{Stream, Streams};
use serde::{Deserialize, Serialize};

use tenant::{Edit, Query, ROOT_ROLE};

/// Number of users. User n begins with role n, and may get the shared role, whose number is [`USERS`].
pub(crate) const USERS: u8 = 3;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Operation {
    /// The user who acts, or whom a change concerns. Without one, a request is anonymous.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<u8>,
    #[serde(rename = "do")]
    pub(crate) action: AccessAction,
}

/// Numbers of type `u8` are key ranges (slots), unless their name says otherwise.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum AccessAction {
    /// Delays the creation of the users until now.
    SetUp,
    /// Sets what the user's own role, or else the shared role, may do with a slot.
    Permit {
        slot: u8,
        read: bool,
        write: bool,
    },
    SharedRole(bool),
    ChangePassword,
    /// Deletes the user, and adds it again with its own role.
    ReplaceUser,
    /// Deletes the user's own role, or else the shared role, and adds it again without permissions.
    ReplaceRole,
    /// Logs in with the password this many versions after the current one.
    Login(i8),
    Range {
        from: u8,
        to: u8,
        serializable: bool,
    },
    Put {
        slot: u8,
        prev_kv: bool,
    },
    Delete {
        slot: u8,
        prev_kv: bool,
    },
    /// The comparison always holds, so the branch with the nested transaction never runs.
    Txn {
        compare: u8,
        write: u8,
        deletes: bool,
        nested_read: u8,
    },
    /// Uses a lease to which root has attached a key in `slot`.
    Lease {
        slot: u8,
        call: LeaseCall,
    },
    MemberList {
        linearizable: bool,
    },
    /// Makes one of the calls that only root may make.
    Admin(u8),
    /// Watches while another client writes.
    Watch {
        from: u8,
        to: u8,
        ms: u16,
    },
    /// Reads at each member that starts within this time, as soon as it does.
    Reconnect {
        ms: u16,
    },
    /// Takes the lock, writes under it and releases it. Root may revoke the lease meanwhile.
    Lock {
        campaign: bool,
        hold_ms: u16,
        revoke_ms: Option<u16>,
    },
    Observe {
        ms: u16,
    },
    /// Waits for a lock that stays taken, and cancels the call.
    GiveUp {
        campaign: bool,
        retries: bool,
    },
    /// Disables authentication for this long.
    Disable {
        ms: u16,
    },
    /// Leaves a token unused until it has expired, if the run lasts that long.
    LetExpire,
    /// Calls the JSON gateway with root's certificate.
    GatewayCertificate,
    /// Changes a user or a role of the tenant. `then` follows at once, and grants the role again. With `reuses_range`,
    /// the change concerns a range that the role already has.
    Edit {
        edit: Edit,
        role: u8,
        then: Option<Edit>,
        reuses_range: bool,
    },
    InvalidEdit(u8),
    Query(Query),
    Contest(contest::Move),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LeaseCall {
    Put(u8),
    Revoke,
    KeepAlive,
    Keys,
}

impl AccessAction {
    /// Returns whether the exact result is predicted. That relies on Mettle's guarantees, and on the simulator's events.
    pub(crate) fn is_modelled(self) -> bool {
        matches!(
            self,
            Self::LetExpire
                | Self::GatewayCertificate
                | Self::Edit { .. }
                | Self::InvalidEdit(_)
                | Self::Query(_)
                | Self::Contest(_)
        )
    }

    fn needs_user(self) -> bool {
        matches!(
            self,
            Self::SharedRole(_) | Self::ChangePassword | Self::ReplaceUser | Self::Login(_)
        )
    }
}

impl Operation {
    pub(crate) fn of(step: &Step) -> Result<Operation, String> {
        let it = Operation::deserialize(&step.request).map_err(|error| error.to_string())?;
        let is_valid = match it.action {
            AccessAction::Range { from, to, .. } | AccessAction::Watch { from, to, .. } => {
                from <= to && to < LOCK_SLOT
            }
            AccessAction::Txn { compare, write, nested_read, .. } => {
                compare.max(write).max(nested_read) < LOCK_SLOT
            }
            AccessAction::Lease { slot, call: LeaseCall::Put(other) } => {
                slot.max(other) < LOCK_SLOT
            }
            AccessAction::Put { slot, .. }
            | AccessAction::Delete { slot, .. }
            | AccessAction::Lease { slot, .. } => slot < LOCK_SLOT,
            AccessAction::Permit { slot, .. } => slot <= LOCK_SLOT,
            AccessAction::Edit { edit, role, then, .. } => {
                let roles =
                    ROOT_ROLE + u8::from(matches!(edit, Edit::GrantRole | Edit::RevokeRole));
                role < roles
                    && matches!(
                        (edit, then),
                        (_, None)
                            | (Edit::DeleteRole, Some(Edit::AddRole))
                            | (
                                Edit::DeleteUser,
                                Some(Edit::AddUser | Edit::AddUserWithoutPassword)
                            )
                    )
            }
            action => it.user.is_some() || !action.needs_user(),
        };
        let is_valid =
            is_valid && it.user < Some(USERS) && Step::ACCESS_CLIENTS.contains(&step.name.client);
        is_valid
            .then_some(it)
            .ok_or_else(|| "its user, slot or client is missing or out of range".to_owned())
    }
}

/// The generator of each client, and the longest pause between its operations (ms).
type Lane = (fn(&mut Stream) -> AccessAction, u64);
const LANES: [Lane; 11] = [
    (change, 900),
    (request, 400),
    (request, 400),
    (request, 400),
    (watch, 200),
    (watch, 200),
    (lock, 1000),
    (lock, 1000),
    (|_| AccessAction::Observe { ms: 3000 }, 200),
    (|it| AccessAction::GiveUp { campaign: flag(it), retries: it.below(4) > 0 }, 5000),
    (|_| AccessAction::Reconnect { ms: 4000 }, 1),
];

/// Further clients of a simulated run with edge cases, each with the number of runs in four that have it.
const OPTIONAL_LANES: [(Lane, u64); 5] = [
    ((tenant::action, 300), 3),
    ((contest::action, 300), 3),
    ((|it| AccessAction::Disable { ms: it.below(600) as u16 }, 6000), 1),
    ((|_| AccessAction::LetExpire, 4000), 4),
    ((|_| AccessAction::GatewayCertificate, 8000), 2),
];

/// Draws all steps of a run. They depend on nothing that happens in it, so a recording replays exactly.
pub(crate) fn draw(spec: &RunSpec, streams: Streams) -> Vec<Step> {
    let step = |client, ordinal, at_ns, stream: &mut Stream, action: AccessAction| {
        let user = (action.needs_user() || stream.below(8) > 0).then(|| below(stream, USERS));
        Step {
            name: StepName { client, lane: 0, ordinal },
            member: 1 + stream.below(spec.members.into()) as u32,
            at_ns,
            deadline_ns: spec.traffic.deadline_ns,
            hurried: false,
            abandoned_ns: None,
            aim: StepPurpose::Answer,
            op: Step::ACCESS.to_owned(),
            request: serde_json::json!(Operation { user, action }),
        }
    };
    let (mut steps, mut begin_ns) = (Vec::new(), spec.cluster.election_ms * MILLISECOND);
    let mut stream = streams.open("access set-up", 0, 0);
    // A late set-up meets drawn faults and open streams. What a scenario's author wrote must meet the users.
    let written = [Floor::WRITTEN_FAULTS, Floor::WRITTEN_OPERATIONS];
    if flag(&mut stream) && !written.iter().any(|it| spec.floor.traffic.contains_key(*it)) {
        begin_ns += stream.below(spec.duration_ns * 2 / 5 + 1);
        steps.push(step(Step::ACCESS_CLIENTS.start, 1, begin_ns, &mut stream, AccessAction::SetUp));
    }
    let (salt, has_more) = (spec.salt, cfg!(madsim) && spec.traffic.weights.edge_cases);
    let mut stream = streams.open("access lanes", salt, 0);
    let optional =
        OPTIONAL_LANES.map(|(lane, runs)| (has_more && stream.below(4) < runs).then_some(lane));
    for (client, lane) in Step::ACCESS_CLIENTS.zip(LANES.map(Some).into_iter().chain(optional)) {
        let Some((draw, pause_ms)) = lane else { continue };
        let (mut stream, mut at_ns) = (streams.open("access", client.into(), salt), begin_ns);
        for ordinal in 2.. {
            at_ns += stream.below(pause_ms * MILLISECOND);
            if at_ns >= spec.duration_ns {
                break;
            }
            let action = draw(&mut stream);
            steps.push(step(client, ordinal, at_ns, &mut stream, action));
            if let AccessAction::Watch { ms, .. }
            | AccessAction::Observe { ms }
            | AccessAction::Reconnect { ms }
            | AccessAction::Disable { ms }
            | AccessAction::Lock { hold_ms: ms, .. } = action
            {
                at_ns += u64::from(ms) * MILLISECOND;
            }
        }
    }
    steps
}

fn below(stream: &mut Stream, limit: u8) -> u8 {
    stream.below(limit.into()) as u8
}

fn flag(stream: &mut Stream) -> bool {
    stream.below(2) == 0
}

fn change(stream: &mut Stream) -> AccessAction {
    let (read, write) = (flag(stream), flag(stream));
    match stream.below(14) {
        0 => AccessAction::ChangePassword,
        1 | 2 => AccessAction::SharedRole(read),
        3 => AccessAction::ReplaceUser,
        4 => AccessAction::ReplaceRole,
        5..=7 => AccessAction::Permit { slot: LOCK_SLOT, read, write: true },
        _ => AccessAction::Permit { slot: below(stream, LOCK_SLOT), read, write },
    }
}

fn request(stream: &mut Stream) -> AccessAction {
    let [slot, other, third] = [(); 3].map(|()| below(stream, LOCK_SLOT));
    let (from, to, flag) = (slot.min(other), slot.max(other), flag(stream));
    let calls = [LeaseCall::Put(other), LeaseCall::Revoke, LeaseCall::KeepAlive, LeaseCall::Keys];
    match stream.below(17) {
        0 | 1 => AccessAction::Range { from, to, serializable: flag },
        2 | 3 => AccessAction::Put { slot, prev_kv: flag },
        4 => AccessAction::Delete { slot, prev_kv: flag },
        5 | 6 => {
            AccessAction::Txn { compare: slot, write: other, deletes: flag, nested_read: third }
        }
        7..=9 => AccessAction::Watch { from, to, ms: 0 },
        10..=12 => AccessAction::Lease { slot, call: calls[usize::from(third)] },
        13 => AccessAction::MemberList { linearizable: flag },
        14 => AccessAction::Login([-1, 0, 0, 1][usize::from(third)]),
        _ => AccessAction::Admin(below(stream, 12)),
    }
}

fn watch(stream: &mut Stream) -> AccessAction {
    let from = below(stream, LOCK_SLOT - 1);
    AccessAction::Watch { from, to: from + below(stream, 2), ms: 2500 }
}

fn lock(stream: &mut Stream) -> AccessAction {
    // Rarely, the holder pauses for about as long as its lease lasts.
    let most_ms = if stream.below(30) == 0 { 6000 } else { 500 };
    let revoke_ms = (stream.below(3) == 0).then(|| stream.below(150) as u16);
    AccessAction::Lock { campaign: flag(stream), hold_ms: stream.below(most_ms) as u16, revoke_ms }
}
