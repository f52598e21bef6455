//! Message fragments for lease violations: a lease's grant, its last renewal, and its earliest legal expiry.

use std::fmt::Write as _;

use super::collect::revision;
use super::lifecycle::{Expiry, Lease, granted};
use crate::display;
use crate::history::{Outcome, Record};

/// Formats a request with its call time: `renewal of lease 7 by c1 at 0.100000 s`.
pub(super) fn asked(record: &Record) -> String {
    format!("{} at {}", display::describe(record), display::time(record.call_ns))
}

/// Formats a record's return time: `completed at 0.120000 s`.
pub(crate) fn at(record: &Record) -> String {
    format!("completed at {}", display::time(record.return_ns.unwrap_or(record.call_ns)))
}

impl<'a> Lease<'a> {
    /// Summarizes the lease's grant, last renewal and earliest legal expiry for a violation message, and returns the
    /// records that the summary cites.
    pub(crate) fn life(&self, tolerance_ns: u64) -> (String, Vec<&'a Record>) {
        let mut told: Vec<&Record> = self.grants.first().copied().into_iter().collect();
        let mut text = match self.grants.first() {
            Some(grant) => granting(grant),
            None => "the history does not contain the lease's grant".to_owned(),
        };
        if let Some(end) = self.revoked() {
            let _ = write!(text, " and revoked by {} ({})", display::who(end.process), at(end));
            told.push(end);
            return (text, told);
        }
        let Some(Expiry { at_ns: end, since: Some(since) }) = self.expires(tolerance_ns) else {
            return (text, told);
        };
        let renewal = self.renewals.iter().find(|(renewal, _)| renewal.id == since.id);
        if let Some((renewal, ttl)) = renewal {
            let (who, when) = (display::who(renewal.process), display::time(renewal.call_ns));
            let _ = write!(text, " and last renewed by {who} for {ttl} s at {when};");
            told.push(renewal);
        } else {
            text += " and never renewed;";
        }
        text += " counting from that call";
        if tolerance_ns > 0 {
            let _ = write!(text, ", minus {} of clock tolerance", display::duration(tolerance_ns));
        }
        let _ = write!(text, ", its earliest legal expiry is {}", display::time(end));
        (text, told)
    }
}

/// Formats a grant: `the lease was granted to c1 for 5 s at 0.100000 s`.
fn granting(grant: &Record) -> String {
    let (who, when) = (display::who(grant.process), display::time(grant.call_ns));
    match (granted(grant), grant.outcome) {
        (0, _) => format!("the lease was granted to {who} at {when} (TTL not recorded)"),
        (ttl, Outcome::Ok) => format!("the lease was granted to {who} for {ttl} s at {when}"),
        (ttl, _) => {
            format!("the lease was requested by {who} for {ttl} s at {when} (outcome unknown)")
        }
    }
}

/// Formats the violation of a renewal or revocation that succeeded before the lease was granted.
pub(super) fn not_yet(early: &Record, grant: &Record) -> String {
    let from = match revision(early) {
        0 => String::new(),
        revision => format!(" with revision {revision}"),
    };
    let to = if grant.outcome == Outcome::Ok && revision(early) > 0 {
        format!(" at revision {}", revision(grant))
    } else {
        String::new()
    };
    format!(
        "{} {}{from}, but the lease did not exist yet: {} happened later{to} ({})",
        display::describe(early),
        at(early),
        display::describe(grant),
        display::relative(grant, early)
    )
}

/// Formats the violation of a put that used a lease before the lease was granted.
pub(super) fn too_early(put: &Record, made: i64, grant: &Record) -> String {
    let granted = if grant.outcome == Outcome::Ok {
        format!(" returned revision {}, so it followed the put", revision(grant))
    } else {
        " had not been called".to_owned()
    };
    format!(
        "{} was acknowledged at revision {made}, but the lease did not exist yet: {}{granted} ({})",
        display::describe(put),
        display::describe(grant),
        display::relative(grant, put)
    )
}
