//! A legal history to mutate, with helpers that find the records to change.

use mettle_checker::history::*;
use mettle_checker::model::Store;
use mettle_checker::{Options, Verdict, check};

use crate::world::{Shape, legal_with_store};

/// A mutation of a history, and the check that must detect it.
pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) checker: &'static str,
    /// Applies the mutation. Returns `None` if the history has no suitable record.
    pub(crate) alter: fn(&mut Case) -> Option<()>,
}

/// A legal history and the store that it produces.
pub(crate) struct Case {
    pub(crate) records: Vec<Record>,
    pub(crate) store: Store,
}

/// The result of testing one mutation.
#[derive(Default)]
pub(crate) struct Ran {
    pub(crate) altered: usize,
    /// The number of mutated histories that passed all other checks.
    pub(crate) alone: usize,
}

impl Row {
    /// Applies the mutation to up to 30 generated histories. Fails unless the expected check detects it in each.
    pub(crate) fn run(&self, leases: u64) -> Result<Ran, String> {
        let mut ran = Ran::default();
        for seed in 0..400 {
            let mut case = Case::with_leases(seed, leases);
            if (self.alter)(&mut case).is_none() {
                continue;
            }
            ran.altered += 1;
            let history = History { origin: Origin::default(), records: case.records };
            let report = check(&history, &Options::default());
            let (checker, evidence) = match &report.verdict {
                Verdict::Broken(violation) => (violation.checker, !violation.evidence.is_empty()),
                Verdict::Unknown(doubt) if self.checker == "assumptions" => (doubt.checker, true),
                other => (other.name(), false),
            };
            if checker != self.checker || !evidence {
                let path = std::env::temp_dir().join(format!("mettle-sabotage-{seed}.ndjson"));
                std::fs::write(
                    &path,
                    history.write_to(Vec::new()).expect("writing to memory cannot fail"),
                )
                .expect("the temporary directory is writable");
                return Err(format!(
                    "{}: seed {seed}: expected a finding from {}, got {:?}; history in {}",
                    self.name,
                    self.checker,
                    report.verdict,
                    path.display()
                ));
            }
            let others = report.checks.iter().filter(|check| check.name != self.checker);
            ran.alone +=
                usize::from(others.into_iter().all(|check| check.verdict == Verdict::Legal));
            if ran.altered == 30 {
                break;
            }
        }
        if ran.altered < 5 {
            return Err(format!(
                "{}: the mutation applied to only {} histories",
                self.name, ran.altered
            ));
        }
        Ok(ran)
    }
}

impl Case {
    pub(crate) fn new(seed: u64) -> Self {
        Case::with_leases(seed, 0)
    }

    /// Generates a history with `leases` leases.
    pub(crate) fn with_leases(seed: u64, leases: u64) -> Self {
        let shape = Shape {
            seed,
            operations: 120,
            keys: 4,
            unknown_per_mille: if seed.is_multiple_of(2) { 0 } else { 40 },
            watchers: 3,
            quiet: true,
            leases,
            ..Shape::default()
        };
        let (history, store) = legal_with_store(shape);
        Case { records: history.records, store }
    }

    /// Returns the start of the `quiesced` period.
    pub(crate) fn quiet_ns(&self) -> Option<u64> {
        let mut quiet = self.records.iter();
        let quiet = quiet.find(|record| matches!(record.request, Request::Quiesced(_)))?;
        Some(quiet.call_ns)
    }

    /// Returns the end of the `quiesced` period.
    pub(crate) fn quiet_end_ns(&self) -> Option<u64> {
        let mut quiet = self.records.iter();
        quiet.find(|record| matches!(record.request, Request::Quiesced(_)))?.return_ns
    }

    /// Returns the first `LeaseTimeToLive` response that satisfies `fits`.
    pub(crate) fn time_left(
        &mut self,
        fits: impl Fn(&LeaseTimeToLiveResponse) -> bool,
    ) -> Option<&mut LeaseTimeToLiveResponse> {
        self.records.iter_mut().find_map(|record| match &mut record.response {
            Some(Response::LeaseTimeToLive(answer)) if fits(answer) => Some(answer),
            _ => None,
        })
    }

    /// Returns the first event of the all-keys watcher that satisfies `fits`.
    pub(crate) fn event(&mut self, fits: impl Fn(&Event) -> bool) -> Option<&mut Event> {
        let delivered = self.delivered();
        let place = delivered.into_iter().find(|place| {
            events_of(&self.records[*place]).is_some_and(|events| events.iter().any(&fits))
        })?;
        self.response(place).events.iter_mut().find(|event| fits(event))
    }

    /// Finds two adjacent events of one revision on the all-keys watcher. Returns the record index and the event index.
    pub(crate) fn pair(&self) -> Option<(usize, usize)> {
        self.delivered().into_iter().find_map(|place| {
            let mut pairs = events_of(&self.records[place])?.windows(2);
            let at = pairs.position(|pair| pair[0].kv.mod_revision == pair[1].kv.mod_revision)?;
            Some((place, at))
        })
    }

    /// Returns the first delete response that satisfies `fits`.
    pub(crate) fn deletion(
        &mut self,
        fits: impl Fn(&DeleteRangeResponse) -> bool,
    ) -> Option<&mut DeleteRangeResponse> {
        self.records.iter_mut().find_map(|record| match &mut record.response {
            Some(Response::DeleteRange(answer)) if fits(answer) => Some(answer),
            _ => None,
        })
    }

    /// Returns whether any operation has an unknown outcome.
    pub(crate) fn has_unknown_outcome(&self) -> bool {
        self.records.iter().any(|record| record.outcome == Outcome::Unknown)
    }

    /// Returns the first response to a serializable read.
    pub(crate) fn local(&mut self) -> Option<&mut RangeResponse> {
        self.records.iter_mut().find_map(|record| match (&record.request, &mut record.response) {
            (Request::Range(request), Some(Response::Range(answer))) if request.serializable => {
                Some(answer)
            }
            _ => None,
        })
    }

    /// Returns an unused record id.
    pub(crate) fn fresh_id(&self) -> u64 {
        1_000 + self.records.len() as u64
    }

    /// Returns the first linearizable range that satisfies `fits`.
    pub(crate) fn range(
        &mut self,
        fits: impl Fn(&RangeRequest, &RangeResponse) -> bool,
    ) -> Option<(&RangeRequest, &mut RangeResponse)> {
        self.records.iter_mut().find_map(|record| match (&record.request, &mut record.response) {
            (Request::Range(request), Some(Response::Range(answer)))
                if !request.serializable && fits(request, answer) =>
            {
                Some((request, answer))
            }
            _ => None,
        })
    }

    /// Returns the first key-value pair of the first non-empty range response that is sorted by key.
    pub(crate) fn first_kv(&mut self) -> Option<&mut KeyValue> {
        let (_, answer) = self.range(|request, answer| {
            !answer.kvs.is_empty() && request.sort_target == SortTarget::Key
        })?;
        answer.kvs.first_mut()
    }

    pub(crate) fn put(
        &mut self,
        fits: impl Fn(&PutRequest, &PutResponse) -> bool,
    ) -> Option<&mut PutResponse> {
        self.records.iter_mut().find_map(|record| match (&record.request, &mut record.response) {
            (Request::Put(request), Some(Response::Put(answer))) if fits(request, answer) => {
                Some(answer)
            }
            _ => None,
        })
    }

    pub(crate) fn txn(
        &mut self,
        fits: impl Fn(&TxnRequest, &TxnResponse) -> bool,
    ) -> Option<&mut TxnResponse> {
        self.records.iter_mut().find_map(|record| match (&record.request, &mut record.response) {
            (Request::Txn(request), Some(Response::Txn(answer))) if fits(request, answer) => {
                Some(answer)
            }
            _ => None,
        })
    }

    /// Returns the record indexes of the all-keys watcher's responses that carry events.
    pub(crate) fn delivered(&self) -> Vec<usize> {
        let places = self.records.iter().enumerate().filter(|(_, record)| {
            let own = matches!(record.request, Request::WatchResponse(StreamRef { stream: 1 }));
            own && events_of(record).is_some_and(|events| !events.is_empty())
        });
        places.map(|(place, _)| place).collect()
    }

    pub(crate) fn response(&mut self, place: usize) -> &mut WatchResponse {
        match &mut self.records[place].response {
            Some(Response::Watch(response)) => response,
            _ => panic!("record {place} is not a watch response"),
        }
    }

    /// Returns the response that confirms the creation of the all-keys watcher.
    pub(crate) fn created(&mut self) -> &mut WatchResponse {
        let mut all = self.records.iter_mut();
        all.find_map(|record| match (&record.request, &mut record.response) {
            (Request::WatchResponse(StreamRef { stream: 1 }), Some(Response::Watch(response)))
                if response.created =>
            {
                Some(response)
            }
            _ => None,
        })
        .expect("the all-keys watcher was created")
    }

    pub(crate) fn create(&mut self) -> &mut WatchCreateRequest {
        let mut all = self.records.iter_mut().map(|record| &mut record.request);
        all.find_map(|request| match request {
            Request::WatchCreate(request) if request.stream == 1 => Some(request),
            _ => None,
        })
        .expect("the history has an all-keys watcher")
    }

    /// Inserts a watch response on stream 1 before the record at index `before`.
    pub(crate) fn insert_response(&mut self, before: usize, response: WatchResponse) {
        let at = &self.records[before];
        let id = 2_000 + self.records.len() as u64;
        let delivered = Record::watch_response(
            OnStream { id, process: at.process, member: 1, at_ns: at.call_ns, stream: 1 },
            response,
        );
        self.records.insert(before, delivered);
    }
}

/// Returns the events of `record`, if it is a watch response.
pub(crate) fn events_of(record: &Record) -> Option<&Vec<Event>> {
    match &record.response {
        Some(Response::Watch(response)) => Some(&response.events),
        _ => None,
    }
}

/// Adds `by` to the header's revision.
pub(crate) fn bump(header: &mut Option<Header>, by: i64) {
    if let Some(header) = header {
        header.revision += by;
    }
}

/// Delays the all-keys watcher until after all compactions. Returns the lowest header revision of a successful
/// compaction.
pub(crate) fn watched_after_a_compaction(case: &mut Case) -> Option<i64> {
    case.delivered().first()?;
    let compactions = case.records.iter().filter(|record| {
        matches!((&record.request, record.outcome), (Request::Compact(compact), Outcome::Ok)
            if compact.revision > 1)
    });
    let answered = compactions.filter_map(|record| record.response.as_ref()?.header());
    let answered = answered.map(|header| header.revision).min()?;
    let quiet = case.quiet_ns()?;
    // Delay it past all writes, so that no event arrives before its write.
    let after = quiet;
    for record in &mut case.records {
        if record.process == 1_000_000 {
            record.call_ns += after;
            record.return_ns = record.return_ns.map(|at| at + after);
        }
        if matches!(record.request, Request::Quiesced(_)) {
            record.call_ns += 2 * after;
            record.return_ns = record.return_ns.map(|at| at + 2 * after);
        }
    }
    Some(answered)
}
