//! How requests were sent, where a record does not say: the RPC and the transport.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

use crate::display::describe;
use crate::history::{Op, Record};
use crate::{Report, Verdict};

/// The number of requests whose forms one message names.
const NAMED_MAX: usize = 2;

type Forms = BTreeMap<String, BTreeSet<u64>>;

/// The requests that were not sent as their plain gRPC call. A form has a name, such as `RangeStream` or `gzip`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WireForms {
    /// The ids of the records with each form.
    records: Forms,
    /// The processes that sent all their requests in each form.
    processes: Forms,
}

impl WireForms {
    /// Adds a form of one record.
    pub fn add_record(&mut self, form: &str, id: u64) {
        add(&mut self.records, form, id);
    }

    /// Takes a form back, because the client repeated the request without it.
    pub fn remove_record(&mut self, form: &str, id: u64) {
        self.records.retain(|name, ids| name != form || !ids.remove(&id) || !ids.is_empty());
    }

    /// Adds a form of all requests of a process.
    pub fn add_process(&mut self, form: &str, process: u64) {
        add(&mut self.processes, form, process);
    }

    /// Returns the forms of a record's request.
    pub fn of(&self, record: &Record) -> Vec<&str> {
        let own = self.records.iter().filter(|(_, ids)| ids.contains(&record.id));
        let shared = self.processes.iter().filter(|(_, ids)| ids.contains(&record.process));
        own.chain(shared).map(|(form, _)| form.as_str()).collect()
    }

    /// Appends the forms of the requests in each violation's evidence to its message.
    pub fn explain(&self, report: &mut Report, records: &[Record]) {
        let verdicts = report.checks.iter_mut().map(|it| &mut it.verdict);
        for verdict in verdicts.chain([&mut report.verdict]) {
            if let Verdict::Broken(violation) = verdict {
                self.explain_one(violation, records);
            }
        }
    }

    pub(super) fn explain_one(&self, violation: &mut crate::Violation, records: &[Record]) {
        let evidence =
            violation.evidence.iter().filter_map(|id| records.iter().find(|it| it.id == *id));
        let requests = evidence.filter(|it| {
            let op = it.request.op();
            (op.is_operation() || op == Op::WatchCreate) && !self.of(it).is_empty()
        });
        for record in requests.take(NAMED_MAX) {
            let forms = self.of(record).join(", ");
            let _ = write!(violation.reason, "; {} was sent via {forms}", describe(record));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty() && self.processes.is_empty()
    }
}

fn add(forms: &mut Forms, form: &str, id: u64) {
    if let Some(ids) = forms.get_mut(form) {
        ids.insert(id);
    } else {
        forms.insert(form.to_owned(), [id].into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{RangeRequest, Request};

    #[test]
    fn a_message_names_the_forms_of_its_evidence() {
        let get = |id, process| {
            let range = RangeRequest { key: "a".into(), ..RangeRequest::default() };
            Record::called(id, process, 1, 0, Request::Range(range))
        };
        let mut forms = WireForms::default();
        forms.add_record("RangeStream", 0);
        forms.remove_record("RangeStream", 0);
        assert!(forms.is_empty());
        forms.add_record("RangeStream", 1);
        forms.add_process("gzip", 7);
        let verdict = Verdict::broken("session", "wrong".to_owned(), vec![0, 1]);
        let mut report = Report { verdict, ..crate::access::empty_report() };

        forms.explain(&mut report, &[get(0, 3), get(1, 7)]);

        let Verdict::Broken(violation) = report.verdict else { panic!("it is still broken") };
        assert!(violation.reason.ends_with("wrong; get a by c7 was sent via RangeStream, gzip"));
    }
}
