//! The cluster model's access to the run's impairments.

use std::ops::Range;

use mettle_plans::impairment::Impairment;
use mettle_world::member::Member;

use super::Model;

impl Model {
    /// Records an impairment that lasts until [`Model::restore`].
    pub fn impair(&self, member: Member, what: Impairment, now_ns: u64) {
        self.state().impairments.impair(member, what, now_ns);
    }

    /// Ends one impairment of this kind, if the member has any. Overlapping ones continue.
    pub fn restore(&self, member: Member, what: Impairment, at_ns: u64) {
        self.state().impairments.restore(member, what, at_ns);
    }

    /// Returns whether a member has had one of these impairments after `since_ns`.
    pub fn is_impaired(&self, member: Member, kinds: &[Impairment], since_ns: u64) -> bool {
        self.state().impairments.is_impaired(member, kinds, since_ns)
    }

    /// Like [`Model::is_impaired`], for any member.
    pub fn is_any_impaired(&self, kinds: &[Impairment], since_ns: u64) -> bool {
        self.state().impairments.is_any_impaired(kinds, since_ns)
    }

    /// Records that a fast clock gains up to this much time (ns).
    pub fn add_clock_gain(&self, gain_ns: u64) {
        self.state().clock_gain_ns += gain_ns;
    }

    pub fn clock_gain_ns(&self) -> u64 {
        self.state().clock_gain_ns
    }

    /// Begins or ends an impairment that does not overlap with itself.
    pub fn set_impaired(&self, member: Member, what: Impairment, is_on: bool, now_ns: u64) {
        self.state().impairments.set_impaired(member, what, is_on, now_ns);
    }

    /// Returns every period of an impairment, in the order in which they were recorded.
    pub fn periods(&self, what: Impairment) -> Vec<(Member, Range<u64>)> {
        self.state().impairments.periods(what)
    }
}
