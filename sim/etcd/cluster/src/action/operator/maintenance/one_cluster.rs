//! Checks that two clusters serve under one id only where the manual says that they can.

use std::collections::{BTreeMap, BTreeSet};

use mettle_excuses::table::SPLIT_CLUSTER;
use mettle_observe::model::{Impairment, Model};
use mettle_scenarios::checks::ONE_CLUSTER;
use mettle_world::member::Member;

use super::Maintainer;
use super::members::list_at;

/// What a serving member says of its cluster.
struct View {
    member: Member,
    cluster_id: u64,
    /// The machines that it lists at the URLs at which they listen.
    listed: BTreeSet<Member>,
    size: usize,
}

impl Maintainer {
    /// Compares the members that serve after the last fault. `serving` has their cluster ids.
    pub(super) async fn check_one_cluster(&self, serving: &BTreeMap<Member, u64>) {
        let mut views = Vec::new();
        for (&member, &cluster_id) in serving {
            let Some(mut listed) = list_at(&self.run, &self.operator.client, member).await else {
                continue;
            };
            let size = listed.len();
            listed.retain(|it, entry| {
                *it == member || entry.url == self.operator.flags(*it).peer_url
            });
            views.push(View { member, cluster_id, listed: listed.into_keys().collect(), size });
        }
        self.run.count_case(ONE_CLUSTER);
        if let Some((pair, reason)) = find_split(self.model(), &views, self.now_ns()) {
            self.run.violate(ONE_CLUSTER, pair, reason);
        }
    }
}

fn find_split(model: &Model, views: &[View], now_ns: u64) -> Option<([Member; 2], String)> {
    let is_by_operator = |view: &View| {
        let kinds = [Impairment::Displaced];
        let is_excused = |it: &Member| {
            model.excuses_rule(&SPLIT_CLUSTER, &kinds, (*it, now_ns..=now_ns), ONE_CLUSTER)
        };
        view.listed.iter().any(is_excused)
    };
    let mut pairs = views.iter().flat_map(|one| views.iter().map(move |other| (one, other)));
    pairs.find_map(|(one, other)| {
        let (first, second) = (one.member, other.member);
        let reason = if one.cluster_id != other.cluster_id || one.listed.contains(&second) {
            None
        } else if one.size == 1 && other.listed.contains(&first) {
            Some(format!(
                "{first} serves as a single-member cluster, while {second} serves a cluster with the same id that \
                 lists {first} as a member"
            ))
        } else {
            let is_apart = one.size != other.size || one.listed.is_disjoint(&other.listed);
            (is_apart && !is_by_operator(one) && !is_by_operator(other)).then(|| {
                format!("{first} and {second} serve two clusters with the same id, and no operator action made either") }) };
Some(([first, second], reason?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(member: u32, cluster_id: u64, listed: &[u32]) -> View {
        let (size, listed) = (listed.len(), listed.iter().copied().map(Member::of).collect());
        View { member: Member::of(member), cluster_id, listed, size }
    }

    #[test]
    fn only_the_operator_may_split_a_cluster() {
        let model = Model::default();
        let is_split = |views: [View; 2]| find_split(&model, &views, 10).is_some();
        assert!(!is_split([view(1, 7, &[1, 2]), view(2, 7, &[1, 2])]));
        assert!(!is_split([view(1, 7, &[1]), view(2, 8, &[1, 2])]));
        model.impair(Member::of(3), Impairment::Displaced, 5);
        assert!(is_split([view(1, 7, &[1]), view(2, 7, &[2])]), "only m3 was changed");
        assert!(is_split([view(3, 7, &[3]), view(2, 7, &[2, 3])]), "m3 must notice m2");
        assert!(!is_split([view(3, 7, &[3]), view(2, 7, &[2])]));
        assert_eq!(model.excuses().of(&SPLIT_CLUSTER), 2);
    }
}
