//! Checks that each read of a bank has all accounts, no negative balance, and the same total.

use std::collections::{BTreeMap, BTreeSet};

use mettle_transactions::listing;
use serde_json::Value;

use crate::check::Check;
use crate::promises::Tolerance;
use crate::{Operation, Verdict, Violation};

#[derive(Debug, Default)]
pub(crate) struct Bank {
    /// The accounts and their total.
    expected: Option<(BTreeSet<String>, i128)>,
    reads: u64,
    bad_reads: u64,
    first: Option<Violation>,
}

impl Bank {
    pub(crate) fn new(accounts: u64, total: i64) -> Bank {
        let names = (0..accounts).map(|account| account.to_string()).collect();
        Bank { expected: Some((names, total.into())), ..Bank::default() }
    }

    fn problem(&mut self, id: u64, balances: &BTreeMap<String, i128>) -> Option<String> {
        let sum: i128 = balances.values().sum();
        let found: BTreeSet<String> = balances.keys().cloned().collect();
        let (accounts, total) = self.expected.get_or_insert_with(|| (found.clone(), sum));
        let shown =
            || listing(balances.iter().map(|(account, balance)| format!("{account}: {balance}")));
        Some(if !found.is_subset(accounts) {
            let unknown = listing(found.difference(accounts).cloned());
            format!("an account is unknown: #{id} read {{{}}}; never written: {unknown}", shown())
        } else if found != *accounts {
            let missing = listing(accounts.difference(&found).cloned());
            format!("an account is missing: #{id} read {{{}}}; lost: {missing}", shown())
        } else if sum != *total {
            let change = if sum < *total { "lost" } else { "duplicated" };
            format!(
                "the total is wrong: #{id} read {{{}}}, which is {sum} instead of {total}; {change}: {}",
                shown(),
                sum.abs_diff(*total)
            )
        } else {
            let (account, _) = balances.iter().find(|(_, balance)| **balance < 0)?;
            format!(
                "a balance is negative: #{id} read {{{}}}, which overdraws account {account}",
                shown()
            )
        })
    }
}

/// Returns the balances of a map or a list. A null balance is a missing account.
fn balances(read: &Value) -> Option<BTreeMap<String, i128>> {
    let entries: Vec<(String, &Value)> = match read {
        Value::Object(map) => {
            map.iter().map(|(account, balance)| (account.clone(), balance)).collect()
        }
        Value::Array(list) => (0_u64..).map(|account| account.to_string()).zip(list).collect(),
        Value::Null => Vec::new(),
        _ => return None,
    };
    let present = entries.into_iter().filter(|(_, balance)| !balance.is_null());
    present.map(|(account, balance)| Some((account, balance.as_i64()?.into()))).collect()
}

impl Check for Bank {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        match operation.function.as_str() {
            "read" if operation.is_ok() => {
                let balances =
                    balances(&operation.output).ok_or("expected the balance of each account")?;
                self.reads += 1;
                if let Some(problem) = self.problem(operation.id, &balances) {
                    self.bad_reads += 1;
                    self.first.get_or_insert(Violation::new(problem, vec![operation.id]));
                }
                Ok(())
            }
            "read" | "transfer" => Ok(()),
            _ => Err(operation.is_not("`transfer` and `read`")),
        }
    }

    fn verdict(&self, _: Tolerance<'_>) -> Verdict {
        let violation = self.first.clone().map(|first| Violation {
            reason: format!("{}; wrong reads: {} of {}", first.reason, self.bad_reads, self.reads),
            ..first
        });
        let doubt = (self.reads == 0).then_some("no read succeeded, so nothing was checked");
        Verdict { violation, doubt, ..Verdict::default() }
    }
}
