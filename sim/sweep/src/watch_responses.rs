//! Describes the watch responses in a violation's evidence by *tags*, which say what they raced with.

use std::collections::BTreeSet;

use mettle_checker::history::{EVERY_WATCHER, Record, Request, Response, StreamRef};
use mettle_checker::streams::{Arrival, Watcher, is_progress, streams};
use mettle_reports::verdict::Finding;
use mettle_scenarios::time::MILLISECOND;

use crate::Requests;

const AT_CREATION: &str = "at_creation";
const AFTER_CANCEL: &str = "after_cancel";
const EARLIER_PROGRESS: &str = "earlier_progress";
const REQUESTED_PROGRESS: &str = "requested_progress";
pub(crate) const TAGS: [&str; 4] =
    [AT_CREATION, AFTER_CANCEL, REQUESTED_PROGRESS, EARLIER_PROGRESS];

/// A response that was queued behind the creation response arrives within this time of it.
const AT_CREATION_NS: u64 = 50 * MILLISECOND;

/// Returns the tags of each response that the finding cites, as its watcher received it.
pub(crate) fn tags(requests: Requests<'_>, finding: &Finding) -> Vec<BTreeSet<String>> {
    let is_cited = |record: &Record| finding.records.contains(&record.id);
    let watchers = streams(requests.records).watchers;
    let Some(watcher) = watchers.iter().find(|watcher| is_cited(watcher.create)) else {
        return Vec::new();
    };
    let describe = |arrival: &Arrival<'_>| {
        let at_ns = arrival.record.call_ns;
        let tags = [
            (AT_CREATION, at_ns <= watcher.created.record.call_ns + AT_CREATION_NS),
            (AFTER_CANCEL, watcher.cancel.is_some_and(|cancel| cancel.call_ns <= at_ns)),
            (REQUESTED_PROGRESS, arrival.response.watch_id == EVERY_WATCHER),
            (EARLIER_PROGRESS, answers_earlier_request(requests.records, watcher, arrival.record)),
        ];
        tags.into_iter().filter(|(_, applies)| *applies).map(|(tag, _)| tag.to_owned()).collect()
    };
    watcher.arrivals.iter().filter(|arrival| is_cited(arrival.record)).map(describe).collect()
}

/// Returns whether `notification` may answer a progress request that was sent before the watcher's create request.
fn answers_earlier_request(
    records: &[Record],
    watcher: &Watcher<'_>,
    notification: &Record,
) -> bool {
    let stream = StreamRef { stream: watcher.request.stream };
    let is_answer = |record: &&Record| {
        record.request == Request::WatchResponse(stream)
            && matches!(&record.response, Some(Response::Watch(response))
                if response.watch_id == EVERY_WATCHER && is_progress(response))
    };
    let before = |id: u64| records.iter().filter(move |record| record.id < id);
    let asked =
        before(watcher.create.id).filter(|record| record.request == Request::WatchProgress(stream));
    is_answer(&notification) && asked.count() > before(notification.id).filter(is_answer).count()
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{
        OnStream, WatchCancelRequest, WatchCreateRequest, WatchResponse,
    };
    use mettle_reports::verdict::Status;

    use super::*;

    /// Returns the tags of a notification that arrives at `at_ms`, after `script`: create, created, progress or cancel.
    fn tags_after(script: &[&str], at_ms: u64) -> String {
        let on = |id, at_ns| OnStream { id, process: 1, member: 1, at_ns, stream: 1 };
        let notification = WatchResponse { watch_id: EVERY_WATCHER, ..WatchResponse::default() };
        let mut cited = vec![script.len() as u64];
        let mut record = |(id, step): (u64, &&str)| {
            let sent = |request| Record::sent(id, 1, 1, id, request);
            match *step {
                "create" => {
                    cited.push(id);
                    sent(Request::WatchCreate(WatchCreateRequest {
                        stream: 1,
                        ..Default::default()
                    }))
                }
                "progress" => sent(Request::WatchProgress(StreamRef { stream: 1 })),
                "cancel" => {
                    sent(Request::WatchCancel(WatchCancelRequest { stream: 1, watch_id: 0 }))
                }
                "created" => {
                    let created = WatchResponse { created: true, ..WatchResponse::default() };
                    Record::watch_response(on(id, id), created)
                }
                _ => Record::watch_response(on(id, id), notification.clone()),
            }
        };
        let mut records: Vec<Record> = (0..).zip(script).map(&mut record).collect();
        records.push(Record::watch_response(on(cited[0], at_ms * MILLISECOND), notification));
        let finding = Finding { records: cited, ..Finding::new(Status::Broken, "", String::new()) };
        let requests = Requests { records: &records, ..Requests::default() };
        let mut tags = tags(requests, &finding).remove(0);
        assert!(tags.remove(REQUESTED_PROGRESS));
        Vec::from_iter(tags).join(" ")
    }

    #[test]
    fn each_tag_has_a_case_just_outside() {
        assert_eq!(tags_after(&["create", "created"], 50), AT_CREATION);
        assert_eq!(tags_after(&["create", "created"], 51), "");
        assert_eq!(tags_after(&["create", "created", "cancel"], 99), AFTER_CANCEL);
        assert_eq!(tags_after(&["progress", "create", "created"], 99), EARLIER_PROGRESS);
        assert_eq!(tags_after(&["create", "progress", "created"], 99), "");
        assert_eq!(tags_after(&["progress", "create", "notification", "created"], 99), "");
    }
}
