//! Invariant checks for [`Replay`], enabled by debug assertions.

use super::{ChoicePoint, Replay};

impl Replay<'_, '_> {
    /// Called after each applied revision. Runs the cheap checks every time, and the full check on calls
    /// 1, 2, 4, 8, and so on.
    pub(super) fn applied(&mut self) {
        if cfg!(debug_assertions) {
            self.applied += 1;
            self.check_step();
            if self.applied.is_power_of_two() {
                self.check_invariants();
            }
        }
    }

    /// Asserts the invariants of the store's revision and the last choice point.
    fn check_step(&self) {
        let (base, top, at) = (self.ops.base, self.top, self.store.revision());
        assert!(base < at && at <= top, "store revision {at} is outside {base}..={top}");
        let Some(own) = self.choice_points.len().checked_sub(1) else { return };
        let point = &self.choice_points[own];
        let hole = point.hole;
        assert!(
            hole <= at,
            "revision {hole} has a choice point, but the store is only at revision {at}"
        );
        let before = own.checked_sub(1).map(|before| self.choice_points[before].hole);
        assert!(
            before < Some(hole),
            "choice points out of order: revision {hole} follows {before:?}"
        );
        self.check_choice(own, point);
    }

    fn check_choice(&self, own: usize, point: &ChoicePoint) {
        let hole = point.hole;
        let tried = point.next.checked_sub(1).and_then(|last| point.pool.get(last)).copied();
        assert!(tried.is_some(), "no candidate was tried for revision {hole}");
        assert_eq!(
            point.chosen, tried,
            "the write chosen for revision {hole} is not the last one tried"
        );
        let user = point.chosen.and_then(|number| self.used[number as usize]);
        assert_eq!(
            user,
            Some(own),
            "the write chosen for revision {hole} is not marked as used by it"
        );
        let last = point.conflicts.last().copied();
        assert!(
            last < Some(own),
            "the conflict set of choice point {own} contains non-earlier {last:?}"
        );
    }

    /// Asserts all invariants.
    pub(super) fn check_invariants(&self) {
        self.check_step();
        for (own, point) in self.choice_points.iter().enumerate() {
            self.check_choice(own, point);
            let answered = self.ops.mutator(point.hole);
            assert_eq!(answered, None, "acknowledged revision {} has a choice point", point.hole);
        }
        for pair in self.choice_points.windows(2) {
            let (before, hole) = (pair[0].hole, pair[1].hole);
            assert!(before < hole, "choice points out of order: revision {hole} follows {before}");
        }
        let users = self.used.iter().flatten().count();
        assert_eq!(
            users,
            self.choice_points.len(),
            "used writes and choice points differ in number"
        );
        let held: u64 = self.choice_points.iter().map(ChoicePoint::bytes).sum();
        assert_eq!(self.held, held, "tracked bytes differ from the size of the choice points");
        let mut bounds = self.called_by.windows(2);
        assert!(bounds.all(|pair| pair[0] <= pair[1]), "call time bounds are not sorted");
        self.check_claims();
        self.check_demand();
    }

    fn check_claims(&self) {
        let reservations = &self.indeterminate.reservations;
        let chosen = self.choice_points.iter().map(|point| point.chosen);
        let claims = chosen.enumerate().filter_map(|(own, number)| {
            let writer = reservations.of(number?)?;
            Some((writer, own))
        });
        let claims: Vec<_> = claims.collect();
        assert_eq!(
            self.claims, claims,
            "`claims` differs from the reserved writes that were chosen"
        );
    }

    fn check_demand(&self) {
        let Some(demand) = &self.demand else { return };
        let mut served = vec![0; demand.jobs.len()];
        for place in self.choice_points.iter().flat_map(|point| &point.fulfilled) {
            served[*place as usize] += 1;
        }
        for (job, served) in demand.jobs.iter().zip(served) {
            let done = job.need.count - job.left;
            assert_eq!(done, served, "the job due by revision {} has a wrong count", job.need.by);
        }
        let due = demand.jobs.windows(2).all(|pair| pair[0].need.by <= pair[1].need.by);
        assert!(due, "jobs are not sorted by deadline");
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Demand, Input};
    use super::*;
    use crate::budget::Budget;
    use crate::history::{
        Header, History, Origin, PutRequest, PutResponse, Record, Request, Response,
    };
    use crate::linearizability::CheckedRange;
    use crate::linearizability::follow_support::ambiguity::Writer;
    use crate::linearizability::indeterminate::IndeterminateWrites;
    use crate::linearizability::key_timeline::Need;
    use crate::linearizability::ops::Ops;
    use crate::linearizability::replay::demand::Job;
    use crate::linearizability::response_evidence::{EvidenceSource, ResponseEvidence};
    use crate::model::Store;

    fn put(id: u64, key: &str, revision: Option<i64>) -> Record {
        let request = PutRequest { key: key.into(), value: "1".into(), ..PutRequest::default() };
        let record = Record::called(id, id, 1, id, Request::Put(request));
        let Some(revision) = revision else { return record };
        let header = Some(Header { revision, ..Header::default() });
        record.ok(100 + id, Response::Put(PutResponse { header, prev_kv: None }))
    }

    /// Applies `change` to a replay where revisions 2 and 5 are acknowledged and indeterminate puts fill 3 and 4.
    fn broken(change: impl FnOnce(&mut Replay<'_, '_>)) {
        let records = vec![
            put(1, "a", Some(2)),
            put(2, "b", None),
            put(3, "c", None),
            put(4, "d", None),
            put(5, "e", Some(5)),
        ];
        let history = History { origin: Origin::default(), records };
        let ops = Ops::new(&history, &[], &CheckedRange::whole(1)).expect("the history is valid");
        let indeterminate = IndeterminateWrites::new(&ops);
        let answer_evidence =
            ResponseEvidence::new(&ops, &indeterminate, EvidenceSource::Linearizable);
        let input = Input {
            ops: &ops,
            indeterminate: &indeterminate,
            answer_evidence: &answer_evidence,
            watch_evidence: None,
        };
        let budget = Budget::from(1_000);
        let mut replay = Replay::new(input, Store::default(), budget);
        assert!(replay.apply_acknowledged(2).is_ok());
        for hole in [3, 4] {
            replay.open_choice_point(hole);
            assert!(replay.try_next().is_ok());
        }
        replay.check_invariants();
        change(&mut replay);
        replay.check_invariants();
    }

    #[test]
    fn invariants_hold_after_acknowledged_write() {
        broken(|replay| assert!(replay.apply_acknowledged(5).is_ok()));
    }

    #[test]
    #[should_panic(expected = "store revision 1 is outside 1..=5")]
    fn detects_store_at_base_revision() {
        broken(|replay| replay.store.undo_to(1));
    }

    #[test]
    #[should_panic(expected = "revision 4 has a choice point, but the store is only at revision 3")]
    fn detects_store_behind_choice_point() {
        broken(|replay| replay.store.undo_to(3));
    }

    #[test]
    #[should_panic(expected = "choice points out of order: revision 3 follows Some(4)")]
    fn detects_unsorted_choice_points() {
        broken(|replay| replay.choice_points.swap(0, 1));
    }

    #[test]
    #[should_panic(expected = "no candidate was tried for revision 3")]
    fn detects_choice_point_without_attempt() {
        broken(|replay| replay.choice_points[0].next = 0);
    }

    #[test]
    #[should_panic(expected = "the write chosen for revision 4 is not the last one tried")]
    fn detects_untried_choice() {
        broken(|replay| replay.choice_points[1].chosen = None);
    }

    #[test]
    #[should_panic(expected = "the write chosen for revision 3 is not marked as used")]
    fn detects_choice_not_marked_used() {
        broken(|replay| {
            let chosen = replay.choice_points[0].chosen.expect("a write was chosen");
            replay.used[chosen as usize] = None;
        });
    }

    #[test]
    #[should_panic(expected = "choice point 0 contains non-earlier Some(1)")]
    fn detects_conflict_with_later_choice() {
        broken(|replay| {
            let point = &mut replay.choice_points[0];
            point.conflicts.insert(1);
        });
    }

    #[test]
    #[should_panic(expected = "acknowledged revision 2 has a choice point")]
    fn detects_choice_at_acknowledged_revision() {
        broken(|replay| replay.choice_points[0].hole = 2);
    }

    #[test]
    #[should_panic(expected = "used writes and choice points differ in number")]
    fn detects_used_write_without_choice() {
        broken(|replay| {
            let free = replay.used.iter().position(Option::is_none).expect("one put is unused");
            replay.used[free] = Some(1);
        });
    }

    #[test]
    #[should_panic(expected = "tracked bytes differ from the size of the choice points")]
    fn detects_wrong_byte_count() {
        broken(|replay| replay.held += 1);
    }

    #[test]
    #[should_panic(expected = "call time bounds are not sorted")]
    fn detects_unsorted_call_bounds() {
        broken(|replay| replay.called_by[0] = u64::MAX);
    }

    #[test]
    #[should_panic(expected = "`claims` differs from the reserved writes")]
    fn detects_claim_without_choice() {
        broken(|replay| replay.claims.push((Writer::End(7), 0)));
    }

    fn demanding(by: [i64; 2], left: i64) -> Demand {
        let job = |by| {
            let need = Need { after: 1, by, count: 1 };
            Job { key: 0, deletion: false, need, left }
        };
        Demand { jobs: by.map(job).into(), of_key: Vec::new(), holes: vec![3, 4], in_time: vec![] }
    }

    #[test]
    #[should_panic(expected = "the job due by revision 3 has a wrong count")]
    fn detects_wrong_job_count() {
        broken(|replay| replay.demand = Some(demanding([3, 4], 0)));
    }

    #[test]
    #[should_panic(expected = "jobs are not sorted by deadline")]
    fn detects_unsorted_jobs() {
        broken(|replay| replay.demand = Some(demanding([4, 3], 1)));
    }
}
