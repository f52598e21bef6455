//! etcd renews a lease without a quorum, and does not promise that a renewal by a replaced leader holds (etcd #13915).

use mettle_checker::history::{Record, Request, RpcError};
use mettle_excuses::table::STALE_RENEWAL;
use mettle_observe::model::Model;

use crate::excuse::deviation;

/// Makes the outcome of a renewal unknown if an earlier response has a higher term.
///
/// Terms are compared only within an epoch, because a restore resets them.
pub(super) fn make_unknown(records: &mut [Record], epochs_ns: &[u64], model: &Model) {
    let term = |it: &Record| Some((it.return_ns?, it.response.as_ref()?.header()?.raft_term));
    let terms: Vec<_> = records.iter().filter_map(term).collect();
    let mut process = records.iter().map(|it| it.process).max().unwrap_or(0);
    for record in records.iter_mut().filter(|it| matches!(it.request, Request::LeaseKeepAlive(_))) {
        let Some((return_ns, own)) = term(record).filter(|(_, term)| *term > 0) else { continue };
        let from_ns = epochs_ns.iter().copied().filter(|ns| *ns <= return_ns).max().unwrap_or(0);
        if terms.iter().any(|(ns, term)| *term > own && (from_ns..=return_ns).contains(ns))
            && deviation(model, &STALE_RENEWAL, "renewal in a term that had ended")
        {
            let message = format!("acknowledged in term {own}, which had ended");
            let error = RpcError { code: "Unknown".into(), message };
            // A process makes no call after an unknown outcome.
            process += 1;
            *record = Record { process, ..record.clone() }.unknown(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{
        Header, LeaseKeepAliveResponse, LeaseRequest, Outcome, Response,
    };

    use super::*;

    #[test]
    fn only_a_renewal_after_a_higher_term_of_its_epoch_is_unknown() {
        let mut records = [(10, 2), (20, 3), (30, 2), (40, 3), (60, 2)].map(|(ns, raft_term)| {
            let header = Header { raft_term, ..Header::default() };
            Record::called(ns, 1, 1, ns - 1, Request::LeaseKeepAlive(LeaseRequest { id: 7 })).ok(
                ns,
                Response::LeaseKeepAlive(LeaseKeepAliveResponse {
                    header: Some(header),
                    id: 7,
                    ttl: 5,
                }),
            )
        });
        let model = Model::default();
        make_unknown(&mut records, &[0, 50], &model);
        assert!(
            records.iter().all(|it| it.outcome == Outcome::Ok),
            "the server is not known to be etcd"
        );
        crate::excuse::Versions::report(&model, mettle_world::member::Member::first(), "3.5.30", 0);
        make_unknown(&mut records, &[0, 50], &model);
        assert_eq!(model.excuses().of(&STALE_RENEWAL), 1);
        assert_eq!(
            records.map(|it| it.outcome == Outcome::Unknown),
            [false, false, true, false, false]
        );
    }
}
