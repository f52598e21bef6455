//! Checks that a history is linearizable under its model.

use std::collections::BTreeMap;

use mettle_reports::verdict::{Finding, Status};
use mettle_search::{Call, Limits, Model as _, Outcome, Stuck, search};

use super::{LINEARIZABILITY, typed};
use crate::history::{Impossible, Record, text};
use crate::models::Crashes;
use crate::{Answer, Model};

/// The evidence for a violation has at most this many of the last writes that fit, and of the operations that do not.
const EVIDENCE_EACH: usize = 2;

type SpecOp<M> = <<M as Model>::Spec as mettle_search::Model>::Op;

/// The operations of one partition, and their ids in the history.
struct Partition<M: Model> {
    ids: Vec<usize>,
    calls: Vec<Call<SpecOp<M>>>,
}

/// Returns each partition's first finding: the violations by time, and then the inconclusive results.
pub(crate) fn linearizability<M: Model>(history: &[Record], crashes: &Crashes) -> Vec<Finding> {
    let mut partitions: BTreeMap<u64, Partition<M>> = BTreeMap::new();
    let mut misfit = None;
    for (id, record) in history.iter().enumerate() {
        let op = typed::<M>(&record.op);
        let reply = match &record.answer {
            Answer::Ok(reply) if let Some(Impossible { wanted }) = reply.value.downcast_ref() => {
                let reason = format!(
                    "a reply is impossible: {} returned {}, but must return {wanted}",
                    text(&op),
                    reply.text
                );
                misfit.get_or_insert(finding(Status::Broken, reason, history, vec![id]));
                None
            }
            Answer::Ok(reply) => {
                Some(reply.value.downcast_ref().expect("a reply has its model's type"))
            }
            Answer::Unknown(_) => None,
            Answer::DidNotHappen => continue,
        };
        let recorded = M::record(&op, reply).or_else(|| {
            let reason = format!(
                "a reply does not fit its operation: {} returned {}",
                text(&op),
                text(reply?)
            );
            misfit.get_or_insert(finding(Status::Broken, reason, history, vec![id]));
            M::record(&op, None)
        });
        let Some(recorded) = recorded else { continue };
        let empty = || Partition { ids: Vec::new(), calls: Vec::new() };
        let Partition { ids, calls } = partitions.entry(M::partition(&op)).or_insert_with(empty);
        ids.push(id);
        calls.push(Call {
            op: recorded,
            call: record.call.order,
            returned: record.returned.map(|it| it.order),
        });
    }
    for partition in partitions.values_mut() {
        M::prepare(&mut partition.calls, crashes);
    }
    let findings = partitions.into_values().filter_map(|partition| partition.check(history));
    let mut findings: Vec<Finding> = misfit.into_iter().chain(findings).collect();
    findings.sort_by_key(|finding| (finding.verdict, finding.at_ns));
    findings
}

impl<M: Model> Partition<M> {
    /// Returns the conflict among the earliest reads. One that was found without a search may lie much later.
    fn earliest(&mut self, spec: &M::Spec, stuck: Stuck) -> Stuck {
        if stuck.among.is_none() || self.ids.len() < self.calls.len() {
            return stuck;
        }
        // Without some of its reads, a linearizable history stays linearizable.
        let read_at = |call: &Call<SpecOp<M>>| call.returned.filter(|_| spec.is_pure(&call.op));
        let mut all: Vec<_> = self.ids.drain(..).zip(self.calls.drain(..)).collect();
        all.sort_by_key(|(_, call)| read_at(call));
        let writes = all.partition_point(|(_, call)| read_at(call).is_none());
        (self.ids, self.calls) = all.into_iter().unzip();
        let conflict = |len: usize| match spec.directly(&self.calls[..len]) {
            Some(Outcome::Illegal(stuck)) => Some(stuck),
            _ => None,
        };
        let lengths: Vec<usize> = (writes..self.calls.len()).collect();
        conflict(writes + lengths.partition_point(|len| conflict(*len).is_none()))
            .unwrap_or_default()
    }

    fn check(mut self, history: &[Record]) -> Option<Finding> {
        let spec = M::Spec::default();
        let Stuck { mut order, mut rejected, among } =
            match search(&spec, &self.calls, &Limits::default()).outcome {
                Outcome::Linearizable(_) => return None,
                Outcome::Unknown(_) => {
                    let reason =
                        "the search reached its limit: use fewer clients, or a shorter duration"
                            .to_owned();
                    return Some(finding(Status::Unknown, reason, history, Vec::new()));
                }
                Outcome::Illegal(stuck) => self.earliest(&spec, stuck),
            };
        // The calls that the model has added are not in the history.
        order.retain(|index| *index < self.ids.len());
        rejected.retain(|(index, _)| *index < self.ids.len());
        let writes = order.into_iter().rev().filter(|index| !spec.is_pure(&self.calls[*index].op));
        let failing = rejected.iter().map(|(index, _)| *index).take(EVIDENCE_EACH);
        let is_alone = among.as_ref().is_some_and(|among| among.len() == 1);
        let evidence = among.unwrap_or_else(|| failing.chain(writes.take(EVIDENCE_EACH)).collect());
        let first = rejected.first().map_or_else(String::new, |(index, why)| {
            let id = self.ids[*index];
            let why = match &history[id].answer {
                // The model has compared it only with the initial state.
                Answer::Ok(reply) if is_alone => {
                    &format!("no earlier write explains {}", reply.text)
                }
                _ => why,
            };
            format!(": #{id} {} fits nowhere: {why}", text(&typed::<M>(&history[id].op)))
        });
        let ids = evidence.into_iter().filter_map(|index| self.ids.get(index).copied()).collect();
        Some(finding(
            Status::Broken,
            format!("the history is not linearizable{first}"),
            history,
            ids,
        ))
    }
}

fn finding(verdict: Status, reason: String, history: &[Record], ids: Vec<usize>) -> Finding {
    super::finding(LINEARIZABILITY, verdict, reason, history, ids)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Moment, Reply};
    use crate::models::{log, map, register};

    /// Checks operations that ran one after another.
    fn verdict<M: Model>(operations: Vec<(M::Op, Answer<M::Reply>)>) -> Option<String> {
        let record = |((op, answer), at): ((M::Op, Answer<M::Reply>), u64)| {
            let moment = |order| Moment { at_ns: order, order };
            let returned = (!matches!(answer, Answer::Unknown(_))).then(|| moment(2 * at + 1));
            let op = serde_json::to_value(op).unwrap();
            Record {
                returned,
                answer: answer.map(Reply::new),
                ..Record::new(at, op, moment(2 * at))
            }
        };
        let history: Vec<Record> = operations.into_iter().zip(0..).map(record).collect();
        linearizability::<M>(&history, &Crashes::default())
            .into_iter()
            .next()
            .map(|finding| finding.reason)
    }

    #[test]
    fn a_put_may_be_read_unless_it_did_not_happen() {
        use map::{Map, Op, Reply};
        let after = |put, read| {
            verdict::<Map>(vec![(Op::Put(1, 7), put), (Op::Get(1), Answer::Ok(Reply::Value(read)))])
        };
        assert_eq!(after(Answer::unknown("timeout"), Some(7)), None);
        assert_eq!(after(Answer::unknown("timeout"), None), None);
        let phantom = after(Answer::DidNotHappen, Some(7)).unwrap();
        assert!(phantom.ends_with("no earlier write explains Value(Some(7))"), "{phantom}");
        let lost = after(Answer::Ok(Reply::Done), None).unwrap();
        assert!(
            lost.ends_with("#1 Get(1) fits nowhere: it read nothing, but the register held 7"),
            "{lost}"
        );
    }

    #[test]
    fn the_first_wrong_reply_is_named() {
        use map::{Map, Op, Reply};
        let reads = [Some(7), None, None, Some(8)].map(|it| (Op::Get(1), Reply::Value(it)));
        let all = [(Op::Put(1, 7), Reply::Done)]
            .into_iter()
            .chain(reads)
            .chain([(Op::Get(2), Reply::Done)]);
        let reason =
            verdict::<Map>(all.map(|(op, reply)| (op, Answer::Ok(reply))).collect()).unwrap();
        assert!(reason.contains("#2 Get(1) fits nowhere"), "{reason}");
    }

    #[test]
    fn a_reply_of_the_wrong_kind_is_a_violation() {
        let reason = verdict::<map::Map>(vec![(map::Op::Get(1), Answer::Ok(map::Reply::Done))]);
        assert_eq!(reason.unwrap(), "a reply does not fit its operation: Get(1) returned Done");
    }

    #[test]
    fn a_compare_and_set_succeeds_exactly_on_the_current_value() {
        use register::{Op, Register, Reply};
        for (from, swapped) in [(1, true), (1, false), (5, true), (5, false)] {
            let history = vec![
                (Op::Write(1), Answer::Ok(Reply::Done)),
                (Op::Cas(from, 2), Answer::Ok(Reply::Swapped(swapped))),
            ];
            assert_eq!(verdict::<Register>(history).is_none(), swapped == (from == 1));
        }
    }

    #[test]
    fn a_log_keeps_its_entries_apart_and_in_order() {
        use log::{Log, Op, Reply};
        let read = |entries: &[u64]| {
            let appends = [1, 2].map(|entry| (Op::Append(entry), Answer::Ok(Reply::Done)));
            verdict::<Log>(
                appends
                    .into_iter()
                    .chain([(Op::Read, Answer::Ok(Reply::Entries(entries.into())))])
                    .collect(),
            )
        };
        assert_eq!(read(&[1, 2]), None);
        assert!([&[2, 1][..], &[12], &[1]].into_iter().all(|entries| read(entries).is_some()));
    }
}
