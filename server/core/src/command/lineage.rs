//! Identifies the history that a log belongs to, to detect forked clusters.
//!
//! Raft identifies an entry by index and term. After a snapshot restore, a restart from a stale copy of the data, or
//! `--force-new-cluster`, two leaders may use the same term for different entries. So each leader begins its term with
//! a *marker*: an entry with a random nonce and the nonces of earlier leaders.
//!
//! A marker is a [`Body::Publish`] for a reserved member id, so earlier releases apply and store it unchanged. Only
//! one that skips revisions is a [`Body::NewHistory`].

use std::collections::BTreeMap;
use std::fmt::Write as _;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Attributes, Body, Command, Header, ProposalId, RevisionSkip};
use crate::identity::BootId;
use crate::planted;

/// Maximum number of terms in a lineage. The first term and the most recent ones are kept.
const TENURES_MAX: usize = 24;
/// The low bits of a forced term's nonce if the log's first marker was not known to be committed, so that the other
/// members may have replaced it. It is in the nonce because earlier releases must store and forward it.
const UNCOMMITTED_ROOT: u64 = 0xa5_5a_a5;
const TAG_MASK: u64 = 0xff_ff_ff;

/// One leader's term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderTerm {
    /// The term.
    pub term: u64,
    /// The log index of the term's marker entry.
    pub index: u64,
    /// A random number chosen by the leader.
    pub nonce: u64,
    /// Whether `--force-new-cluster` started this term.
    pub is_forced: bool,
}

/// The identity of a log's history: its initial store and its leaders since then.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// A digest of the restored snapshot, [`Lineage::EMPTY`], or 0 if an earlier release created the log.
    pub origin: u64,
    /// Leader terms in ascending order. Leaders that ran an earlier release wrote no marker and are absent.
    pub tenures: Vec<LeaderTerm>,
    /// Terms up to this one may have been dropped from `tenures`.
    pub forgotten: u64,
}

impl Lineage {
    /// The reserved member id under which markers are proposed and published.
    pub const SLOT: u64 = u64::MAX;
    /// The `origin` of a cluster that started with an empty store.
    pub const EMPTY: u64 = 1;

    /// Extracts the lineage of the last applied marker from the published member attributes.
    pub fn among(published: &BTreeMap<u64, Attributes>) -> Option<Lineage> {
        Lineage::parse(published.get(&Lineage::SLOT)?)
    }

    /// Returns the lineage in an encoded command, if the command is a marker.
    pub(crate) fn in_command(image: &[u8]) -> Option<Lineage> {
        Command::id(image).filter(|id| id.member == Lineage::SLOT)?;
        match Command::decode(image).ok()?.body {
            Body::Publish(attributes) | Body::NewHistory(attributes, _) => {
                Lineage::parse(&attributes)
            }
            _ => None,
        }
    }

    fn parse(attributes: &Attributes) -> Option<Lineage> {
        let byte = |hex: &[u8]| u8::from_str_radix(str::from_utf8(hex).ok()?, 16).ok();
        let bytes: Option<Vec<u8>> = attributes.name.as_bytes().chunks(2).map(byte).collect();
        postcard::from_bytes(&bytes?).ok()
    }

    /// Appends a leader term and returns its encoded marker command. With a `skip`, the marker also moves the revision.
    pub fn begin(&mut self, tenure: LeaderTerm, skip: Option<RevisionSkip>) -> Bytes {
        if self.tenures.len() == TENURES_MAX {
            self.forgotten = self.tenures.remove(1).term;
        }
        self.tenures.push(tenure);
        let id = ProposalId { member: Lineage::SLOT, boot: tenure.term, sequence: 1 };
        let marker = self.attributes(tenure.term);
        let skip = if planted!("new_history_reuses_revisions") { None } else { skip };
        let body = match skip {
            Some(skip) => Body::NewHistory(marker, skip),
            None => Body::Publish(marker),
        };
        Command { header: Header::of(id), body }.encode()
    }

    /// Like [`Lineage::begin`], for `--force-new-cluster` on a log that is committed up to `commit`.
    pub fn force(
        &mut self,
        term: u64,
        index: u64,
        nonce: u64,
        commit: u64,
        skip: Option<RevisionSkip>,
    ) -> Bytes {
        let is_uncommitted = self.tenures.first().is_some_and(|root| root.index > commit);
        let is_uncommitted =
            if planted!("force_trusts_uncommitted_marker") { false } else { is_uncommitted };
        let nonce = if is_uncommitted { (nonce & !TAG_MASK) | UNCOMMITTED_ROOT } else { nonce };
        self.begin(LeaderTerm { term, index, nonce, is_forced: true }, skip)
    }

    /// Returns the attributes that store this lineage. Those of a later `term` replace them.
    pub(crate) fn attributes(&self, term: u64) -> Attributes {
        let mut name = String::new();
        for byte in postcard::to_stdvec(self).expect("a lineage always serializes") {
            write!(name, "{byte:02x}").expect("writing to a String cannot fail");
        }
        let life = BootId { incarnation: 1, boot: term };
        Attributes { member: Lineage::SLOT, name, client_urls: Vec::new(), life }
    }

    /// Returns whether the marker of `tenure` is definitely not in this log.
    pub fn lacks(&self, tenure: &LeaderTerm) -> bool {
        tenure.term > self.forgotten && !self.tenures.contains(tenure)
    }

    /// Returns whether the log started from a restored snapshot.
    pub fn is_restored(&self) -> bool {
        self.origin > Lineage::EMPTY
    }

    /// Returns whether `--force-new-cluster` forked this history from `other`.
    pub fn was_forced_from(&self, other: &Lineage) -> bool {
        // A member that was forced before its first commit may have no term in common with its peers.
        let is_early = |it: &LeaderTerm| it.is_forced && (it.nonce & TAG_MASK) == UNCOMMITTED_ROOT;
        let shares_root = other.tenures.first().is_none_or(|root| {
            self.tenures.first().is_some_and(|own| own == root || own.is_forced)
                || self.tenures.iter().any(is_early)
        });
        if planted!("early_force_leaves_two_clusters")
            && self.tenures.first().is_some_and(|own| own.is_forced)
        {
            return false;
        }
        shares_root
            && !self.began_otherwise(other)
            && self.tenures.iter().any(|tenure| tenure.is_forced && other.lacks(tenure))
    }

    /// Returns whether the two logs are known to have started from different stores.
    pub(crate) fn began_otherwise(&self, other: &Lineage) -> bool {
        self.origin != 0 && other.origin != 0 && self.origin != other.origin
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::tests::put;

    #[test]
    fn a_marker_carries_the_first_term_and_the_latest_ones() {
        let tenure = |term| LeaderTerm { term, index: 10 * term, nonce: !term, is_forced: false };
        let mut lineage = Lineage::default();
        let markers: Vec<_> = (1..=40).map(|term| lineage.begin(tenure(term), None)).collect();
        assert_eq!(Lineage::in_command(&markers[39]).as_ref(), Some(&lineage));
        assert_eq!((lineage.tenures.len(), lineage.tenures[0]), (TENURES_MAX, tenure(1)));
        assert!(!lineage.lacks(&tenure(2)) && !lineage.lacks(&tenure(40)));
        assert!(lineage.lacks(&LeaderTerm { nonce: 0, ..tenure(40) }));
    }

    #[test]
    fn a_member_forced_before_its_first_leader_overrides_its_peers() {
        let restored = Lineage { origin: 99, ..Lineage::default() };
        let forced = Lineage::in_command(&restored.clone().force(2, 2, 77, 1, None)).unwrap();
        let mut left_out = restored.clone();
        left_out.begin(LeaderTerm { term: 2, index: 2, nonce: 5, is_forced: false }, None);
        assert!(forced.was_forced_from(&restored) && forced.was_forced_from(&left_out));
        assert!(!left_out.was_forced_from(&forced));
    }

    #[test]
    fn only_a_committed_first_term_separates_a_forced_member_from_its_peers() {
        let led_in = |term| Lineage {
            origin: 99,
            tenures: vec![LeaderTerm { term, index: 3, nonce: term, is_forced: false }],
            forgotten: 0,
        };
        for (commit, is_related) in [(2, true), (3, false)] {
            let forced = Lineage::in_command(&led_in(3).force(4, 5, 77, commit, None)).unwrap();
            assert!(forced.was_forced_from(&led_in(3)) && !forced.was_forced_from(&forced));
            assert_eq!(forced.was_forced_from(&led_in(2)), is_related);
            assert_eq!(forced.was_forced_from(&led_in(4)), is_related);
            assert!(!forced.was_forced_from(&Lineage { origin: 98, ..led_in(4) }));
        }
    }

    #[test]
    fn only_a_lineage_published_under_the_reserved_id_is_a_marker() {
        let lineage = Lineage { origin: 99, ..Lineage::default() };
        let named = |name: &str| Attributes { name: name.to_owned(), ..lineage.attributes(1) };
        for (member, body, expected) in [
            (Lineage::SLOT, Body::Publish(lineage.attributes(1)), Some(&lineage)),
            // A member's name may happen to be a valid encoding.
            (7, Body::Publish(Attributes { member: 7, ..lineage.attributes(1) }), None),
            (Lineage::SLOT, Body::Publish(named("not hexadecimal")), None),
            (Lineage::SLOT, Body::Publish(named("63")), None),
            (Lineage::SLOT, Body::Put(put("k", "v")), None),
        ] {
            let header = Header::of(ProposalId { member, boot: 1, sequence: 1 });
            let image = Command { header, body }.encode();
            assert_eq!(Lineage::in_command(&image).as_ref(), expected, "{image:?}");
        }
        assert_eq!(Lineage::in_command(&[]), None);
    }
}
