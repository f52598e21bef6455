//! Checks monotonic reads: on a single connection, the revision never decreases.
//!
//! For a serializable read, etcd promises only a consistent revision, which may be stale. But a running member never
//! rolls back an applied entry, it responds only after applying, and a connection belongs to one incarnation of one
//! member. So a serializable read never returns a lower revision than a response that completed on the same
//! connection before the read was called. Etcd does not document this guarantee, but every released version provides
//! it, and clients that read their own writes on one connection rely on it.
//!
//! A client that reconnects is exempt, even on the same member: a restarted member may be behind its pre-crash
//! revision until it catches up from its peers. So only operations with a recorded `connection` are checked;
//! process and member alone are not enough. The exception is a server that catches up before it serves.

use std::collections::BTreeMap;

use crate::display;
use crate::history::{Outcome, Record, Request, Response, is_local};
use crate::verdict::{Check, Verdict, Violation};

/// The checker's name.
pub(crate) const SESSION: &str = "session";

/// Checks, for each connection, that no serializable read returns a lower revision than an earlier response. If
/// `spans_restarts`, all connections to a member count as one.
pub(crate) fn sessions(records: &[Record], spans_restarts: bool) -> Check {
    let mut connections: BTreeMap<(u64, u64), Vec<(&Record, i64)>> = BTreeMap::new();
    for record in records {
        let operation = record.request.op().is_operation() && record.outcome == Outcome::Ok;
        if record.connection == 0 || !operation {
            continue;
        }
        if let Some(header) = record.response.as_ref().and_then(Response::header) {
            // Member 0 is a proxy or a library, which may change between members.
            let connection =
                if spans_restarts && record.member != 0 { 0 } else { record.connection };
            let own = connections.entry((connection, record.member)).or_default();
            own.push((record, header.revision));
        }
    }
    let mut examined = 0;
    let mut verdict = Verdict::Legal;
    for answers in connections.values() {
        examined += answers.iter().filter(|(record, _)| is_local(&record.request)).count() as u64;
        if verdict == Verdict::Legal
            && let Some(violation) = goes_back(answers)
        {
            verdict = Verdict::Broken(violation);
        }
    }
    Check { name: SESSION, verdict, examined }
}

fn goes_back(answers: &[(&Record, i64)]) -> Option<Violation> {
    let mut calls: Vec<_> = answers.iter().collect();
    calls.sort_by_key(|(record, _)| record.call_ns);
    // Compaction responses count too: their header revision is also read before the response is sent.
    let mut returns: Vec<_> = answers.iter().collect();
    returns.sort_by_key(|(record, _)| record.return_ns);
    let mut returned = returns.into_iter().peekable();
    let mut highest: Option<&(&Record, i64)> = None;
    for later in calls {
        let call = Some(later.0.call_ns);
        while let Some(before) = returned.next_if(|(record, _)| record.return_ns < call) {
            if highest.is_none_or(|highest| highest.1 < before.1) {
                highest = Some(before);
            }
        }
        let Some(earlier) = highest.filter(|earlier| earlier.1 > later.1) else { continue };
        if !is_local(&later.0.request) {
            continue; // The linearizability check covers all other operations.
        }
        let old = match &later.0.request {
            Request::Txn(_) => "a serializable transaction",
            _ => "a serializable read",
        };
        let gap = later.0.call_ns - earlier.0.return_ns.unwrap_or(later.0.call_ns);
        let by = match later.0.member {
            0 => "the same member".to_owned(),
            member => format!("member {member}"),
        };
        let (place, scope) = if earlier.0.connection == later.0.connection {
            (format!("the same connection ({})", later.0.connection), "connection")
        } else {
            ("another connection".to_owned(), "member, even across a restart")
        };
        let reason = format!(
            "{} began {} after {by} responded to {} on {place} with revision {}, \
             but returned the older revision {}: {old} must not go back in time on one {scope}",
            display::describe(later.0),
            display::duration(gap),
            display::describe(earlier.0),
            earlier.1,
            later.1
        );
        let evidence = vec![later.0.id, earlier.0.id];
        let revision = Some(later.1);
        return Some(Violation { checker: SESSION, anomaly: None, reason, evidence, revision });
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Header, RangeRequest, RangeResponse};

    /// Builds a serializable read of `revision` that is called 10 ns after the previous one returned.
    fn read(id: u64, connection: u64, revision: i64) -> Record {
        let request =
            RangeRequest { key: "a".into(), serializable: true, ..RangeRequest::default() };
        let header = Some(Header { revision, ..Header::default() });
        let answer = RangeResponse { header, ..RangeResponse::default() };
        let mut record = Record::called(id, id, 1, 20 * id, Request::Range(request));
        record.connection = connection;
        record.ok(20 * id + 10, Response::Range(answer))
    }

    #[test]
    fn a_connection_that_goes_forward_is_legal() {
        let check = sessions(&[read(1, 1, 5), read(2, 1, 5), read(3, 1, 9)], false);
        assert_eq!((check.verdict, check.examined), (Verdict::Legal, 3));
    }

    #[test]
    fn a_member_that_catches_up_first_never_goes_back() {
        let (first, mut later) = (read(1, 1, 9), read(2, 2, 8));
        assert!(matches!(
            sessions(&[first.clone(), later.clone()], true).verdict,
            Verdict::Broken(_)
        ));
        later.member = 2;
        assert_eq!(sessions(&[first, later], true).verdict, Verdict::Legal);
    }

    #[test]
    fn a_connection_that_goes_back_is_broken() {
        let check = sessions(&[read(1, 1, 5), read(2, 1, 9), read(3, 1, 8)], false);
        let Verdict::Broken(found) = check.verdict else { panic!("{:?}", check.verdict) };
        assert_eq!((found.checker, found.revision), (SESSION, Some(8)));
        assert_eq!(found.evidence, [3, 2]);
    }

    #[test]
    fn another_connection_may_be_behind() {
        assert_eq!(sessions(&[read(1, 1, 9), read(2, 2, 8)], false).verdict, Verdict::Legal);
    }

    #[test]
    fn unrecorded_connection_is_not_checked() {
        let check = sessions(&[read(1, 0, 9), read(2, 0, 8)], false);
        assert_eq!((check.verdict, check.examined), (Verdict::Legal, 0));
    }

    #[test]
    fn a_read_that_was_called_before_the_other_returned_may_be_behind() {
        let mut later = read(2, 1, 8);
        later.call_ns = 25;
        assert_eq!(sessions(&[read(1, 1, 9), later], false).verdict, Verdict::Legal);
    }
}
