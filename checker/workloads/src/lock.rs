//! Checks that a lock has one holder at a time, and that its fencing tokens are unique and rise in real time.
//!
//! A lease may expire while its holder is paused, so two clients may both believe that they hold the lock. The token
//! lets a resource reject the older one. So tokens are always checked, and exclusion only where no lease can have ended.

use std::collections::BTreeMap;

use mettle_checker::display::duration;

use crate::check::Check;
use crate::operation::Span;
use crate::promises::Tolerance;
use crate::verdict::{Flaw, Flaws};
use crate::{Moment, Operation, Outcome, Verdict, Violation};

/// The shortest lease that a correct lock may have (ns).
const LEASE_NS: u64 = 1_000_000_000;
/// How long after a fault a session may still expire, because its renewals were held up (ns).
const AFTERMATH_NS: u64 = 2_000_000_000;

#[derive(Debug, Default)]
pub(crate) struct Lock {
    holds: Vec<Hold>,
    /// Each acquire that returned a token, with the token, and whether its client already had that.
    grants: Vec<(Span, i64, bool)>,
    /// The acquires that returned no token, each with whether it said that the lock is taken.
    attempts: Vec<(Span, bool)>,
    /// The index of each client's latest hold.
    latest: BTreeMap<u64, usize>,
    /// Whether a client may have closed its connection after its last operation. Those of a run do, and only a run's
    /// history has final operations.
    clients_leave: bool,
}

/// The time in which one client has one token.
#[derive(Debug)]
struct Hold {
    token: i64,
    grant: Span,
    /// The earliest start of its lease.
    since: Moment,
    /// The call with which the client released it, or asked for its next token.
    given_up: Option<Moment>,
    /// The end of the client's last success before then, and whether one of unknown outcome has followed.
    last_success: Moment,
    has_error: bool,
    /// How many more acquires than releases have succeeded. A reentrant lock may be held until that is 0.
    depth: u64,
    /// The release that brought it to 0.
    release: Option<Span>,
}

impl Lock {
    fn grant(&mut self, process: u64, span: Span, token: i64) {
        let held = self.latest.get(&process).map(|index| &mut self.holds[*index]);
        let (mut since, mut depth) = (span.call, 1);
        if let Some(held) = held.filter(|held| held.depth > 0) {
            if held.token == token {
                held.depth += 1;
                return self.grants.push((span, token, true));
            }
            depth += held.depth;
            if held.given_up.is_none() {
                (since, held.given_up) = (held.since, Some(span.call));
            }
        }
        self.grants.push((span, token, false));
        self.latest.insert(process, self.holds.len());
        let (given_up, release, last_success, has_error) = (None, None, span.end, false);
        self.holds.push(Hold {
            token,
            grant: span,
            since,
            given_up,
            last_success,
            has_error,
            depth,
            release,
        });
    }

    fn wrong_tokens(&self) -> Option<Violation> {
        let mut flaws = Flaws::default();
        let mut events = Vec::new();
        for (grant, token, is_repeated) in &self.grants {
            events.push((grant.call, true, grant.id, *token));
            events.extend((!is_repeated).then_some((grant.end, false, grant.id, *token)));
        }
        events.sort_unstable();
        let mut owners = BTreeMap::new();
        for (_, is_call, id, token) in events {
            if !is_call && let Some(other) = owners.insert(token, id) {
                flaws.add(Flaw::Duplicated, &token.to_string(), || {
                    (format!("#{other} and #{id} both got the token {token}"), vec![id, other])
                });
            }
            if is_call
                && let Some((higher, other)) =
                    owners.last_key_value().filter(|(highest, _)| token < **highest)
            {
                flaws.add(Flaw::Reordered, &token.to_string(), || {
                    (format!("#{id} got the token {token}, although #{other} had already got {higher}"), vec![id, *other])
                });
            }
        }
        flaws.into_violation()
    }

    /// Looks for a higher token that was granted before the holder of a lower one gave that up.
    fn two_holders(&self, tolerance: Tolerance<'_>, verdict: &mut Verdict) -> Option<Violation> {
        let mut holds: Vec<&Hold> = self.holds.iter().collect();
        holds.sort_by_key(|hold| hold.token);
        let mut first_higher: Option<&Hold> = None;
        let (mut excused, mut violation) = (0, None);
        for hold in holds.into_iter().rev() {
            let overlaps = |next: &&Hold| hold.given_up.is_none_or(|call| next.grant.end < call);
            if let Some(next) = first_higher.filter(overlaps) {
                let (end, id, other) = (next.grant.end, next.grant.id, hold.grant.id);
                let may_have_left = hold.has_error || self.clients_leave && hold.given_up.is_none();
                let age_ns = end.ns.saturating_sub(hold.since.ns);
                if may_have_left && hold.last_success < end
                    || age_ns >= LEASE_NS
                    || is_disturbed(tolerance, hold, end)
                {
                    excused += 1;
                } else {
                    let age = if age_ns > 0 {
                        format!(" {} earlier", duration(age_ns))
                    } else {
                        String::new()
                    };
                    let reason = format!(
                        "a lock has two holders: #{id} got the token {}, although the client of #{other} had asked \
                         for the lock{age}, got the token {} and not released it, and no fault explains that",
                        next.token, hold.token
                    );
                    violation = Some(Violation::new("wrong lock grant", reason, vec![id, other]));
                }
            }
            first_higher = first_higher.into_iter().chain([hold]).min_by_key(|it| it.grant.end);
        }
        verdict.skip("grants of a held lock that a fault, a closed connection or the end of a lease may explain", excused);
        violation
    }

    /// Looks for an acquire that found the lock taken after its last holder had released it.
    fn needless_refusal(
        &self,
        tolerance: Tolerance<'_>,
        verdict: &mut Verdict,
    ) -> Option<Violation> {
        let mut holds: Vec<&Hold> = self.holds.iter().collect();
        holds.sort_by_key(|hold| hold.grant.call);
        let mut holds = holds.into_iter().peekable();
        let mut attempts = self.attempts.clone();
        attempts.sort_by_key(|(attempt, _)| attempt.call);
        let (mut last, mut latest_end): (Option<&Hold>, _) = (None, Moment::default());
        // An acquire of unknown outcome may take the lock once, and has it until the next grant.
        let (mut unknown, mut taken_after, mut excused) = (0, None, 0);
        for (index, (attempt, is_refusal)) in attempts.iter().enumerate() {
            // Clients that try at the same time may keep each other out.
            let is_contended = attempt.call < latest_end
                || attempts.get(index + 1).is_some_and(|(next, _)| next.call < attempt.end);
            latest_end = latest_end.max(attempt.end);
            unknown += usize::from(attempt.outcome == Outcome::Unknown);
            if !is_refusal {
                continue;
            }
            while let Some(hold) = holds.next_if(|hold| hold.grant.call < attempt.end) {
                last = last.into_iter().chain([hold]).max_by_key(|hold| hold.token);
            }
            let Some((hold, release)) = last.and_then(|hold| Some((hold, hold.release?))) else {
                continue;
            };
            if attempt.call < release.end {
                continue;
            }
            if !is_contended
                && !is_disturbed(tolerance, hold, attempt.end)
                && taken_after != Some(hold.token)
            {
                if unknown == 0 {
                    let reason = format!(
                        "a free lock is refused: #{} found it taken, although #{} had released the last token, {}, \
                         and no fault explains that",
                        attempt.id, release.id, hold.token
                    );
                    return Some(Violation::new(
                        "wrong lock grant",
                        reason,
                        vec![attempt.id, release.id, hold.grant.id],
                    ));
                }
                (unknown, taken_after) = (unknown - 1, Some(hold.token));
            }
            excused += 1;
        }
        verdict.skip(
            "refusals of a released lock that a fault or another acquire may explain",
            excused,
        );
        None
    }
}

fn is_disturbed(tolerance: Tolerance<'_>, hold: &Hold, until: Moment) -> bool {
    tolerance.faults.any_between(hold.since.ns.saturating_sub(AFTERMATH_NS), until)
}

impl Check for Lock {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        let Operation { process, output, .. } = operation;
        self.clients_leave |= operation.is_final;
        let is_release = match operation.function.as_str() {
            "acquire" => false,
            "release" => true,
            _ => return Err(operation.is_not("`acquire` and `release`")),
        };
        if let Some(held) = self.latest.get(process).map(|index| &mut self.holds[*index]) {
            if held.given_up.is_none() && !held.has_error {
                held.has_error = span.outcome == Outcome::Unknown;
                held.last_success = span.acknowledged().unwrap_or(held.last_success);
            }
            if is_release && span.outcome != Outcome::Aborted {
                held.given_up.get_or_insert(span.call);
            }
            if is_release && operation.is_ok() && held.depth > 0 {
                held.depth -= 1;
                held.release = (held.depth == 0).then_some(span);
            }
        }
        if !is_release && operation.is_ok() && !output.is_null() {
            let token = output.get("fence").unwrap_or(output).as_i64();
            self.grant(
                *process,
                span,
                token.ok_or("expected a token, or null if the lock is taken")?,
            );
        } else if !is_release {
            self.attempts.push((span, operation.is_ok()));
        }
        Ok(())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        let doubt = self.holds.is_empty().then_some("nobody got the lock, so nothing was checked");
        let mut verdict = Verdict { doubt, ..Verdict::default() };
        verdict.violation = self
            .wrong_tokens()
            .or_else(|| self.two_holders(tolerance, &mut verdict))
            .or_else(|| self.needless_refusal(tolerance, &mut verdict));
        verdict
    }
}
