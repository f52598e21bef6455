//! Names the history that a log belongs to.
//!
//! Raft identifies an entry by index and term. After a restore, an old copy or a forced new cluster, two leaders may
//! use the same term for different entries. So each leader begins its term with a *marker*: an entry with a random
//! number, and the numbers of the leaders before it.
//!
//! A marker is a [`Body::Publish`] of a reserved member id. Earlier releases apply and store it like any other.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Attributes, Body, Command, Header, ProposalId};
use crate::identity::Life;

/// A lineage lists at most this many terms: the first one, and the latest ones.
const TENURES_MAX: usize = 24;

/// One leader's term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenure {
    /// The term.
    pub term: u64,
    /// The index of its marker.
    pub index: u64,
    /// Drawn by the leader.
    pub nonce: u64,
    /// `--force-new-cluster` began it.
    pub is_forced: bool,
}

/// The store that a log began with, and its leaders since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// A digest of the restored snapshot, [`Lineage::EMPTY`], or 0 if an earlier release began the log.
    pub origin: u64,
    /// In order. Leaders of earlier releases write no marker.
    pub tenures: Vec<Tenure>,
    /// Terms up to this one may have been dropped from the list.
    pub forgotten: u64,
}

impl Lineage {
    /// The member id under which markers are proposed and published.
    pub const SLOT: u64 = u64::MAX;
    /// The origin of a cluster that began without keys.
    pub const EMPTY: u64 = 1;

    /// The lineage of the last marker that a state has applied.
    pub fn among(published: &BTreeMap<u64, Attributes>) -> Option<Lineage> {
        Lineage::parse(published.get(&Lineage::SLOT)?)
    }

    /// The lineage in a command, if the command is a marker.
    pub fn in_command(image: &[u8]) -> Option<Lineage> {
        Command::id(image).filter(|id| id.member == Lineage::SLOT)?;
        match Command::decode(image).ok()?.body {
            Body::Publish(attributes) => Lineage::parse(&attributes),
            _ => None,
        }
    }

    fn parse(attributes: &Attributes) -> Option<Lineage> {
        let byte = |hex: &[u8]| u8::from_str_radix(str::from_utf8(hex).ok()?, 16).ok();
        let bytes: Option<Vec<u8>> = attributes.name.as_bytes().chunks(2).map(byte).collect();
        postcard::from_bytes(&bytes?).ok()
    }

    /// Adds a term, and returns its marker.
    pub fn begin(&mut self, tenure: Tenure) -> Bytes {
        if self.tenures.len() == TENURES_MAX {
            self.forgotten = self.tenures.remove(1).term;
        }
        self.tenures.push(tenure);
        let mut name = String::new();
        for byte in postcard::to_stdvec(self).expect("a lineage is plain numbers") {
            write!(name, "{byte:02x}").expect("a string takes any text");
        }
        let life = Life { incarnation: 1, boot: tenure.term };
        let attributes = Attributes { member: Lineage::SLOT, name, client_urls: Vec::new(), life };
        let id = ProposalId { member: Lineage::SLOT, boot: tenure.term, sequence: 1 };
        Command { header: Header::of(id), body: Body::Publish(attributes) }.encode()
    }

    /// Whether the log certainly does not have this marker.
    pub fn lacks(&self, tenure: &Tenure) -> bool {
        tenure.term > self.forgotten && !self.tenures.contains(tenure)
    }

    /// Whether the log began with a snapshot.
    pub fn is_restored(&self) -> bool {
        self.origin > Lineage::EMPTY
    }

    /// Whether `--force-new-cluster` made this history out of the other one.
    pub fn was_forced_from(&self, other: &Lineage) -> bool {
        let shares_root =
            other.tenures.first().is_none_or(|root| self.tenures.first() == Some(root));
        shares_root
            && !self.began_otherwise(other)
            && self.tenures.iter().any(|tenure| tenure.is_forced && other.lacks(tenure))
    }

    /// Whether the two logs began with different stores.
    pub fn began_otherwise(&self, other: &Lineage) -> bool {
        self.origin != 0 && other.origin != 0 && self.origin != other.origin
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_carries_the_first_term_and_the_latest_ones() {
        let tenure = |term| Tenure { term, index: 10 * term, nonce: !term, is_forced: false };
        let mut lineage = Lineage::default();
        let markers: Vec<_> = (1..=40).map(|term| lineage.begin(tenure(term))).collect();
        assert_eq!(Lineage::in_command(&markers[39]).as_ref(), Some(&lineage));
        assert_eq!((lineage.tenures.len(), lineage.tenures[0]), (TENURES_MAX, tenure(1)));
        assert!(!lineage.lacks(&tenure(2)) && !lineage.lacks(&tenure(40)));
        assert!(lineage.lacks(&Tenure { nonce: 0, ..tenure(40) }));
    }
}
