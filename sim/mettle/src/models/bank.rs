//! Transfers between accounts. Each read must follow from the transfers before it, with the same total and no negative
//! balance.

use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, NoSpec, ReplyFormat};

/// The number of accounts. They count from 0, and the test's setup must create them.
pub const ACCOUNTS: u64 = 5;
/// The initial balance of each account.
pub const BALANCE: i64 = 100;

/// The model. Half of its operations read all accounts.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Bank;

/// An operation on a [`Bank`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Moves money, unless that would overdraw `from`. Either reply is then right: done, or did not happen.
    Transfer {
        /// The account that pays.
        from: u64,
        /// Another account.
        to: u64,
        /// From 1 to [`BALANCE`].
        amount: i64,
    },
    /// Reads all balances at once.
    Read,
}

/// The reply to an [`Op`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The reply to a transfer.
    Done,
    /// The reply to a read, by account.
    Balances(Vec<i64>),
}

impl Model for Bank {
    type Op = Op;
    type Reply = Reply;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Bank);

    fn draw(draw: &mut Draw) -> Op {
        if draw.below(2) == 0 {
            return Op::Read;
        }
        let from = draw.below(ACCOUNTS);
        let to = (from + 1 + draw.below(ACCOUNTS - 1)) % ACCOUNTS;
        Op::Transfer { from, to, amount: 1 + draw.below(BALANCE as u64) as i64 }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        // A transfer that is refused is drawn again, and so finds an account that can pay.
        let transfer = |to| {
            let from = (to + 1 + draw.below(ACCOUNTS - 1)) % ACCOUNTS;
            Op::Transfer { from, to, amount: 1 }
        };
        [Op::Read].into_iter().chain((0..ACCOUNTS).map(transfer)).chain([Op::Read]).collect()
    }

    fn record(op: &Op, _: Option<&Reply>) -> Option<()> {
        (*op != Op::Read).then_some(())
    }
}
