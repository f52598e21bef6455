//! Finds the sets of transfers that lead from one read to the next.

use std::collections::BTreeSet;

use super::book::{Book, Read, Transfer, digest};

/// The most transfers among which one step chooses. It also bounds the depth of the recursion.
const CHOICES_MAX: usize = 1_000;
/// The most results of a step that is not exhaustive.
const RESULTS_MAX: usize = 64;

/// What a walk may still spend, and what it has seen.
pub(super) struct Effort {
    /// At 0, a walk may have missed an explanation.
    pub(super) steps: usize,
    /// The digest of each state that a walk has passed.
    pub(super) states: BTreeSet<u64>,
}

impl Effort {
    /// Returns whether any steps are left.
    pub(super) fn spend(&mut self, steps: usize) -> bool {
        self.steps = self.steps.saturating_sub(steps);
        self.steps > 0
    }
}

/// The transfers of unknown outcome that a step may apply.
#[derive(Clone, Copy)]
pub(super) struct Unknowns<'a> {
    pub(super) pool: &'a [usize],
    pub(super) most: usize,
    /// Whether every explanation is wanted.
    pub(super) is_exhaustive: bool,
}

/// A transfer that has been called, and may have yet to take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Open {
    pub(super) transfer: usize,
    /// Whether it need not take effect any more: it may have been skipped, or applied before the walk began.
    pub(super) is_optional: bool,
}

/// What is left after a step.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Remainder {
    /// The acknowledged transfers that are still open, ascending.
    pub(super) open: Vec<Open>,
    /// The transfers of unknown outcome that have been applied, ascending.
    pub(super) used: Vec<usize>,
}

#[derive(Clone, Copy)]
struct Choice<'a> {
    open: Open,
    transfer: &'a Transfer,
    is_unknown: bool,
    /// Whether it ended before the read began.
    is_due: bool,
    is_applied: Option<bool>,
}

#[derive(Clone, Copy, Default)]
struct Account {
    start: i128,
    /// The change that the undecided transfers must make, and the most that they can add and take.
    need: i128,
    credits: i128,
    debits: i128,
    /// The number of transfers that touch it.
    degree: usize,
}

impl Account {
    fn can_balance(&self) -> bool {
        -self.debits <= self.need && self.need <= self.credits
    }
}

struct Step<'a> {
    reads: [&'a Read; 2],
    used: &'a [usize],
    choices: Vec<Choice<'a>>,
    accounts: Vec<Account>,
    skips_overdrafts: bool,
    effort: &'a mut Effort,
    results: Vec<Remainder>,
    is_exhaustive: bool,
}

/// Returns what is left after each way from the first read to the second.
pub(super) fn explain(
    book: &Book,
    reads: [&Read; 2],
    before: &Remainder,
    unknowns: Unknowns<'_>,
    effort: &mut Effort,
) -> Vec<Remainder> {
    let Unknowns { pool, most, is_exhaustive } = unknowns;
    if !effort.spend(8 + book.accounts + before.open.len() + before.used.len() + pool.len()) {
        return Vec::new();
    }
    let mut accounts = vec![Account::default(); book.accounts];
    for (account, balance) in &reads[0].balances {
        accounts[*account] = Account { start: *balance, need: -balance, ..Account::default() };
    }
    for (account, balance) in &reads[1].balances {
        accounts[*account].need += balance;
    }
    // Of too many transfers, only the most likely choice is tried: that none was skipped.
    let is_too_long = book.skips_overdrafts && before.open.len() + pool.len() > CHOICES_MAX;
    let skips_overdrafts = book.skips_overdrafts && !is_too_long;
    let unused = pool.iter().filter(|transfer| before.used.binary_search(transfer).is_err());
    let unknown = unused.map(|transfer| Open { transfer: *transfer, is_optional: true });
    let mut choices = Vec::new();
    for open in before.open.iter().copied().chain(unknown) {
        let transfer @ Transfer { from, to, amount, span } = &book.transfers[open.transfer];
        let is_due = transfer.ends_before(reads[1].span.call);
        if is_due && !open.is_optional && !skips_overdrafts {
            accounts[*from].need += amount;
            accounts[*to].need -= amount;
            continue;
        }
        accounts[*from].debits += amount;
        accounts[*to].credits += amount;
        accounts[*from].degree += 1;
        accounts[*to].degree += 1;
        let is_unknown = span.acknowledged().is_none();
        choices.push(Choice { open, transfer, is_unknown, is_due, is_applied: None });
    }
    if is_exhaustive && (is_too_long || choices.len() > CHOICES_MAX) {
        effort.steps = 0;
    }
    if choices.len() > CHOICES_MAX || !accounts.iter().all(Account::can_balance) {
        return Vec::new();
    }
    // Time decides which of the due transfers were skipped. The others complete one account after another.
    choices.sort_by_key(|choice| {
        let rank = |account: usize| (accounts[account].degree, account);
        let (from, to) = (rank(choice.transfer.from), rank(choice.transfer.to));
        let is_limited = choice.is_unknown && most < pool.len();
        (!choice.is_due).then_some((is_limited, from.min(to), from.max(to)))
    });
    let unbalanced = accounts.iter().filter(|account| account.need != 0).count();
    let acknowledged = choices.iter().filter(|choice| !choice.is_unknown).count();
    let (used, results) = (&*before.used, Vec::new());
    let mut step =
        Step { reads, used, choices, accounts, skips_overdrafts, effort, results, is_exhaustive };
    step.decide(0, unbalanced, acknowledged, most);
    step.results
}

impl Step<'_> {
    /// Decides the choices from `index` on. So many of them are acknowledged, and so many others may be applied.
    fn decide(&mut self, index: usize, unbalanced: usize, acknowledged: usize, unknown: usize) {
        let has_enough = !self.is_exhaustive && self.results.len() >= RESULTS_MAX;
        if has_enough || unbalanced > 2 * (acknowledged + unknown) || !self.effort.spend(1) {
            return;
        }
        let Some(&Choice { open, transfer, is_unknown, is_due, .. }) = self.choices.get(index)
        else {
            let result = self.remainder();
            return self.results.extend(result);
        };
        let Transfer { from, to, amount, .. } = *transfer;
        let (may_skip, may_apply) = if is_due { self.possibilities(index) } else { (true, true) };
        let saved = (self.accounts[from], self.accounts[to]);
        let others = unbalanced - usize::from(saved.0.need != 0) - usize::from(saved.1.need != 0);
        for is_applied in [is_due, !is_due] {
            let is_possible = if is_applied {
                may_apply && (!is_unknown || unknown > 0)
            } else {
                may_skip || open.is_optional
            };
            let moved = if is_applied { amount } else { 0 };
            let payer =
                Account { need: saved.0.need + moved, debits: saved.0.debits - amount, ..saved.0 };
            let payee = Account {
                need: saved.1.need - moved,
                credits: saved.1.credits - amount,
                ..saved.1
            };
            if is_possible && payer.can_balance() && payee.can_balance() {
                (self.accounts[from], self.accounts[to]) = (payer, payee);
                self.choices[index].is_applied = Some(is_applied);
                self.decide(
                    index + 1,
                    others + usize::from(payer.need != 0) + usize::from(payee.need != 0),
                    acknowledged - usize::from(!is_unknown),
                    unknown - usize::from(is_unknown && is_applied),
                );
            }
        }
        (self.accounts[from], self.accounts[to]) = saved;
        self.choices[index].is_applied = None;
    }

    /// Returns whether a transfer may have found too little in its account, and whether it may have found enough.
    fn possibilities(&mut self, index: usize) -> (bool, bool) {
        if !self.skips_overdrafts {
            return (false, true);
        }
        self.effort.spend(self.choices.len() / 4);
        let Transfer { span, from, amount, .. } = self.choices[index].transfer;
        let mut least = self.accounts[*from].start;
        let mut most = least;
        for (other, Choice { transfer, is_applied, .. }) in self.choices.iter().enumerate() {
            let touches = transfer.from == *from || transfer.to == *from;
            if !touches || other == index || *is_applied == Some(false) {
                continue;
            }
            if span.acknowledged().is_some_and(|end| end < transfer.span.call) {
                continue;
            }
            let change = if transfer.to == *from { transfer.amount } else { -transfer.amount };
            let is_certain = is_applied.is_some() && transfer.ends_before(span.call);
            least += if is_certain { change } else { change.min(0) };
            most += if is_certain { change } else { change.max(0) };
        }
        (least < *amount, *amount <= most)
    }

    /// Returns what the choices leave, unless they overdraw an account or skip a transfer without cause.
    fn remainder(&mut self) -> Option<Remainder> {
        self.effort.spend(self.choices.len() + self.used.len());
        let applied = self.choices.iter().filter(|choice| choice.is_applied == Some(true));
        let mut applied: Vec<&Transfer> = applied.map(|choice| choice.transfer).collect();
        applied.sort_by_key(|transfer| transfer.span.call);
        let last_call = applied.last().map(|transfer| transfer.span.call).unwrap_or_default();
        let now = last_call.max(self.reads[1].span.call);
        let mut left = Remainder { open: Vec::new(), used: self.used.to_vec() };
        for index in 0..self.choices.len() {
            let Choice { open, transfer, is_unknown, is_applied, .. } = self.choices[index];
            if is_applied == Some(true) {
                self.possibilities(index).1.then_some(())?;
                left.used.extend(is_unknown.then_some(open.transfer));
            } else if !is_unknown {
                let is_optional = open.is_optional || self.possibilities(index).0;
                if transfer.ends_before(now) {
                    is_optional.then_some(())?;
                } else {
                    left.open.push(Open { is_optional, ..open });
                }
            }
        }
        left.open.sort_unstable();
        left.used.sort_unstable();
        if !self.is_exhaustive {
            let mut state = digest(&self.reads[0].balances);
            for transfer in applied {
                state = state.wrapping_add(transfer.digest());
                self.effort.states.insert(state);
            }
        }
        Some(left)
    }
}
