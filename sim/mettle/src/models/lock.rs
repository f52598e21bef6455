//! A lock with one holder at a time, whose fencing tokens are unique and rise in real time. Each connection is another
//! owner.

use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, NoSpec, ReplyFormat};

/// The model. Half of its operations try to take the lock.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Lock;

/// An operation on a [`Lock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Takes the lock if it is free. Its owner may get the same token again.
    Acquire,
    /// Releases the lock, if this client has it.
    Release,
}

/// The reply to an [`Op`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The reply to an acquire: the token, or `None` if another client has the lock.
    Token(Option<i64>),
    /// The reply to a release.
    Done,
}

impl Model for Lock {
    type Op = Op;
    type Reply = Reply;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Lock);

    fn draw(draw: &mut Draw) -> Op {
        if draw.below(2) == 0 { Op::Acquire } else { Op::Release }
    }

    fn final_ops(_: &mut Draw) -> Vec<Op> {
        vec![Op::Acquire, Op::Release]
    }

    fn record(_: &Op, _: Option<&Reply>) -> Option<()> {
        Some(())
    }
}
