//! Accounts, and transfers that do nothing if they would overdraw.

use mettle_workloads::{History, Model, Operation, Promises};
use serde_json::{Value, json};

use crate::comparison::compare_with_search;
use crate::random::Random;
use crate::specification::{Request, Specification, change};

#[derive(Clone, Copy)]
pub(crate) struct Bank {
    pub(crate) accounts: u64,
    pub(crate) balance: i64,
    pub(crate) largest_amount: u64,
    pub(crate) may_overdraw: bool,
}

impl Bank {
    /// Its amounts often coincide, and often overdraw.
    pub(crate) const SMALL: Bank =
        Bank { accounts: 3, balance: 4, largest_amount: 4, may_overdraw: false };
    pub(crate) const OF_A_RUN: Bank =
        Bank { accounts: 5, balance: 100, largest_amount: 100, may_overdraw: false };
    pub(crate) const OF_JEPSEN: Bank =
        Bank { accounts: 8, balance: 12, largest_amount: 5, may_overdraw: false };
}

impl Specification for Bank {
    type State = Vec<i64>;

    fn history(&self) -> History {
        let mut history = History::new(Model::Bank);
        history.start_with(&json!(self.initial())).unwrap();
        history
    }

    fn promises(&self) -> Promises {
        Promises { allows_negative_balances: self.may_overdraw, ..Promises::default() }
    }

    fn initial(&self) -> Vec<i64> {
        vec![self.balance; self.accounts as usize]
    }

    fn draw(&self, random: &mut Random, _: u64) -> Request {
        if random.below(2) == 0 {
            return ("read", Value::Null);
        }
        let from = random.below(self.accounts);
        let to = (from + 1 + random.below(self.accounts - 1)) % self.accounts;
        (
            "transfer",
            json!({"from": from, "to": to, "amount": 1 + random.below(self.largest_amount)}),
        )
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("read", Value::Null)]
    }

    fn effects(&self, balances: &Vec<i64>, operation: &Operation) -> Vec<(Vec<i64>, Value)> {
        let mut next = balances.clone();
        if operation.function == "read" {
            return vec![(next, json!(balances))];
        }
        let [from, to, amount] =
            ["from", "to", "amount"].map(|it| operation.input[it].as_i64().unwrap());
        if self.may_overdraw || amount <= next[from as usize] {
            next[from as usize] -= amount;
            next[to as usize] += amount;
        }
        vec![(next, operation.input.clone())]
    }

    /// Half of the changes keep the total, which alone would give them away.
    fn change(&self, random: &mut Random, operation: &mut Operation) {
        if random.below(2) == 0 {
            return change(random, &mut operation.output);
        }
        for by in [1, -1] {
            let balance = &mut operation.output[random.below(self.accounts) as usize];
            *balance = (balance.as_i64().unwrap() + by).into();
        }
    }
}

compare_with_search!(bank, Bank::OF_A_RUN);
compare_with_search!(small_bank, Bank::SMALL);
compare_with_search!(bank_with_overdrafts, Bank { may_overdraw: true, ..Bank::SMALL });
