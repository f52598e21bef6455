//! A counter that starts at 0. Each read must be the sum of the adds before it.

use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, NoSpec, ReplyFormat};

/// The model. Half of its operations read.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Counter;

/// An operation on a [`Counter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Increases the counter by this amount.
    Add(u64),
    /// Reads the counter.
    Read,
}

/// The reply to an [`Op`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The reply to an add.
    Done,
    /// The reply to a read.
    Value(i64),
}

impl Model for Counter {
    type Op = Op;
    type Reply = Reply;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Counter);

    fn draw(draw: &mut Draw) -> Op {
        if draw.below(2) == 0 { Op::Read } else { Op::Add(1 + draw.below(5)) }
    }

    fn final_ops(_: &mut Draw) -> Vec<Op> {
        vec![Op::Read, Op::Add(1), Op::Read]
    }

    fn record(op: &Op, _: Option<&Reply>) -> Option<()> {
        (*op != Op::Read).then_some(())
    }
}
