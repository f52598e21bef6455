//! Checks that each read of a bank has the right total, and follows from the earlier ones by the transfers between them.

use std::collections::{BTreeMap, BTreeSet};

use mettle_transactions::listing;
use serde_json::Value;

use crate::check::Check;
use crate::ledger::{self, Balances, Book, Cause, Gap, Transfer};
use crate::operation::{Span, text};
use crate::promises::Tolerance;
use crate::verdict::UNREAD;
use crate::{Level, Operation, Promises, Verdict, Violation};

/// The work that each read may cost, on average.
const STEPS_PER_READ: usize = 2_000;
/// How many transfers a violation cites.
const CITED_TRANSFERS: usize = 10;
const UNDECIDED: &str =
    "reads that too many concurrent transfers, or those of unknown outcome, may explain";

#[derive(Debug, Default)]
pub(crate) struct Bank {
    indexes: BTreeMap<String, usize>,
    names: Vec<String>,
    initial: Option<Read>,
    reads: Vec<(Span, Read)>,
    transfers: Vec<Transfer>,
}

#[derive(Debug)]
struct Read {
    /// The accounts that it names. A null balance is `None`.
    entries: Vec<(usize, Option<i64>)>,
    /// Whether it is a list, which must have every account. A map may omit those that are empty, as in Jepsen.
    is_list: bool,
}

impl Read {
    fn balances(&self) -> Balances {
        let known = self.entries.iter().filter_map(|(account, it)| Some((*account, (*it)?.into())));
        known.filter(|(_, balance)| *balance != 0).collect()
    }

    fn total(&self) -> i128 {
        self.entries.iter().filter_map(|entry| entry.1).map(i128::from).sum()
    }
}

/// What every read must have.
struct Expected {
    total: i128,
    accounts: Option<BTreeSet<usize>>,
    allows_negative: bool,
}

/// Returns the value that occurs most often, and of several the first.
fn most_common<T: Ord + Copy>(values: impl DoubleEndedIterator<Item = T> + Clone) -> Option<T> {
    let mut counts: BTreeMap<T, usize> = BTreeMap::new();
    values.clone().for_each(|value| *counts.entry(value).or_default() += 1);
    values.rev().max_by_key(|value| counts[value])
}

impl Bank {
    fn index(&mut self, name: String) -> usize {
        *self.indexes.entry(name).or_insert_with_key(|name| {
            self.names.push(name.clone());
            self.names.len() - 1
        })
    }

    fn read(&mut self, read: &Value) -> Result<Read, String> {
        const FORM: &str = "expected the balance of each account";
        let entries: Vec<(String, &Value)> = match read {
            Value::Object(map) => map.iter().map(|(account, it)| (account.clone(), it)).collect(),
            Value::Array(list) => (0_u64..).map(|account| account.to_string()).zip(list).collect(),
            Value::Null => Vec::new(),
            _ => return Err(FORM.to_owned()),
        };
        let entries = entries.into_iter().map(|(account, balance)| {
            let number = (!balance.is_null()).then(|| balance.as_i64().ok_or(FORM));
            Ok((self.index(account), number.transpose()?))
        });
        Ok(Read { entries: entries.collect::<Result<_, &str>>()?, is_list: read.is_array() })
    }

    fn transfer(&mut self, span: Span, input: &Value) -> Option<Transfer> {
        let mut account = |field| Some(self.index(text(input.get(field)?)));
        let (from, to) = (account("from")?, account("to")?);
        Some(Transfer { span, from, to, amount: input["amount"].as_u64()?.into() })
    }

    /// Where nothing else gives the accounts and the total, most reads are taken to be right.
    fn expected(&self, promises: &Promises) -> Expected {
        let reads = self.reads.iter().map(|(_, read)| read);
        let given = promises.total.map(i128::from).or(self.initial.as_ref().map(Read::total));
        let lists = reads.clone().filter(|read| read.is_list);
        let length = most_common(lists.clone().map(|read| read.entries.len()));
        let typical = lists.clone().find(|read| Some(read.entries.len()) == length);
        let accounts = self.initial.as_ref().or(typical);
        Expected {
            total: given.or_else(|| most_common(reads.map(Read::total))).unwrap_or(0),
            accounts: accounts.map(|read| read.entries.iter().map(|entry| entry.0).collect()),
            allows_negative: promises.allows_negative_balances,
        }
    }

    fn shown(&self, read: &Read) -> String {
        let known = read.entries.iter().filter_map(|(account, it)| Some((account, (*it)?)));
        format!(
            "{{{}}}",
            listing(known.map(|(it, balance)| format!("{}: {balance}", self.names[*it])))
        )
    }

    /// Returns what is wrong with a read by itself: the kind, and the words that follow the balances.
    fn problem(&self, read: &Read, expected: &Expected) -> Option<(&'static str, String)> {
        let names =
            |accounts: BTreeSet<usize>| listing(accounts.iter().map(|it| self.names[*it].clone()));
        let found: BTreeSet<usize> = read.entries.iter().map(|entry| entry.0).collect();
        let accounts = expected.accounts.as_ref().unwrap_or(&found);
        let mut missing = if read.is_list { accounts - &found } else { BTreeSet::new() };
        missing.extend(read.entries.iter().filter(|entry| entry.1.is_none()).map(|entry| entry.0));
        let (sum, total) = (read.total(), expected.total);
        Some(if !found.is_subset(accounts) {
            ("an account is unknown", format!("; never written: {}", names(&found - accounts)))
        } else if !missing.is_empty() {
            ("an account is missing", format!("; lost: {}", names(missing)))
        } else if sum != total {
            let change = if sum < total { "lost" } else { "duplicated" };
            let by = sum.abs_diff(total);
            ("the total is wrong", format!(", which is {sum} instead of {total}; {change}: {by}"))
        } else {
            let is_negative = |entry: &&(usize, Option<i64>)| entry.1 < Some(0);
            let (account, _) =
                read.entries.iter().find(is_negative).filter(|_| !expected.allows_negative)?;
            ("a balance is negative", format!(", which overdraws account {}", self.names[*account]))
        })
    }

    fn wrong_read(&self, expected: &Expected) -> Option<Violation> {
        let mut wrong = self.reads.iter().filter_map(|(span, read)| {
            self.problem(read, expected).map(|problem| (span.id, read, problem))
        });
        let (id, read, (kind, words)) = wrong.next()?;
        let (shown, count, reads) = (self.shown(read), 1 + wrong.count(), self.reads.len());
        let reason = format!("{kind}: #{id} read {shown}{words}; wrong reads: {count} of {reads}");
        Some(Violation::new("wrong balance", reason, vec![id]))
    }

    fn unexplained_read(&self, book: &Book, gap: &Gap) -> Violation {
        let shown = |id: u64| {
            let read = self.reads.iter().find(|(span, _)| span.id == id);
            read.map(|(_, read)| self.shown(read)).unwrap_or_default()
        };
        let [earlier, id] = [gap.from, gap.to].map(|index| book.reads[index].span.id);
        let (first, before) = match self.initial.as_ref().filter(|_| gap.from == 0) {
            Some(initial) => (None, format!("the start, with {}", self.shown(initial))),
            None => (Some(earlier), format!("#{earlier}, which read {}", shown(earlier))),
        };
        let (kind, ending, later) = match gap.cause {
            Cause::Stale(later) => {
                let id = book.reads[later].span.id;
                ("a read is stale", format!("; #{id} is up to date again"), Some(id))
            }
            Cause::Lost => ("a transfer is lost", String::new(), None),
            Cause::Other => ("the balances are wrong", String::new(), None),
        };
        let reason = format!(
            "{kind}: #{id} read {}, but no order of the operations leads there from {before}{ending}",
            shown(id)
        );
        let transfers = book.between(gap.from, gap.to).map(|transfer| transfer.span.id);
        let reads = [Some(id), first, later].into_iter().flatten();
        Violation::new(
            "wrong balance",
            reason,
            reads.chain(transfers.take(CITED_TRANSFERS)).collect(),
        )
    }

    fn follow_transfers(&self, expected: &Expected, verdict: &mut Verdict) {
        let book = Book::new(
            self.initial.as_ref().map(Read::balances),
            self.reads.iter().map(|(span, read)| (*span, read.balances())),
            self.transfers.iter().copied(),
            !expected.allows_negative,
        );
        let audit = ledger::audit(&book, STEPS_PER_READ);
        verdict.violation = audit.gap.map(|gap| self.unexplained_read(&book, &gap));
        verdict.skip(UNDECIDED, audit.undecided);
        if let Some(read) = audit.suspect {
            verdict.doubted = vec![book.reads[read].span.id];
            verdict.doubt = Some(
                "no explanation of a read was found, but so many transfers are of unknown outcome that some of \
                 them may have led there",
            );
        } else if audit.undecided * 10 > self.reads.len() {
            verdict.doubt = Some(
                "over a tenth of the reads could not be traced to the transfers, too many of which are concurrent or \
                 of unknown outcome",
            );
        }
        let first_end = book.reads.first().map(|read| read.span.end);
        let last_call = book.reads.iter().map(|read| read.span.call).max();
        let acknowledged = book.transfers.iter().filter(|it| it.span.acknowledged().is_some());
        let is_unread =
            |it: &&Transfer| Some(it.span.call) < first_end || last_call < Some(it.span.end);
        verdict.skip(UNREAD, acknowledged.filter(is_unread).count());
    }
}

impl Check for Bank {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        match operation.function.as_str() {
            "read" if operation.is_ok() => {
                let read = self.read(&operation.output)?;
                self.reads.push((span, read));
            }
            "read" => {}
            "transfer" => {
                let transfer = self.transfer(span, &operation.input);
                self.transfers
                    .push(transfer.ok_or("expected `from`, `to` and an `amount` from 0 up")?);
            }
            _ => return Err(operation.is_not("`transfer` and `read`")),
        }
        Ok(())
    }

    fn start_with(&mut self, state: &Value) -> Result<(), String> {
        self.initial = Some(self.read(state)?);
        Ok(())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        let promises = tolerance.promises;
        let expected = self.expected(promises);
        let mut verdict = Verdict { violation: self.wrong_read(&expected), ..Verdict::default() };
        if verdict.violation.is_some() {
            return verdict;
        }
        if promises.isolation.is_some_and(Level::allows_stale_reads) {
            verdict.skip(
                "transfers, which a read may miss at this isolation level",
                self.transfers.len(),
            );
        } else {
            self.follow_transfers(&expected, &mut verdict);
        }
        let is_given = promises.total.is_some() || self.initial.is_some();
        let is_empty = |(_, read): &(Span, Read)| read.balances().is_empty();
        if self.reads.is_empty() {
            verdict.doubt = Some("no read succeeded, so nothing was checked");
        } else if !is_given && self.reads.iter().all(is_empty) {
            verdict.doubt = Some("no read shows any money, and the total is not given");
        } else if !is_given {
            verdict
                .skip("reads whose total was compared only with the other reads", self.reads.len());
        }
        verdict
    }
}
