//! A set of numbers that only grows. Each read must have every element that was acknowledged or read before it, and no
//! other than those attempted.

use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, NoSpec, ReplyFormat};

/// The model. A quarter of its operations read the whole set.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Set;

/// An operation on a [`Set`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Adds an element.
    Add(u64),
    /// Reads all elements.
    Read,
}

/// The reply to an [`Op`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The reply to an add.
    Done,
    /// The reply to a read, in any order.
    Elements(Vec<u64>),
}

impl Model for Set {
    type Op = Op;
    type Reply = Reply;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Set);

    fn draw(draw: &mut Draw) -> Op {
        if draw.below(4) == 0 { Op::Read } else { Op::Add(draw.unique()) }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        vec![Op::Read, Op::Add(draw.unique()), Op::Read]
    }

    fn record(op: &Op, _: Option<&Reply>) -> Option<()> {
        (*op != Op::Read).then_some(())
    }
}
