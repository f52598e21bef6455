//! Checks that the fencing tokens of a lock are unique, and rise in real time.
//!
//! A lease may expire while its holder is paused, so two clients may both believe that they hold the lock. The token
//! lets a resource reject the older one.

use std::collections::BTreeMap;

use crate::check::Check;
use crate::operation::Span;
use crate::promises::Tolerance;
use crate::verdict::{Flaw, Flaws};
use crate::{Operation, Outcome, Verdict};

#[derive(Debug, Default)]
pub(crate) struct Lock {
    grants: Vec<(Span, i64)>,
    /// The token of each client that has not released the lock since.
    held: BTreeMap<u64, i64>,
}

impl Check for Lock {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        match operation.function.as_str() {
            "acquire" if operation.is_ok() && !operation.output.is_null() => {
                let token = operation.output.get("fence").unwrap_or(&operation.output).as_i64();
                let token = token.ok_or("expected a token, or null if the lock is taken")?;
                // A reentrant lock gives its holder the same token again.
                if self.held.insert(operation.process, token) != Some(token) {
                    self.grants.push((span, token));
                }
            }
            "release" if span.outcome == Outcome::Committed => {
                _ = self.held.remove(&operation.process);
            }
            "acquire" | "release" => {}
            _ => return Err(operation.is_not("`acquire` and `release`")),
        }
        Ok(())
    }

    fn verdict(&self, _: Tolerance<'_>) -> Verdict {
        let mut flaws = Flaws::default();
        let mut events = Vec::new();
        for (grant, token) in &self.grants {
            events.extend([
                (grant.call, true, grant.id, *token),
                (grant.end, false, grant.id, *token),
            ]);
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
        let doubt = self.grants.is_empty().then_some("nobody got the lock, so nothing was checked");
        Verdict { violation: flaws.into_violation(), doubt, ..Verdict::default() }
    }
}
